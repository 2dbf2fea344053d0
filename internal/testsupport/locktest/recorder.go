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

// lines is what a client logs.
type Log struct{ redistest.Log }

// logger writes what happened, without the times.
func (l *Log) Option() redlock.ClientOption {
	return redlock.WithLogger(slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey || a.Key == "after" {
			return slog.Attr{}
		}
		return a
	}})))
}

// since returns the lines that came after the first n.
func (l *Log) Since(n int) (news []string) {
	Settle()
	all := strings.Split(strings.TrimSpace(l.String()), "\n")
	return all[min(n, len(all)):]
}

func WantLines(t *testing.T, got []string, want ...string) {
	t.Helper()
	if strings.Join(got, "\n") != strings.Join(want, "\n") {
		t.Errorf("logged\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// diary is an observer that keeps what it was told.
type Recorder struct {
	mu       sync.Mutex
	Events []redlock.Event
	Contexts []context.Context
}

func (rec *Recorder) Observe(ctx context.Context, e redlock.Event) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.Events = append(rec.Events, e)
	rec.Contexts = append(rec.Contexts, ctx)
}

// since returns the events that came after the first n.
func (rec *Recorder) Since(n int) []redlock.Event {
	Settle()
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.Events[min(n, len(rec.Events)):]
}

// settle waits until observers and loggers were told of everything.
func Settle() {
	time.Sleep(10 * time.Millisecond)
	synctest.Wait()
}

// onlyEvents returns the events of that type.
func FilterEvents[E redlock.Event](events []redlock.Event) (found []redlock.Event) {
	for _, e := range events {
		if _, is := e.(E); is {
			found = append(found, e)
		}
	}
	return found
}

// wantEvents checks the events in short: their kind, and what is told of each.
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

// inShort is an event in a line, with the class of its error.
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
