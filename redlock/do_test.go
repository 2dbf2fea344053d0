package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestDo_ExtendsAndReleases(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		ctx := context.WithValue(t.Context(), ctxKey{}, "kept")
		var lease *redlock.Lease
		err := redlock.Do(ctx, c.Mutex("a"), func(ctx context.Context) error {
			l, ok := redlock.FromContext(ctx)
			if !ok || !l.AutoExtending() || l.Name() != "a" || l.Token() <= 0 {
				t.Errorf("lease %v, %v", l, ok)
			}
			if ctx.Value(ctxKey{}) != "kept" || l.Context().Value(ctxKey{}) != "kept" {
				t.Error("the caller's context values were dropped")
			}
			time.Sleep(5 * ttl)
			lease = l
			return ctx.Err()
		})
		locktest.WantErr(t, err, nil)
		locktest.WantEnded(t, lease, redlock.ErrReleased)
		cl.WantFree()
	})
}

func TestDo_ReturnsErrorUnchanged(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("a")
		for _, want := range []error{
			nil, errBody, redlock.ErrNotAcquired, redlock.ErrLeaseLost, fmt.Errorf("wrapped: %w", errBody),
		} {
			if err := redlock.Do(t.Context(), m, func(context.Context) error { return want }); err != want { //nolint:errorlint // unchanged
				t.Errorf("Do = %v, want %v", err, want)
			}
			ran, err := redlock.TryDo(t.Context(), m, func(context.Context) error { return want })
			if !ran || err != want { //nolint:errorlint // unchanged
				t.Errorf("TryDo = %v, %v, want error %v", ran, err, want)
			}
		}
		cl.WantFree()
	})
}

// After a lease loss, functions often return just ctx.Err(). Programs ignore that error as a normal shutdown, so it
// must not hide the loss.
func TestDo_ReportsLossFirst(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("a", redlock.WithMaxHold(time.Second))
		for _, returned := range []func(ctx context.Context) error{
			locktest.Noop,
			context.Cause,
			context.Context.Err,
			func(ctx context.Context) error { return fmt.Errorf("%w: %w", errBody, ctx.Err()) },
			func(context.Context) error { return errBody },
		} {
			var own error
			err := redlock.Do(t.Context(), m, func(ctx context.Context) error {
				<-ctx.Done()
				own = returned(ctx)
				return own
			})
			locktest.WantErr(t, err, redlock.ErrLeaseLost)
			if errors.Is(err, context.Canceled) || errors.Is(err, errBody) != errors.Is(own, errBody) {
				t.Errorf("the function returned %v, Do %v", own, err)
			}
			text := err.Error()
			if !regexp.MustCompile(`^redlock: \w+ "a": lease lost: `).MatchString(text) ||
				strings.Count(text, "lease lost") != 1 || strings.Contains(text, "\n") {
				t.Errorf("%s", text)
			}
		}
	})
}

func TestDoValue_ReturnsResult(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("a", redlock.WithMaxHold(time.Minute), redlock.WithWait(time.Second))
		for name, test := range map[string]struct {
			takes     time.Duration
			err, want error
		}{
			"success": {0, nil, nil},
			"failure": {0, errBody, errBody},
			"loss":    {time.Hour, nil, redlock.ErrLeaseLost},
		} {
			n, err := redlock.DoValue(t.Context(), m, func(context.Context) (int, error) {
				time.Sleep(test.takes)
				return 42, test.err
			})
			locktest.WantErr(t, err, test.want)
			if n != 42 {
				t.Errorf("%s: %d", name, n)
			}
		}
		locktest.Acquire(t, cl.Client().Mutex("a", redlock.WithAutoExtend(true)))
		n, err := redlock.DoValue(t.Context(), m, func(context.Context) (int, error) { return 42, nil })
		locktest.WantErr(t, err, redlock.ErrNotAcquired)
		if n != 0 {
			t.Errorf("got %d although the function did not run", n)
		}
	})
}

