package redlock_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// Callers in one client share the queue for an unfair lock, but not their options.
func TestLocalQueue_WaitersKeepOwnLimits(t *testing.T) {
	patient := redlock.WithRetry(redlock.RetryPolicy{Delay: time.Hour, MaxDelay: time.Hour})
	lead := func(t *testing.T, cl *locktest.Cluster, o ...redlock.Option) (c *locktest.Client, wg *sync.WaitGroup) {
		t.Helper()
		locktest.Acquire(t, cl.Client().Mutex("a", redlock.WithTTL(time.Hour)))
		c, wg = cl.Client(), &sync.WaitGroup{}
		ctx, cancel := context.WithCancel(t.Context())
		wg.Go(func() {
			if l, err := c.Mutex("a", o...).Acquire(ctx); err == nil {
				locktest.Release(t, l)
			}
		})
		t.Cleanup(cancel)
		time.Sleep(50 * ms)
		return c, wg
	}
	for name, o := range map[string]redlock.Option{"control": redlock.WithFair(false), "delay": patient} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				cl.Options = locktest.Unguarded
				c, _ := lead(t, cl, o)
				done := make(chan bool)
				go func() { defer close(done); locktest.Release(t, locktest.Acquire(t, c.Mutex("a"))) }()
				time.Sleep(500 * ms)
				d := locktest.Elapsed(func() {
					for _, n := range cl.Nodes {
						n.Wipe() // frees the lock without a wakeup
					}
					<-done
				})
				if d > 650*ms { // the second waiter's delay is doubled
					t.Errorf("retried after %v, maximum delay is 300 ms", d)
				}
			})
		})
	}
	t.Run("attempts", func(t *testing.T) {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			c, _ := lead(t, cl)
			for n, most := range map[int]time.Duration{1: 0, 3: 700 * ms} {
				d := locktest.Elapsed(func() {
					_, err := c.Mutex("a", redlock.WithRetry(redlock.RetryPolicy{Attempts: n})).Acquire(t.Context())
					locktest.WantErr(t, err, redlock.ErrAttemptsExhausted)
				})
				if d > most {
					t.Errorf("%d attempts took %v", n, d)
				}
			}
		})
	})
	t.Run("wait", func(t *testing.T) {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			c, _ := lead(t, cl)
			locktest.WantElapsed(t, 777*ms, func() {
				_, err := c.Mutex("a", redlock.WithWait(777*ms)).Acquire(t.Context())
				locktest.WantErr(t, err, redlock.ErrWaitExpired)
				locktest.WantErr(t, err, redlock.ErrNotAcquired)
			})
		})
	})
}

// Different kinds of callers share one client and name. None stalls another, and the fair ones keep their order.
func TestLocalQueue_ServesMixedCallers(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		chk, c := locktest.NewChecker(t, 0), cl.Client()
		l := locktest.Acquire(t, c.Mutex("a"))
		var wg sync.WaitGroup
		for i := range 90 {
			lk, id := redlock.Locker(c.Mutex("a")), 1000
			switch i % 3 {
			case 0:
				lk, id = c.Mutex("a", redlock.WithFair(true)), i
			case 1:
				lk = c.Group([]string{"b", "a"})
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			if i%4 == 3 {
				ctx, cancel = context.WithTimeout(t.Context(), time.Duration(300+5*i)*ms)
			}
			wg.Go(func() { defer cancel(); chk.Use(ctx, lk, id, 0, 5*ms) })
			time.Sleep(2 * ms)
		}
		time.Sleep(200 * ms)
		start := time.Now()
		locktest.Release(t, l)
		wg.Wait()
		last := -1
		for _, g := range chk.Grants {
			if g.ID < 1000 && g.ID < last {
				t.Errorf("%d after %d", g.ID, last)
			}
			if g.ID < 1000 {
				last = g.ID
			}
		}
		if d, g := time.Since(start), chk.MaxGap(5*ms); d > 2*time.Second || g > 300*ms {
			t.Errorf("took %v, free for %v with waiters", d, g)
		}
		cl.WantNoLeaks(11 * time.Second)
	})
}

