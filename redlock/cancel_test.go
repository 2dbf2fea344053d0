package redlock_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestCancel_BeforeCallSendsNothing(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(errCause)
		for range 50 {
			for _, acquire := range []func(context.Context) (*redlock.Lease, error){
				c.Mutex("a").Acquire, c.Mutex("a").TryAcquire,
			} {
				l, err := acquire(ctx)
				if l != nil {
					t.Fatal("acquired with a canceled context")
				}
				locktest.WantErr(t, err, context.Canceled, locktest.Not(redlock.ErrNotAcquired, redlock.ErrNoQuorum))
				locktest.WantErr(t, err, errCause)
			}
		}
		for _, l := range c.Links {
			if n := l.Calls(); n != 0 {
				t.Errorf("%d calls", n)
			}
		}
	})
}

func TestCancel_EndsWaitImmediately(t *testing.T) {
	tests := map[string]struct {
		prepare func(t *testing.T, cl *locktest.Cluster)
		class   error
	}{
		"held":    {func(t *testing.T, cl *locktest.Cluster) { locktest.Hold(t, cl) }, redlock.ErrNotAcquired},
		"stopped": {func(_ *testing.T, cl *locktest.Cluster) { cl.Nodes[0].Stop(); cl.Nodes[1].Stop() }, redlock.ErrNoQuorum},
		"frozen": {
			func(_ *testing.T, cl *locktest.Cluster) { cl.Nodes[0].Freeze(); cl.Nodes[1].Freeze() },
			redlock.ErrNoQuorum,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				test.prepare(t, cl)
				m := cl.Client(redlock.WithRetry(redlock.RetryPolicy{Delay: time.Hour})).Mutex("a")
				before := len(cl.Locks())
				ctx, cancel := context.WithCancelCause(t.Context())
				time.AfterFunc(time.Second, func() { cancel(errCause) })
				locktest.WantElapsed(t, time.Second, func() {
					_, err := m.Acquire(ctx)
					locktest.WantErr(t, err, context.Canceled, locktest.Not(redlock.ErrWaitExpired, redlock.ErrAttemptsExhausted))
					locktest.WantErr(t, err, errCause)
					locktest.WantErr(t, err, test.class)
				})
				deadline, cancelDeadline := context.WithTimeout(t.Context(), time.Second)
				defer cancelDeadline()
				locktest.WantElapsed(t, time.Second, func() {
					_, err := m.Acquire(deadline)
					locktest.WantErr(t, err, context.DeadlineExceeded, locktest.Not(redlock.ErrWaitExpired, context.Canceled))
					locktest.WantErr(t, err, test.class)
				})
				cl.WantLocks(before)
			})
		})
	}
}

func TestCancel_DeadlineInterruptsRound(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, n := range cl.Nodes {
			n.Delay(locktest.NodeTimeout)
		}
		for _, acquire := range []func(*redlock.Mutex, context.Context) (*redlock.Lease, error){
			(*redlock.Mutex).Acquire, (*redlock.Mutex).TryAcquire,
		} {
			ctx, cancel := context.WithTimeout(t.Context(), locktest.NodeTimeout/2)
			locktest.WantElapsed(t, locktest.NodeTimeout/2, func() {
				_, err := acquire(cl.Client().Mutex("a"), ctx)
				locktest.WantErr(t, err, context.DeadlineExceeded)
			})
			cancel()
			time.Sleep(5 * locktest.NodeTimeout)
			cl.WantFree()
		}
	})
}

func TestCancel_LeavesLeaseOrNothing(t *testing.T) {
	for _, counters := range []string{"equal", "scattered"} { // scattered counters force a raise
		for at := time.Duration(0); at <= 60*time.Millisecond; at += ms {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				if counters == "scattered" {
					locktest.ScatterCounters(t, cl)
				}
				for i, n := range cl.Nodes {
					n.Delay(time.Duration(20+2*i) * time.Millisecond)
				}
				ctx, cancel := context.WithTimeout(t.Context(), at)
				defer cancel()
				l, err := cl.Client().Mutex("a").Acquire(ctx)
				if (l == nil) == (err == nil) {
					t.Fatalf("canceled after %v: %v, %v", at, l, err)
				}
				if err != nil {
					locktest.WantErr(t, err, context.DeadlineExceeded)
				} else {
					locktest.WantErr(t, l.Verify(t.Context()), nil)
					locktest.Release(t, l)
				}
				time.Sleep(2 * locktest.NodeTimeout)
				cl.WantFree()
				if leaked := cl.LeakedKeys(); len(leaked) > 0 {
					t.Errorf("canceled after %v, leaked keys: %q", at, leaked)
				}
			})
		}
	}
}

// A caller that cancels while new masters are being initialized gets its context's error.
func TestCancel_DuringBootstrapIsNoOutage(t *testing.T) {
	for name, test := range map[string]struct {
		end  func(c *locktest.Client, cancel func())
		want error
	}{
		"canceled": {func(_ *locktest.Client, cancel func()) { cancel() }, context.Canceled},
		"closed":   {func(c *locktest.Client, _ func()) { _ = c.Close() }, redlock.ErrClosed},
	} {
		for after := time.Millisecond; after < locktest.NodeTimeout; after += locktest.NodeTimeout / 20 {
			t.Run(fmt.Sprint(name, " after ", after), func(t *testing.T) {
				locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
					for _, n := range cl.Nodes {
						n.Delay(locktest.NodeTimeout / 3)
					}
					c := cl.Client(redlock.WithKeyPrefix("new"))
					ctx, cancel := context.WithCancel(t.Context())
					defer cancel()
					time.AfterFunc(after, func() { test.end(c, cancel) })
					_, err := c.Mutex("a").TryAcquire(ctx)
					locktest.WantErr(t, err, test.want, locktest.Not(redlock.ErrNoQuorum))
				})
			})
		}
	}
}

// At any stage of the wait, cancellation returns within the node timeout and leaks no keys.
func TestCancel_EndsWaitDuringOutage(t *testing.T) {
	t.Parallel()
	locktest.RunEachKind(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		for _, after := range []time.Duration{0, 30 * ms, 99 * ms, 300 * ms, 5 * time.Second} {
			l := locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(time.Minute)))
			ctx, cancel := context.WithCancel(t.Context())
			c := cl.Client()
			done := make(chan error)
			go func() { _, err := newLock(c.Client).Acquire(ctx); done <- err }()
			time.Sleep(50 * ms)
			for _, n := range cl.Nodes {
				n.Freeze()
			}
			time.Sleep(after)
			cancel()
			if d := locktest.Elapsed(func() { locktest.WantErr(t, <-done, context.Canceled) }); d > locktest.NodeTimeout {
				t.Errorf("cancel after %v returned after %v", after, d)
			}
			for _, n := range cl.Nodes {
				n.Thaw()
			}
			time.Sleep(time.Second)
			if err := l.Release(t.Context()); err != nil {
				t.Error(err)
			}
			cl.WantNoLeaks(11 * time.Second) // tombstones last for a TTL
		}
	})
}