func TestDo_SkipsFunctionWithoutLock(t *testing.T) {
	held := func(t *testing.T, cl *locktest.Cluster, _ *locktest.Client) {
		locktest.Acquire(t, cl.Client().Mutex("a", redlock.WithAutoExtend(true)))
	}
	down := func(_ *testing.T, cl *locktest.Cluster, _ *locktest.Client) { cl.Nodes[0].Freeze(); cl.Nodes[1].Stop() }
	closed := func(_ *testing.T, _ *locktest.Cluster, c *locktest.Client) { _ = c.Close() }
	tests := map[string]struct {
		name    string
		prepare func(t *testing.T, cl *locktest.Cluster, c *locktest.Client)
		do, try error // of Do and of TryDo
	}{
		"held":    {"a", held, redlock.ErrNotAcquired, nil},
		"outage":  {"a", down, redlock.ErrNoQuorum, redlock.ErrNoQuorum},
		"closed":  {"a", closed, redlock.ErrClosed, redlock.ErrClosed},
		"invalid": {"", func(*testing.T, *locktest.Cluster, *locktest.Client) {}, redlock.ErrInvalid, redlock.ErrInvalid},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client(redlock.WithWait(time.Second))
				test.prepare(t, cl, c)
				body := func(context.Context) error { t.Error("the function ran"); return nil }
				locktest.WantErr(t, redlock.Do(t.Context(), c.Mutex(test.name), body), test.do)
				ran, err := redlock.TryDo(t.Context(), c.Mutex(test.name), body)
				if ran {
					t.Error("TryDo reports that the function ran")
				}
				locktest.WantErr(t, err, test.try)
			})
		})
	}
}

func TestDo_ReleasesOnPanic(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("a")
		for _, value := range []any{"value", errBody} {
			func() {
				defer func() {
					if r := recover(); r != value {
						t.Errorf("recovered %v, want %v", r, value)
					}
					cl.WantFree()
				}()
				_ = redlock.Do(t.Context(), m, func(context.Context) error { panic(value) })
			}()
		}
	})
}

func TestDo_PanicDuringOutage(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("a")
		defer func() {
			if r := recover(); r != "value" {
				t.Errorf("recovered %v", r)
			}
		}()
		_ = redlock.Do(t.Context(), m, func(context.Context) error {
			for _, n := range cl.Nodes {
				n.Freeze()
			}
			panic("value")
		})
	})
}

func TestDo_ReleasesOnGoexit(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			_ = redlock.Do(t.Context(), cl.Client().Mutex("a"), func(context.Context) error {
				runtime.Goexit()
				return nil
			})
			t.Error("Do returned")
		}()
		<-done
		cl.WantFree()
	})
}

func TestDo_PropagatesCancellation(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cause := errors.New("the caller's reason")
		ctx, cancel := context.WithCancelCause(t.Context())
		time.AfterFunc(time.Second, func() { cancel(cause) })
		var body error
		locktest.WantElapsed(t, time.Second, func() {
			body = redlock.Do(ctx, cl.Client().Mutex("a"), func(ctx context.Context) error {
				<-ctx.Done()
				if l, _ := redlock.FromContext(ctx); l.Validity() == 0 {
					t.Error("the lease ended before the function returned")
				}
				locktest.WantErr(t, ctx.Err(), context.Canceled)
				locktest.WantErr(t, context.Cause(ctx), cause)
				return ctx.Err()
			})
		})
		locktest.WantErr(t, body, context.Canceled, locktest.Not(redlock.ErrLeaseLost))
		cl.WantFree()
	})
}

// The release waits for the calls that are in flight on the lease. Goroutines that the function has left running must
// not work on meanwhile.
func TestDo_CancelsContextBeforeRelease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		var leftover sync.WaitGroup
		defer leftover.Wait()
		locktest.WantErr(t, redlock.Do(t.Context(), c.Mutex("a"), func(ctx context.Context) error {
			c.Inject(func(*node.Op) locktest.Fault { return locktest.Fault{Delay: locktest.NodeTimeout / 2} })
			l, _ := redlock.FromContext(ctx)
			leftover.Go(func() { _ = l.Verify(t.Context()) })
			leftover.Go(func() {
				locktest.WantElapsed(t, 0, func() { <-ctx.Done() })
				if cause := context.Cause(ctx); !errors.Is(cause, context.Canceled) {
					t.Errorf("cause %v, want %v", cause, context.Canceled)
				}
			})
			synctest.Wait()
			return nil
		}), nil)
	})
}