// One caller backs off for an hour after an outage. A caller that arrives after the recovery must not wait for it.
func TestLocalQueue_BackoffDoesNotBlockOthers(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithRetry(redlock.RetryPolicy{Delay: time.Hour, Jitter: time.Minute}))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		c.Inject(locktest.Only(node.Acquire, locktest.Reply(node.Failed(locktest.ErrReplyLost, false))))
		go func() { _, _ = c.Mutex("a").Acquire(ctx) }()
		time.Sleep(time.Minute)
		c.Inject(nil)
		locktest.WantElapsed(t, 0, func() { locktest.Release(t, locktest.Acquire(t, c.Mutex("a"))) })
	})
}

// The round timeout is a fraction of the TTL, so with a short TTL no node replies in time.
func TestLocalQueue_ShortTTLDoesNotBlockOthers(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, n := range cl.Nodes {
			n.Delay(20 * ms)
		}
		c := cl.ShortTTLClient()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go func() { _, _ = c.Mutex("a", redlock.WithTTL(30*ms)).Acquire(ctx) }()
		time.Sleep(ms)
		if d := locktest.Elapsed(func() { locktest.Release(t, locktest.Acquire(t, c.Mutex("a"))) }); d > time.Second {
			t.Errorf("waited %v", d)
		}
	})
}

func TestLocalQueue_SimilarGroupsAreIndependent(t *testing.T) {
	for _, names := range [][]string{{`"a""b,c"`}, {`["a" "b,c"]`}, {"a,b,c"}, {"ab,c"}, {"a,b", "c"}} {
		t.Run(fmt.Sprintf("%q", names), func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				locktest.Hold(t, cl)
				c := cl.Client()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				go func() { _, _ = c.Group([]string{"a", "b,c"}).Acquire(ctx) }()
				time.Sleep(ms)
				locktest.WantElapsed(t, 0, func() { locktest.Release(t, locktest.Acquire(t, c.Group(names))) })
			})
		})
	}
}

// I7: the second caller times out first, without having made an attempt.
func TestLocalQueue_TimeoutReportsOutage(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, n := range cl.Nodes {
			n.Freeze()
		}
		for _, err := range acquireWithTimeouts(t, cl.Client(), 80*ms, 60*ms) {
			locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrNotAcquired))
		}
	})
}

// Overlapping callers keep the queue alive, and with it the result of an attempt from before the outage.
func TestLocalQueue_TimeoutIgnoresOutdatedResult(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Hold(t, cl)
		for _, n := range cl.Nodes {
			time.AfterFunc(25*ms, n.Freeze)
		}
		wantLastingOutage(t, cl.Client().Mutex("a", redlock.WithWait(80*ms)))
	})
}

// The first attempt that times out has a quorum of votes, and none of the later ones has.
func TestLocalQueue_TimeoutReportsLatestRound(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.AcquireBareQuorum(locktest.ExclusiveKinds["mutex"], redlock.WithTTL(time.Hour)) // on masters 0 and 1
		time.AfterFunc(45*ms, cl.Nodes[1].Freeze)
		time.AfterFunc(75*ms, func() { cl.Nodes[0].Freeze(); cl.Nodes[2].Freeze() })
		wantLastingOutage(t, cl.Client().Mutex("a", redlock.WithWait(50*ms)))
	})
}

// wantLastingOutage calls Acquire every 20 ms, and checks that the calls after the first 200 ms report an outage.
func wantLastingOutage(t *testing.T, m *redlock.Mutex) {
	t.Helper()
	var callers sync.WaitGroup
	for i := range 20 {
		callers.Go(func() {
			if _, err := m.Acquire(t.Context()); i > 10 {
				locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrNotAcquired))
			}
		})
		time.Sleep(20 * ms)
	}
	callers.Wait()
}

