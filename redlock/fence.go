package redlock

import (
	"context"
	"log/slog"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/quorum"
)

// WithFence shows the token of every new lease to a guard, before you get the lease. From then on the guard refuses the
// writes of earlier holders. So what you read from the storage stays true until you write. You must write through the
// same guard.
//
// The guard gets the token under the name of the lock, or under each name of a group, for which a [fencing.SQLGuard]
// uses one transaction. It has to answer before the lease runs out. If it refuses the token or cannot be asked, the
// lock is released, and the error of Acquire matches ErrNotFenced and the error of the guard. [Lead] tries again unless
// that is [fencing.ErrStale] or [fencing.ErrInvalid]. Closing the client cancels the check and releases the lock; the
// error then matches [ErrClosed].
//
// Mutexes, groups and writers can have a guard. Semaphores and readers refuse it, as their holders work side by side.
// Default, also for nil: no guard.
func WithFence(g fencing.Guard) Option {
	return lockOption(func(c *lockConfig) { c.fence = g })
}

// fenceClaim shows the token of a new lease to the guard, if there is one. The time that this takes counts. If it
// returns an error, it has rolled the claim back.
func (ls *lockSpec) fenceClaim(ctx context.Context, claim *quorum.Claim, res *quorum.Result) (err error) {
	if ls.config.fence == nil {
		return nil
	}
	checkCtx, cancel := context.WithTimeout(ctx, res.Remaining)
	defer cancel()
	checked, aborted := make(chan struct{}), make(chan bool, 1)
	go func() {
		select {
		case <-checked:
			aborted <- false
		case <-ls.client.closed:
			cancel()
			claim.ReleaseAsync(0) // now, because a guard that ignores its context can outlive the connections
			aborted <- true
		}
	}()
	defer func() {
		close(checked)
		if <-aborted {
			err = ls.acquireError(nil, ErrClosed)
		} else if err != nil {
			claim.ReleaseAsync(0)
		}
	}()
	if err := ls.checkFence(checkCtx, fencing.Token(claim.Token())); err != nil {
		return ls.acquireError(nil, ErrNotFenced, &fenceError{err, ls})
	}
	if res.Remaining = res.Validity - ls.client.clock.Since(res.Start); res.Remaining <= 0 {
		return ls.acquireError(nil, ErrNotFenced, &fenceError{context.DeadlineExceeded, ls})
	}
	return nil
}

// checkFence checks token under every name of the lock.
func (ls *lockSpec) checkFence(ctx context.Context, token fencing.Token) error {
	// An interface would also match guards that embed a SQLGuard, and bypass their own Check.
	if g, ok := ls.config.fence.(*fencing.SQLGuard); ok && len(ls.names) > 1 {
		return g.CheckAll(ctx, ls.names, token)
	}
	for _, name := range ls.names {
		if err := ls.config.fence.Check(ctx, name, token); err != nil {
			return err
		}
	}
	return nil
}

// fenceError is the error of a guard. It carries the lock so that Lead, which has only a Locker, can reach the logger.
type fenceError struct {
	err  error
	spec *lockSpec
}

func (e *fenceError) Error() string { return e.err.Error() }

func (e *fenceError) Unwrap() error { return e.err }

func (e *fenceError) logRetry() {
	e.spec.client.config.logs.Log(slog.LevelWarn, "redlock: fence check failed, Lead keeps trying",
		slog.String("name", abbreviate(e.spec.name)), slog.Any("error", e.err))
}