// longLivedContext is never canceled. It counts the contexts that are registered for its cancellation.
type longLivedContext struct {
	context.Context
	done     chan struct{}
	children atomic.Int32
}

func (c *longLivedContext) Done() <-chan struct{} { return c.done }

// AfterFunc is how package context registers a child with a parent that it has not made.
func (c *longLivedContext) AfterFunc(func()) (stop func() bool) {
	c.children.Add(1)
	return func() bool { return c.children.Add(-1) >= 0 }
}

func TestDo_UnregistersFromCallersContext(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m, ctx := cl.Client().Mutex("a"), &longLivedContext{Context: t.Context(), done: make(chan struct{})}
		locktest.WantErr(t, redlock.Do(ctx, m, func(context.Context) error {
			if ctx.children.Load() == 0 {
				t.Error("the function's context is not registered")
			}
			return nil
		}), nil)
		endsEarly := hookedLocker{m, func(l *redlock.Lease) error { return l.Release(ctx) }}
		locktest.WantErr(t, redlock.Do(ctx, endsEarly, locktest.Noop), redlock.ErrReleased)
		if n := ctx.children.Load(); n != 0 {
			t.Errorf("%d contexts are still registered", n)
		}
	})
}

func TestDo_RetriesFailedRelease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.Options = locktest.Unguarded
		m := cl.Client().Mutex("a")
		for _, body := range []error{nil, errBody} {
			err := redlock.Do(t.Context(), m, func(context.Context) error {
				cl.Nodes[0].Stop()
				cl.Nodes[1].Stop()
				return body
			})
			wantUnchanged(t, err, body)
			cl.Nodes[0].Start()
			cl.Nodes[1].Start()
			time.Sleep(time.Second)
			cl.WantFree()
		}
	})
}

func TestDo_AllowsEarlyRelease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		err := redlock.Do(t.Context(), c.Mutex("a"), func(ctx context.Context) error {
			l, _ := redlock.FromContext(ctx)
			locktest.Release(t, l)
			return nil
		})
		locktest.WantErr(t, err, nil)
		if n := len(c.Sent(node.Release)); n != 1 {
			t.Errorf("%d releases", n)
		}
	})
}

func TestDo_NestedLeasesInnermostFirst(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		name := func(ctx context.Context) string {
			l, ok := redlock.FromContext(ctx)
			if !ok {
				return "none"
			}
			return l.Name()
		}
		if n := name(t.Context()); n != "none" {
			t.Errorf("outside: %q", n)
		}
		err := redlock.Do(t.Context(), c.Mutex("outer"), func(outer context.Context) error {
			_, err := redlock.TryDo(outer, c.Mutex("inner"), func(inner context.Context) error {
				if name(inner) != "inner" || name(outer) != "outer" {
					t.Errorf("inside: %q and %q", name(inner), name(outer))
				}
				return nil
			})
			if name(outer) != "outer" {
				t.Errorf("after the inner Do: %q", name(outer))
			}
			return err
		})
		locktest.WantErr(t, err, nil)
	})
}

func TestDo_OuterLossCancelsInner(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		err := redlock.Do(t.Context(), c.Mutex("outer", redlock.WithMaxHold(time.Second)), func(outer context.Context) error {
			return redlock.Do(outer, c.Mutex("inner"), func(inner context.Context) error {
				locktest.WantElapsed(t, time.Second, func() { <-inner.Done() })
				locktest.WantErr(t, context.Cause(inner), redlock.ErrLeaseLost)
				return context.Cause(inner)
			})
		})
		locktest.WantErr(t, err, redlock.ErrLeaseLost)
		synctest.Wait()
		cl.WantFree()
	})
}

