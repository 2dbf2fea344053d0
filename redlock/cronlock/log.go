package cronlock

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/redlock"
)

// failureLog logs why a job is skipped, once until its lock works again. It is safe for concurrent use.
type failureLog struct {
	failing sync.Map // of job names
}

// record takes the result of acquiring a job's lock.
func (l *failureLog) record(job string, err error) {
	if err == nil || bridge.Redlock.IsHeld(err) || errors.Is(err, context.Canceled) || errors.Is(err, redlock.ErrClosed) {
		l.failing.Delete(job)
	} else if _, logged := l.failing.LoadOrStore(job, true); !logged {
		slog.Warn("cronlock: a job is skipped, and no other host is known to run it", slog.Any("error", err))
	}
}
