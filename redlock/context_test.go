package redlock_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// Waiting for one's own lock is an error, even through another client or when holding all permits of a semaphore.
func TestDeadlock_DetectsSelfWait(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		a, b := cl.Client(), cl.Client()
		within := func(locks ...redlock.Locker) error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			do := locktest.Noop
			for _, l := range slices.Backward(locks) {
				inner := do
				do = func(ctx context.Context) error { return redlock.Do(ctx, l, inner) }
			}
			return do(ctx)
		}
		locktest.WantErr(t, within(a.Mutex("m"), b.Mutex("m")), redlock.ErrWouldDeadlock)
		locktest.WantErr(t, within(a.Mutex("m"), b.Group([]string{"l", "m"})), redlock.ErrWouldDeadlock)
		locktest.WantErr(t, within(a.RWMutex("m").Reader(), b.RWMutex("m").Writer()), redlock.ErrWouldDeadlock)
		locktest.WantErr(t, within(a.Semaphore("m", 1), b.Semaphore("m", 1)), redlock.ErrWouldDeadlock)
		locktest.WantErr(t, within(a.Semaphore("m", 2), a.Semaphore("m", 2), a.Semaphore("m", 2)), redlock.ErrWouldDeadlock)
		locktest.WantErr(t, within(a.Semaphore("m", 2), a.Semaphore("m", 2)), nil)
		locktest.WantErr(t, within(a.Semaphore("m", 2), b.Mutex("m")), nil)
	})
}

func TestDeadlock_FindsAnyNameOfGroup(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.WantErr(t, redlock.Do(t.Context(), c.Group([]string{"f", "b", "d"}), func(ctx context.Context) error {
			for name, want := range map[string]bool{"a": false, "b": true, "c": false, "d": true, "e": false, "f": true, "g": false} {
				attempts := len(c.Sent(node.Acquire))
				err := redlock.Do(ctx, c.Group([]string{"z", name, "0"}), locktest.Noop)
				asked := len(c.Sent(node.Acquire)) > attempts
				if errors.Is(err, redlock.ErrWouldDeadlock) != want || asked == want {
					t.Errorf("%s: got %v; asked the masters: %t", name, err, asked)
				}
			}
			return nil
		}), nil)
	})
}

// The caller's permit is outside the range of the smaller semaphore, but counts toward its limit.
func TestDeadlock_CountsPermitOfLargerSemaphore(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		first := locktest.Acquire(t, c.Semaphore("m", 1))
		locktest.WantErr(t, redlock.Do(t.Context(), c.Semaphore("m", 2), func(ctx context.Context) error {
			locktest.Release(t, first)
			return redlock.Do(ctx, c.Semaphore("m", 1, redlock.WithWait(time.Second)), locktest.Noop)
		}), redlock.ErrWouldDeadlock, locktest.Not(redlock.ErrWaitExpired))
	})
}

// Background work whose context outlives the function acquires the lock afterward. Work that the function waits for
// gets a deadlock error.
func TestDeadlock_BackgroundWorkAcquiresLater(t *testing.T) {
	free := context.WithoutCancel
	cancelable := func(ctx context.Context) context.Context {
		_, ctx = errgroup.WithContext(free(ctx))
		return ctx
	}
	limited := func(ctx context.Context) context.Context {
		ctx, cancel := context.WithTimeout(free(ctx), time.Minute)
		t.Cleanup(cancel)
		return ctx
	}
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		a := cl.Client()
		for _, c := range []*locktest.Client{a, cl.Client()} {
			for _, own := range []func(context.Context) context.Context{free, limited, cancelable} {
				got := make(chan error, 1)
				locktest.WantErr(t, redlock.Do(t.Context(), a.Mutex("m"), func(ctx context.Context) error {
					locktest.WantElapsed(t, 0, func() {
						_, err := c.Mutex("m").Acquire(own(ctx))
						locktest.WantErr(t, err, redlock.ErrWouldDeadlock)
					})
					go func() { got <- redlock.Do(own(ctx), c.Mutex("m"), locktest.Noop) }()
					time.Sleep(2 * ttl)
					return nil
				}), nil)
				locktest.WantErr(t, <-got, nil)
			}
			_ = redlock.Do(t.Context(), a.Mutex("m"), func(ctx context.Context) error {
				wait := func(ctx context.Context) error {
					g, ctx := errgroup.WithContext(ctx)
					g.Go(func() error { return redlock.Do(ctx, c.Mutex("m"), locktest.Noop) })
					return g.Wait()
				}
				locktest.WantElapsed(t, 0, func() { locktest.WantErr(t, wait(ctx), redlock.ErrWouldDeadlock) })
				locktest.WantElapsed(t, time.Minute, func() {
					locktest.WantErr(t, wait(limited(ctx)), redlock.ErrWouldDeadlock)
				})
				return nil
			})
		}
	})
}

func TestDeadlock_DetachedGoroutineInsideAnotherDoWaits(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c, got := cl.Client(), make(chan error, 1)
		again := func(ctx context.Context) error { return redlock.Do(ctx, c.Mutex("m"), locktest.Noop) }
		locktest.WantErr(t, redlock.Do(t.Context(), c.Mutex("m"), func(ctx context.Context) error {
			go func() { got <- redlock.Do(context.WithoutCancel(ctx), c.Mutex("other"), again) }()
			time.Sleep(ttl)
			return redlock.Do(ctx, c.Mutex("third"), again)
		}), redlock.ErrWouldDeadlock)
		locktest.WantErr(t, <-got, nil)
	})
}

func TestWithoutLease_DisablesDeadlockCheck(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("m", redlock.WithWait(time.Second))
		locktest.WantErr(t, redlock.Do(t.Context(), m, func(ctx context.Context) error {
			if _, found := redlock.FromContext(redlock.WithoutLease(ctx)); found {
				t.Error("the context still carries the lease")
			}
			return redlock.Do(redlock.WithoutLease(ctx), m, locktest.Noop)
		}), redlock.ErrWaitExpired, locktest.Not(redlock.ErrWouldDeadlock))
	})
}

// A lost lease's keys expire even if no master is reachable, so waiting for them is not a deadlock.
func TestDeadlock_IgnoresLostLease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		a, b := cl.Client(), cl.Client()
		_ = redlock.Do(t.Context(), a.Mutex("m", redlock.WithMaxHold(ttl/4)), func(ctx context.Context) error {
			a.Inject(locktest.Disconnect)
			<-ctx.Done()
			_, err := b.Mutex("m").Acquire(context.WithoutCancel(ctx))
			locktest.WantErr(t, err, nil)
			return nil
		})
	})
}