// I7: the first caller holds the lock. The second times out after an attempt, the third without one.
func TestLocalQueue_TimeoutReportsContention(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, n := range cl.Nodes {
			n.Delay(20 * ms)
		}
		errs := acquireWithTimeouts(t, cl.Client(), time.Second, 30*ms, 30*ms)
		locktest.WantErr(t, errs[0], nil)
		for _, err := range errs[1:] {
			locktest.WantErr(t, err, redlock.ErrNotAcquired, locktest.Not(redlock.ErrNoQuorum))
		}
	})
}

// The holder releases, but the waiter's votes stay split for the rest of its wait.
func TestLocalQueue_TimeoutReportsLastingSplit(t *testing.T) {
	locktest.RunEachKind(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		holder, c := cl.Client(), cl.Client()
		held := locktest.Acquire(t, newLock(holder.Client, redlock.WithTTL(time.Minute)))
		time.AfterFunc(time.Second, func() {
			c.Links[2].Inject(locktest.Disconnect)
			holder.Links[0].Inject(locktest.Disconnect)
			locktest.Release(t, held)
		})
		_, err := newLock(c.Client, redlock.WithWait(7*time.Second)).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrUndecided)
	})
}

// The two nearest masters refuse for different holders, one of which is a leftover. Only the third vote shows a holder.
func TestLocalQueue_TimeoutReportsHolderDespiteLeftover(t *testing.T) {
	locktest.RunEachKind(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		previous := cl.Client()
		leftover := locktest.Acquire(t, newLock(previous.Client, redlock.WithTTL(time.Minute)))
		previous.Links[0].Inject(locktest.Disconnect)
		locktest.Release(t, leftover)
		locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(time.Minute)))
		cl.Nodes[2].Delay(5 * ms)
		_, err := newLock(cl.Client().Client, redlock.WithWait(7*time.Second)).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNotAcquired, locktest.Not(redlock.ErrUndecided))
	})
}

// Each caller reaches the head of the queue too close to its deadline to get a reply.
func TestLocalQueue_TimeoutNamesHolder(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Acquire(t, cl.Client(redlock.WithLabel("web-3")).Mutex("a", redlock.WithTTL(time.Hour)))
		for _, n := range cl.Nodes {
			n.Delay(5 * ms)
		}
		timeouts := make([]time.Duration, 60)
		for i := range timeouts {
			timeouts[i] = time.Second
		}
		for i, err := range acquireWithTimeouts(t, cl.Client(), timeouts...) {
			if !strings.Contains(err.Error(), "held by web-3") {
				t.Errorf("caller %d: %v", i, err)
			}
		}
	})
}

// acquireWithTimeouts starts one caller for lock "a" per timeout, 1 ms apart, and returns their errors.
func acquireWithTimeouts(t *testing.T, c *locktest.Client, timeouts ...time.Duration) (errs []error) {
	t.Helper()
	errs = make([]error, len(timeouts))
	var wg sync.WaitGroup
	for i, d := range timeouts {
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), d)
			defer cancel()
			_, errs[i] = c.Mutex("a").Acquire(ctx)
		})
		time.Sleep(ms)
	}
	wg.Wait()
	return errs
}

// The holder has gone, and the vote stays split. The callers overlap, and each gives up after a few attempts.
func TestLocalQueue_ForgetsHolderInLastingSplit(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		c.Inject(locktest.Latency(5 * ms))
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		errs := make([]error, 60)
		var wg sync.WaitGroup
		for i := range errs {
			if i == 10 {
				locktest.Release(t, l)
				cl.Nodes[0].Set("lock:a", "crashed")
				cl.Nodes[2].Stop()
			}
			wg.Go(func() { _, errs[i] = c.Mutex("a", redlock.WithWait(50*ms)).Acquire(t.Context()) })
			time.Sleep(20 * ms)
		}
		wg.Wait()
		locktest.WantErr(t, errs[0], redlock.ErrHeld)
		locktest.WantErr(t, errs[len(errs)-1], redlock.ErrUndecided, locktest.Not(redlock.ErrHeld))
	})
}