func TestDo_InvalidArguments(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		m := c.Mutex("a")
		never := func(context.Context) (int, error) { panic("it ran") }
		for name, test := range map[string]struct {
			locker redlock.Locker
			fn     func(context.Context) (int, error)
			want   string
		}{
			"no locker":   {nil, never, "the lock is nil"},
			"nil mutex":   {(*redlock.Mutex)(nil), never, "the lock is nil"},
			"no function": {m, nil, "the function is nil"},
			"no lease":    {fixedLocker{}, never, "Acquire"},
			"lost before": {failingLocker{errors.Join(redlock.ErrLeaseLost, redlock.ErrInvalid)}, never, ""},
		} {
			_, value := redlock.DoValue(t.Context(), test.locker, test.fn)
			var fn func(context.Context) error
			if test.fn != nil {
				fn = func(context.Context) error { panic("it ran") }
			}
			_, try := redlock.TryDo(t.Context(), test.locker, fn)
			for _, err := range []error{
				value, try, redlock.Do(t.Context(), test.locker, fn), redlock.Lead(t.Context(), test.locker, fn),
			} {
				locktest.WantErr(t, err, redlock.ErrInvalid)
				if err != nil && !strings.Contains(err.Error(), test.want) {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
		_, err := redlock.Wrap(c.Client, "a", (func(context.Context, int) (int, error))(nil))(t.Context(), 1)
		locktest.WantErr(t, err, redlock.ErrInvalid)
		cl.WantFree()
	})
}

func TestWrap_CopiesNameAndOptions(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		name, overwrite := locktest.RequestString("a")
		opts := []redlock.Option{redlock.WithWait(time.Second)}
		lockedName := redlock.Wrap(cl.Client().Client, name, func(ctx context.Context, _ int) (string, error) {
			lease, _ := redlock.FromContext(ctx)
			return lease.Name(), nil
		}, opts...)
		overwrite()
		opts[0] = redlock.WithTTL(-1)
		if got, err := lockedName(t.Context(), 0); got != "a" || err != nil {
			t.Errorf("it has locked %q, error %v", got, err)
		}
	})
}

func TestWrap_RunsUnderLock(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		length := func(ctx context.Context, s string) (int, error) {
			l, ok := redlock.FromContext(ctx)
			if !ok || l.Name() != "word:"+s {
				t.Errorf("runs under %v, %t", l, ok)
			}
			if strings.HasPrefix(s, "bad") {
				return -1, locktest.ErrReplyLost
			}
			return len(s), nil
		}
		locked := redlock.WrapKey(c.Client, func(s string) string { return "word:" + s }, length, redlock.WithWait(time.Second))
		if n, err := locked(t.Context(), "four"); n != 4 || err != nil {
			t.Errorf("%d, %v", n, err)
		}
		if n, err := locked(t.Context(), "bad"); n != -1 || !errors.Is(err, locktest.ErrReplyLost) {
			t.Errorf("%d, %v, want what the function returned", n, err)
		}
		held := locktest.Acquire(t, cl.Client().Mutex("word:four"))
		n, err := locked(t.Context(), "four")
		locktest.WantErr(t, err, redlock.ErrWaitExpired)
		if n != 0 {
			t.Errorf("%d from a function that did not run", n)
		}
		locktest.Release(t, held)

		always := redlock.Wrap(c.Client, "word:x", length)
		if n, err := always(t.Context(), "x"); n != 1 || err != nil {
			t.Errorf("%d, %v", n, err)
		}
		without := redlock.Wrap((*redlock.Client)(nil), "word:x", length)
		_, err = without(t.Context(), "x")
		locktest.WantErr(t, err, redlock.ErrInvalid)
	})
}

// failingLocker is a Locker that always returns err.
type failingLocker struct{ err error }

func (b failingLocker) Acquire(context.Context) (*redlock.Lease, error) { return nil, b.err }

func (b failingLocker) TryAcquire(context.Context) (*redlock.Lease, error) { return nil, b.err }
