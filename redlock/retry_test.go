package redlock_test

import (
	"context"
	"math"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestRetry_DelaysWithinBounds(t *testing.T) {
	tests := map[string]struct {
		policy redlock.RetryPolicy
		want   func(i int) (low, high time.Duration)
	}{
		"defaults": {
			redlock.RetryPolicy{Attempts: 50},
			func(int) (low, high time.Duration) { return 100 * time.Millisecond, 300 * time.Millisecond },
		},
		"own delay": {redlock.RetryPolicy{Attempts: 50, Delay: time.Second}, func(int) (low, high time.Duration) {
			return 500 * time.Millisecond, 1500 * time.Millisecond
		}},
		"little jitter": {redlock.RetryPolicy{
			Attempts: 50, Delay: time.Second, Jitter: redlock.MinDuration,
		}, func(int) (low, high time.Duration) {
			return 990 * time.Millisecond, 1010 * time.Millisecond
		}},
		"growing": {redlock.RetryPolicy{
			Attempts:   10,
			Delay:      100 * time.Millisecond,
			Jitter:     redlock.MinDuration,
			Multiplier: 2,
			MaxDelay:   time.Hour,
		},
			func(i int) (low, high time.Duration) {
				d := 100 * time.Millisecond << i
				return d * 9 / 10, d * 11 / 10
			}},
		"capped": {redlock.RetryPolicy{
			Attempts: 20, Delay: time.Second, Jitter: redlock.MinDuration, Multiplier: 3, MaxDelay: 2 * time.Second,
		},
			func(i int) (low, high time.Duration) {
				d := time.Second * time.Duration(min(i+1, 2))
				return d * 99 / 100, d * 101 / 100
			}},
		"capped by default": {redlock.RetryPolicy{
			Attempts: 20, Delay: time.Second, Jitter: redlock.MinDuration, Multiplier: 10,
		},
			func(i int) (low, high time.Duration) {
				d := []time.Duration{time.Second, 5 * time.Second}[min(i, 1)]
				return d * 95 / 100, d * 105 / 100
			}},
		"delay above the default cap": {redlock.RetryPolicy{
			Attempts: 20, Delay: time.Minute, Jitter: redlock.MinDuration, Multiplier: 10,
		},
			func(int) (low, high time.Duration) { return 59 * time.Second, 61 * time.Second }},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			gaps := retryDelays(t, test.policy)
			if len(gaps) != test.policy.Attempts-1 {
				t.Fatalf("%d attempts, want %d", len(gaps)+1, test.policy.Attempts)
			}
			for i, d := range gaps {
				if low, high := test.want(i); d < low || d > high {
					t.Errorf("delay %d is %v, want %v to %v", i, d, low, high)
				}
			}
		})
	}
}

func TestRetry_StopsAtFirstLimit(t *testing.T) {
	policy := redlock.RetryPolicy{Attempts: 5, Delay: time.Second, Jitter: redlock.MinDuration}
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Hold(t, cl)
		m := cl.Client(redlock.WithRetry(policy))
		locktest.WantElapsed(t, 2500*time.Millisecond, func() {
			_, err := m.Mutex("a", redlock.WithWait(2500*time.Millisecond)).Acquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrWaitExpired, locktest.Not(redlock.ErrAttemptsExhausted, redlock.ErrNoQuorum,
				context.DeadlineExceeded))
			locktest.WantErr(t, err, redlock.ErrNotAcquired)
		})
		d := locktest.Elapsed(func() {
			_, err := m.Mutex("a", redlock.WithWait(time.Hour)).Acquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrAttemptsExhausted, locktest.Not(redlock.ErrWaitExpired))
		})
		if d < 3900*time.Millisecond || d > 4100*time.Millisecond {
			t.Errorf("five attempts took %v", d)
		}
	})
}

