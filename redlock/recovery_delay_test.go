package redlock_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/fencingtest"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// The tests fail requests on the links. That leaves subscriptions alone, so nothing but a timer ends a backoff.

// recoveringCalls return nil once they have got through to the masters.
var recoveringCalls = map[string]func(ctx context.Context, c *redlock.Client, newLock locktest.Factory, opts ...redlock.Option) error{
	"Do": func(ctx context.Context, c *redlock.Client, newLock locktest.Factory, opts ...redlock.Option) error {
		return redlock.Do(ctx, newLock(c, opts...), locktest.Noop)
	},
	"Lead with a short wait": func(ctx context.Context, c *redlock.Client, newLock locktest.Factory, opts ...redlock.Option) error {
		return redlock.Lead(ctx, newLock(c, append(opts, redlock.WithWait(50*ms))...), locktest.Noop)
	},
	"Watch": func(ctx context.Context, c *redlock.Client, _ locktest.Factory, opts ...redlock.Option) error {
		for _, err := range c.Mutex("a", opts...).Watch(ctx) {
			if err == nil {
				break
			}
		}
		return ctx.Err()
	},
}

// slowestRecovery returns the longest time that call takes after the end of an outage, of several lengths.
func slowestRecovery(t *testing.T, c *locktest.Client, call func() error) (slowest time.Duration) {
	t.Helper()
	for outage := 20 * time.Second; outage < 25*time.Second; outage += 700 * ms {
		c.Inject(locktest.Disconnect)
		done := make(chan error)
		go func() { done <- call() }()
		time.Sleep(outage)
		c.Inject(nil)
		slowest = max(slowest, locktest.Elapsed(func() { locktest.WantErr(t, <-done, nil) }))
	}
	return slowest
}

func TestRecovery_IsNoticedWithinSecond(t *testing.T) {
	for name, call := range recoveringCalls {
		for kind, newLock := range locktest.AllKinds() {
			for _, masters := range []int{1, 3} {
				t.Run(fmt.Sprint(name, "/", kind, masters), func(t *testing.T) {
					locktest.Run(t, masters, func(t *testing.T, cl *locktest.Cluster) {
						c := cl.Client()
						if took := slowestRecovery(t, c, func() error { return call(t.Context(), c.Client, newLock) }); took > time.Second {
							t.Errorf("it took %v", took)
						}
					})
				})
			}
		}
	}
}

func TestRecovery_MaxDelayKeepsFullBackoff(t *testing.T) {
	patient := redlock.WithRetry(redlock.RetryPolicy{MaxDelay: 5 * time.Second})
	for name, call := range recoveringCalls {
		t.Run(name, func(t *testing.T) {
			locktest.RunEachKind(t, 1, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
				c := cl.Client()
				if took := slowestRecovery(t, c, func() error { return call(t.Context(), c.Client, newLock, patient) }); took < 2*time.Second {
					t.Errorf("it took at most %v", took)
				}
			})
		})
	}
}

// The policy is meant for quick requests, and each campaign makes one attempt.
func TestRecovery_ShortMaxDelayKeepsPauseOfLead(t *testing.T) {
	locktest.RunEachKind(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		c := cl.Client(redlock.WithRetry(redlock.RetryPolicy{Attempts: 1, Delay: 10 * ms, MaxDelay: 10 * ms}))
		c.Inject(locktest.Disconnect)
		time.AfterFunc(time.Minute, func() { c.Inject(nil) })
		locktest.WantErr(t, redlock.Lead(t.Context(), newLock(c.Client), locktest.Noop), nil)
		if n := len(c.Sent(node.Acquire)); n < 100 || n > 140 {
			t.Errorf("%d campaigns in a minute, want about 120", n)
		}
	})
}

func TestRecovery_LimitedAttemptsOutlastOutage(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithRetry(redlock.RetryPolicy{Attempts: 10}))
		c.Inject(locktest.Disconnect)
		time.AfterFunc(20*time.Second, func() { c.Inject(nil) })
		locktest.WantErr(t, redlock.Do(t.Context(), c.Mutex("a"), locktest.Noop), nil)
	})
}

func TestRecovery_SlowMastersKeepFullBackoff(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		clock := &locktest.FakeClock{}
		c := cl.ClientWithClock(clock)
		c.Inject(locktest.Only(node.Acquire, func(*node.Op) locktest.Fault {
			clock.Advance(ttl) // the grant comes too late
			return locktest.Fault{}
		}))
		_, err := c.Mutex("a", redlock.WithWait(time.Minute)).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrUndecided)
		if n := len(c.Sent(node.Acquire)); n > 20 {
			t.Errorf("%d attempts in a minute", n)
		}
	})
}

func TestRecovery_FailingGuardKeepsFullBackoff(t *testing.T) {
	for _, failure := range []error{errBody, redlock.ErrNoQuorum} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			var checks atomic.Int32
			guard := fencingtest.GuardFunc(func(context.Context, string, fencing.Token) error {
				checks.Add(1)
				return failure
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			err := redlock.Lead(ctx, cl.Client().Mutex("a", redlock.WithFence(guard)), locktest.Noop)
			locktest.WantErr(t, err, context.DeadlineExceeded)
			if n := checks.Load(); n > 20 {
				t.Errorf("%v: %d checks in a minute", failure, n)
			}
		})
	}
}

// ErrHeld would let the caller skip its work.
func TestRecovery_WaitThatEndsInBackoffReportsOutage(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		m := c.Mutex("a", redlock.WithWait(50*ms))
		c.Inject(locktest.Disconnect)
		done := make(chan error)
		go func() { done <- redlock.Do(t.Context(), m, locktest.Noop) }()
		synctest.Wait()
		c.Inject(nil)
		locktest.WantErr(t, redlock.Do(t.Context(), m, locktest.Noop), nil)
		locktest.WantErr(t, <-done, redlock.ErrNoQuorum, locktest.Not(redlock.ErrHeld))
	})
}
