package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// eachEOF runs a subtest for each error that a closed connection can give.
func eachEOF(t *testing.T, test func(t *testing.T, eof error)) {
	t.Helper()
	for _, eof := range []error{io.EOF, io.ErrUnexpectedEOF} {
		t.Run(eof.Error(), func(t *testing.T) { test(t, eof) })
	}
}

// wantHiddenEOF checks that err has its class, and shows the closed connection only in its text.
func wantHiddenEOF(t *testing.T, err, class, eof error) {
	t.Helper()
	locktest.WantErr(t, err, class, locktest.Not(io.EOF, io.ErrUnexpectedEOF))
	if !strings.Contains(err.Error(), eof.Error()) {
		t.Errorf("%v does not mention %v", err, eof)
	}
}

func TestError_HidesEOFOfMaster(t *testing.T) {
	eachEOF(t, func(t *testing.T, eof error) {
		for _, masters := range []int{1, 3} {
			locktest.RunMainKinds(t, masters, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
				ctx, c := t.Context(), cl.Client()
				lock := newLock(c.Client, redlock.WithWait(time.Second))
				lease := locktest.Acquire(t, lock)
				c.Inject(locktest.Reply(node.Failed(&net.OpError{Op: "read", Err: eof}, false)))
				_, healthErr := c.Health(ctx)
				_, tryErr := redlock.TryDo(ctx, lock, locktest.Noop)
				for _, err := range []error{healthErr, tryErr, redlock.Do(ctx, lock, locktest.Noop), lease.Release(ctx)} {
					wantHiddenEOF(t, err, redlock.ErrNoQuorum, eof)
					if e, ok := errors.AsType[*redlock.Error](err); !ok || !errors.Is(e.Votes[0].Err, eof) {
						t.Errorf("the votes of %v lack the master's error", err)
					}
					if _, ok := errors.AsType[*net.OpError](err); !ok {
						t.Errorf("%v hides the type of the master's error", err)
					}
				}
			})
		}
	})
}

func TestError_HidesEOFOfMinority(t *testing.T) {
	eachEOF(t, func(t *testing.T, eof error) {
		locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
			locktest.Acquire(t, newLock(cl.Client().Client))
			c := cl.Client()
			c.Inject(locktest.Latency(ms)) // so that the failure precedes the decision
			c.Links[0].Inject(locktest.Reply(node.Failed(eof, false)))
			lock := newLock(c.Client, redlock.WithWait(time.Second))
			_, tryErr := lock.TryAcquire(t.Context())
			for _, err := range []error{tryErr, redlock.Do(t.Context(), lock, locktest.Noop)} {
				locktest.WantErr(t, err, redlock.ErrHeld, locktest.Not(redlock.ErrNoQuorum, eof))
				if e, ok := errors.AsType[*redlock.Error](err); !ok || !errors.Is(e.Votes[0].Err, eof) {
					t.Errorf("the votes of %v lack the master's error", err)
				}
			}
		})
	})
}

func TestError_HidesEOFOfGuard(t *testing.T) {
	eachEOF(t, func(t *testing.T, eof error) {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			errStorage := errors.New("storage")
			guard := failingGuard{fmt.Errorf("%w: %w", errStorage, eof)}
			err := redlock.Do(t.Context(), cl.Client().Mutex("a", redlock.WithFence(guard)), locktest.Noop)
			wantHiddenEOF(t, err, redlock.ErrNotFenced, eof)
			locktest.WantErr(t, err, errStorage)
		})
	})
}

// The masters close their connections while the function runs, so the lease expires.
func TestDo_MatchesEOFOnlyIfFunctionReturnsIt(t *testing.T) {
	eachEOF(t, func(t *testing.T, eof error) {
		for _, returned := range []error{nil, eof} {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client()
				err := redlock.Do(t.Context(), c.Mutex("a"), func(ctx context.Context) error {
					c.Inject(locktest.Reply(node.Failed(eof, false)))
					<-ctx.Done()
					wantHiddenEOF(t, context.Cause(ctx), redlock.ErrLeaseLost, eof)
					return returned
				})
				if !errors.Is(err, redlock.ErrLeaseLost) || errors.Is(err, eof) != (returned != nil) {
					t.Errorf("got %v after the function returned %v", err, returned)
				}
			})
		}
	})
}