// Half of an even number of masters can refuse the lock without being a quorum. A waiter needs one more vote to tell a
// holder from an outage.
func TestRetry_AwaitsQuorumOfEvenMasters(t *testing.T) {
	for _, n := range []int{2, 4} {
		locktest.RunEachKind(t, n, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
			locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(time.Minute)))
			c := cl.Client()
			for i, link := range c.Links {
				link.Inject(locktest.Latency(time.Duration(i+1) * ms))
			}
			start := time.Now()
			_, err := newLock(c.Client, redlock.WithRetry(redlock.RetryPolicy{Attempts: 8, Delay: time.Second})).Acquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrNotAcquired, locktest.Not(redlock.ErrUndecided))
			if d := time.Since(start); d < 7*time.Second/2 {
				t.Errorf("8 attempts, at least half a second apart, took %v", d)
			}

			for _, master := range cl.Nodes[n/2:] {
				master.Freeze()
			}
			_, err = newLock(c.Client, redlock.WithWait(5*time.Second)).Acquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrNotAcquired))
		})
	}
}

// A failed master counts as evidence of a minimum hold, but not as a vote.
func TestRetry_MinHoldOnHalfIsNoQuorum(t *testing.T) {
	locktest.Run(t, 4, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a", redlock.WithMinHold(time.Minute))))
		c.Links[2].Inject(locktest.Disconnect)
		c.Links[3].Inject(locktest.DropReply)
		_, err := c.Mutex("a", redlock.WithWait(time.Second)).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrNotAcquired))
	})
}

// Three of four masters have the lock, including the slowest.
func TestRetry_AwaitsMajorityOfRefusals(t *testing.T) {
	locktest.RunMainKinds(t, 4, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		holder, c := cl.Client(), cl.Client()
		holder.Links[2].Inject(locktest.Disconnect)
		locktest.Acquire(t, newLock(holder.Client, redlock.WithTTL(time.Minute)))
		c.Links[3].Inject(locktest.Latency(ms))
		_, err := newLock(c.Client, redlock.WithWait(7*time.Second)).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNotAcquired, locktest.Not(redlock.ErrUndecided))
	})
}

func TestRetry_ContinuesThroughOutage(t *testing.T) {
	for name, fail := range locktest.NodeFaults {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				cl.Options = locktest.Unguarded
				for _, n := range cl.Nodes {
					fail(n)
				}
				time.AfterFunc(time.Minute, func() {
					for _, n := range cl.Nodes {
						n.Start()
						n.Thaw()
						n.Delay(0)
					}
				})
				var l *redlock.Lease
				c := cl.Client()
				if d := locktest.Elapsed(func() { l = locktest.Acquire(t, c.Mutex("a")) }); d > time.Minute+6*time.Second {
					t.Errorf("acquired after %v, the nodes were back after a minute", d)
				}
				if v := l.Validity(); v < locktest.Validity(ttl)-locktest.NodeTimeout {
					t.Errorf("validity %v includes the wait", v)
				}
				if n := len(c.Sent(node.Acquire)); n > 400 {
					t.Errorf("%d attempts in a minute", n)
				}
				locktest.WantErr(t, l.Verify(t.Context()), nil)
			})
		})
	}
}

func TestRetry_WaitIsIndependentOfTTL(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Hold(t, cl)
		time.AfterFunc(40*time.Second, func() { _ = l.Release(context.Background()) })
		c := cl.Client(redlock.WithTTL(time.Second), redlock.WithWait(time.Minute))
		locktest.WantHeld(t, locktest.Acquire(t, c.Mutex("a")), locktest.Validity(time.Second))
	})
}

func TestRetry_WakesOnExpiry(t *testing.T) {
	for name, take := range map[string]func(t *testing.T, cl *locktest.Cluster){
		"a crashed client": func(t *testing.T, cl *locktest.Cluster) {
			c := cl.Client(redlock.WithTTL(3 * time.Second))
			locktest.Acquire(t, c.Mutex("a"))
			c.Inject(locktest.Disconnect)
		},
		"a foreign client": func(t *testing.T, cl *locktest.Cluster) {
			for _, n := range cl.Nodes {
				locktest.SetLock(t, n, "a", "foreign", 3*time.Second)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				take(t, cl)
				c := cl.Client(redlock.WithRetry(redlock.RetryPolicy{Delay: time.Hour}))
				if d := locktest.Elapsed(func() { locktest.Acquire(t, c.Mutex("a")) }); d > 3100*time.Millisecond {
					t.Errorf("acquired after %v, the holder's TTL was 3 s", d)
				}
				if n := len(c.Sent(node.Acquire)); n > 10 {
					t.Errorf("%d attempts", n)
				}
			})
		})
	}
}

