package locktest

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// Log captures a client's log output.
type Log struct{ redistest.Log }

// Option directs a client's log to l, omitting timestamps and durations.
func (l *Log) Option() redlock.ClientOption {
	return redlock.WithLogger(slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == "after" {
			return slog.Attr{}
		}
		return a
	}})))
}

// Since calls [Settle] and returns all but the first n lines.
func (l *Log) Since(n int) (lines []string) {
	Settle()
	all := strings.Split(strings.TrimSpace(l.String()), "\n")
	return all[min(n, len(all)):]
}

// WantLines checks that the log lines equal want.
func WantLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("logged\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// A Recorder is an observer that stores its events. Its fields may be read only while none are being delivered.
type Recorder struct {
	mu       sync.Mutex
	Events   []redlock.Event
	Contexts []context.Context
}

// Observe records an event and its context.
func (rec *Recorder) Observe(ctx context.Context, e redlock.Event) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.Events = append(rec.Events, e)
	rec.Contexts = append(rec.Contexts, ctx)
}

// Since calls [Settle] and returns all but the first n events.
func (rec *Recorder) Since(n int) []redlock.Event {
	Settle()
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.Events[min(n, len(rec.Events)):]
}

// Settle waits until pending events and log records have been delivered.
func Settle() {
	time.Sleep(10 * time.Millisecond)
	synctest.Wait()
}

// FilterEvents returns the events of type E.
func FilterEvents[E redlock.Event](events []redlock.Event) (found []redlock.Event) {
	for _, e := range events {
		if _, is := e.(E); is {
			found = append(found, e)
		}
	}
	return found
}

// WantEvents compares one-line summaries of the events with want.
func WantEvents(t *testing.T, got []redlock.Event, want ...string) {
	t.Helper()
	var short []string
	for _, e := range got {
		short = append(short, summarize(e))
	}
	if strings.Join(short, "\n") != strings.Join(want, "\n") {
		t.Errorf("events:\n%s\nwant:\n%s", strings.Join(short, "\n"), strings.Join(want, "\n"))
	}
}

// WantLastEvents checks that the events of every lease end with exactly one ReleaseEvent or LossEvent.
func WantLastEvents(t *testing.T, events []redlock.Event) {
	t.Helper()
	isHeld := map[int64]bool{}
	for _, event := range events {
		var id int64
		var isLast bool
		switch e := event.(type) {
		case redlock.AcquireEvent:
			isHeld[e.ID] = e.Err == nil
			continue
		case redlock.ExtendEvent:
			id = e.ID
		case redlock.RiskEvent:
			id = e.ID
		case redlock.LossEvent:
			id, isLast = e.ID, true
		case redlock.ReleaseEvent:
			id, isLast = e.ID, true
		default:
			continue
		}
		if !isHeld[id] {
			t.Errorf("event of a lease that is not held: %s", summarize(event))
		}
		isHeld[id] = !isLast
	}
	for id, held := range isHeld {
		if held {
			t.Errorf("lease %d has no last event", id)
		}
	}
}

// summarize formats an event and its error class on one line.
func summarize(e redlock.Event) string {
	switch e := e.(type) {
	case redlock.WaitEvent:
		return fmt.Sprintf("%s %s waits at %d", e.Primitive, e.Name, e.Position)
	case redlock.AcquireEvent:
		return fmt.Sprintf("%s %s acquired after %v: %s", e.Primitive, e.Name, e.Took, ErrorClass(e.Err))
	case redlock.ExtendEvent:
		return fmt.Sprintf("%s %s extended after %v: %s, %v left", e.Primitive, e.Name, e.Took, ErrorClass(e.Err), e.Left)
	case redlock.RiskEvent:
		return fmt.Sprintf("%s %s at risk: %s", e.Primitive, e.Name, ErrorClass(e.Err))
	case redlock.LossEvent:
		return fmt.Sprintf("%s %s lost: %s, held for %v", e.Primitive, e.Name, ErrorClass(e.Err), e.Held)
	case redlock.ReleaseEvent:
		return fmt.Sprintf("%s %s released after %v: %s, held for %v", e.Primitive, e.Name, e.Took, ErrorClass(e.Err), e.Held)
	case redlock.NodeEvent:
		return fmt.Sprintf("node %s up: %t, after %v and %d failures", e.Node, e.Up, e.Down, e.Failures)
	case redlock.QuorumEvent:
		return fmt.Sprintf("quorum up: %t", e.Up)
	default:
		return fmt.Sprintf("%T", e)
	}
}

// ErrorClass joins the messages of the sentinels that err matches, or returns "ok" for nil.
func ErrorClass(err error) string {
	if err == nil {
		return "ok"
	}
	var classes []string
	for _, class := range []error{
		redlock.ErrNotAcquired, redlock.ErrNoQuorum, redlock.ErrLeaseLost, redlock.ErrClosed, redlock.ErrInvalid,
		redlock.ErrWaitExpired, context.Canceled,
	} {
		if errors.Is(err, class) {
			classes = append(classes, class.Error())
		}
	}
	return strings.Join(classes, "+")
}