func TestRetry_TinyTTLDoesNotSpin(t *testing.T) {
	t.Parallel()
	wait := locktest.Size(10*time.Second, time.Second)
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Acquire(t, cl.ShortTTLClient(redlock.WithTTL(redlock.MinDuration), redlock.WithAutoExtend(true)).Mutex("a"))
		c := cl.Client(redlock.WithWait(wait))
		_, err := c.Mutex("a").Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNotAcquired)
		if n := len(c.Sent(node.Acquire)); n > int(wait/(5*ms)) {
			t.Errorf("%d attempts in %v", n, wait)
		}
	})
}

// An attempt that used up its validity does not predict the next one.
func TestRetry_ContinuesAfterLateAttempt(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		clock := &locktest.FakeClock{}
		slow := cl.ClientWithClock(clock)
		// suspend once while the replies are in flight
		slow.Links[0].Inject(locktest.Only(node.Acquire, func(*node.Op) locktest.Fault {
			slow.Links[0].Inject(nil)
			clock.Advance(time.Minute)
			return locktest.Fault{}
		}))
		lease, err := slow.Mutex("a", redlock.WithWait(5*time.Second)).Acquire(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if v := lease.Validity(); v != locktest.Validity(ttl) {
			t.Errorf("validity %v, want %v", v, locktest.Validity(ttl))
		}
	})
}

// A leftover key on one node, with another node down, splits every vote. This must not cause busy polling.
func TestRetry_MinorityLeftoverFollowsPolicy(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.SetLock(t, cl.Nodes[0], "a", "dead", time.Minute)
		cl.Nodes[2].Stop()
		c := cl.Client(redlock.WithRetry(redlock.RetryPolicy{Delay: 2 * time.Second, Jitter: time.Millisecond}))
		_, err := c.Mutex("a", redlock.WithWait(20*time.Second)).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrWaitExpired)
		if n := len(c.Sent(node.Acquire)); n > 20 {
			t.Errorf("%d attempts in 20 s, the delay is 2 s", n)
		}
	})
}

// The delay is scaled by the queue position.
func TestRetry_MaxDelayDoesNotOverflow(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Hold(t, cl)
		c := cl.Client(redlock.WithFair(true), redlock.WithRetry(redlock.RetryPolicy{Delay: redlock.MaxDuration}))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		enqueue := func(c *locktest.Client, waiters int) {
			for range waiters {
				go func() { _, _ = c.Mutex("a").Acquire(ctx) }()
				time.Sleep(10 * time.Millisecond)
			}
		}
		enqueue(cl.Client(redlock.WithFair(true)), 40)
		enqueue(c, 8) // further waiters of one client would be parked, without a timer
		if n := len(c.Sent(node.Acquire)); n != 8 {
			t.Errorf("%d attempts by 8 waiters", n)
		}
	})
}

func TestRetry_MaxDelayStillWakesOnRelease(t *testing.T) {
	for _, p := range []redlock.RetryPolicy{
		{Delay: forever},
		{Delay: time.Second, Multiplier: 1e300, MaxDelay: forever},
		{Delay: time.Second, Multiplier: math.Inf(1)},
	} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			holder := cl.Client()
			locktest.Acquire(t, holder.Mutex("a"))
			holder.Inject(locktest.Disconnect)
			if d := locktest.Elapsed(func() { locktest.Acquire(t, cl.Client(redlock.WithRetry(p)).Mutex("a")) }); d > ttl+time.Second {
				t.Errorf("acquired after %v", d)
			}
		})
	}
}

// retryDelays returns the times between the attempts of one Acquire.
func retryDelays(t *testing.T, p redlock.RetryPolicy) (gaps []time.Duration) {
	t.Helper()
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Hold(t, cl)
		c := cl.Client()
		_, err := c.Mutex("a", redlock.WithRetry(p)).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrAttemptsExhausted)
		at := c.Sent(node.Acquire)
		for i := 1; i < len(at); i++ {
			gaps = append(gaps, at[i].At.Sub(at[i-1].At))
		}
	})
	return gaps
}
