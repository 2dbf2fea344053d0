package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// In these tests the masters have capacity to spare, so backpressure must fail nobody.

// every calls f for each master, again and again until the test ends. f returns the time until its next call.
func (fl *fleet) every(f func(m *memnode.Master, r *rand.Rand) time.Duration) {
	var loops sync.WaitGroup
	fl.t.Cleanup(loops.Wait)
	for i, m := range fl.masters {
		loops.Go(func() {
			for r := rand.New(rand.NewPCG(3, uint64(i))); fl.t.Context().Err() == nil; {
				time.Sleep(f(m, r))
			}
		})
	}
}

func between(r *rand.Rand, least, most time.Duration) time.Duration {
	return least + time.Duration(r.Int64N(int64(most-least)+1))
}

// foreignQueue delays all replies by a time that changes four times a second, as the traffic of other applications does.
func foreignQueue(least, most time.Duration) func(*fleet) {
	return func(fl *fleet) {
		fl.every(func(m *memnode.Master, r *rand.Rand) time.Duration {
			m.Delay(between(r, least, most))
			return 250 * time.Millisecond
		})
	}
}

func stall(m *memnode.Master, d time.Duration) {
	m.Freeze()
	time.Sleep(d)
	m.Thaw()
}

func TestLatency_FailsNobody(t *testing.T) {
	locktest.SkipIfShort(t)
	const ms = time.Millisecond
	mutex := overloadLocks["mutex"]
	for _, tt := range []struct {
		name      string
		perSecond int
		wait      time.Duration
		change    func(fl *fleet)
	}{
		{"foreign queue", 100, time.Second, foreignQueue(50*ms, 450*ms)},
		{"foreign queue, few callers", 4, time.Second, foreignQueue(50*ms, 450*ms)},
		{"foreign queue, short deadline", 50, 100 * ms, foreignQueue(0, 80*ms)},
		{"longer route", 100, time.Second, foreignQueue(300*ms, 300*ms)},
		{"slow commands", 50, time.Second, func(fl *fleet) {
			fl.every(func(m *memnode.Master, r *rand.Rand) time.Duration {
				stall(m, between(r, 20*ms, 280*ms))
				return ms
			})
		}},
		{"a few late replies", 100, time.Second, func(fl *fleet) {
			fl.every(func(m *memnode.Master, r *rand.Rand) time.Duration {
				m.Delay(20 * ms)
				if r.IntN(100) == 0 {
					m.Delay(220 * ms)
				}
				return 10 * ms
			})
		}},
		{"a stall, and then a longer route", 50, time.Second, func(fl *fleet) {
			for _, m := range fl.masters {
				go stall(m, 3*time.Second)
				m.Delay(220 * ms)
			}
			fl.offer(50, 6*time.Second, withDeadline(time.Second, mutex))
		}},
		{"beside callers with short deadlines", 100, time.Second, func(fl *fleet) {
			foreignQueue(50*ms, 450*ms)(fl)
			fl.callers.Go(func() {
				for i := range 100 {
					fl.callers.Go(func() {
						_ = withDeadline(100*ms, mutex)(fl.t.Context(), fl.clients[0], fmt.Sprint("hurried", i), locktest.Noop)
					})
					time.Sleep(100 * ms)
				}
			})
		}},
		{"dead minority", 100, time.Second, func(fl *fleet) {
			for _, m := range fl.masters[:len(fl.masters)/2] {
				m.Stop()
			}
		}},
	} {
		for _, masters := range locktest.Cases(3, 1, 5) {
			t.Run(fmt.Sprint(tt.name, " on ", masters), func(t *testing.T) {
				t.Parallel()
				runFleet(t, masters, 1, func(t *testing.T, fl *fleet) {
					do := withDeadline(tt.wait, mutex)
					fl.offer(tt.perSecond, 2*time.Second, do)
					tt.change(fl)
					first := fl.names
					served := fl.offer(tt.perSecond, 8*time.Second, do)
					fl.callers.Wait()
					if int(served.Load()) < fl.names-first {
						t.Errorf("%d of %d requests served", served.Load(), fl.names-first)
					}
				})
			})
		}
	}
}

func TestLatency_IdleClientServesBurst(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		callers               int
		before, now, deadline time.Duration // two round trips, and that of the callers
	}{
		{500, 5 * ms, 5 * ms, 130 * ms},
		{300, 2 * ms, 2 * ms, 30 * ms},
		{300, 70 * ms, 70 * ms, 100 * ms},
		{20, ms, 200 * ms, time.Second},
		{200, ms, 100 * ms, 601 * ms}, // the example in docs/operations.md
	} {
		runFleet(t, 1, 1, func(t *testing.T, fl *fleet) {
			do := withDeadline(tt.deadline, overloadLocks["mutex"])
			fl.masters[0].Delay(tt.before)
			fl.offer(5, 2*time.Second, do)
			time.Sleep(10 * time.Second)
			fl.masters[0].Delay(tt.now)
			for i := range tt.callers {
				fl.callers.Go(func() { locktest.WantErr(t, do(t.Context(), fl.clients[0], fmt.Sprint(i), locktest.Noop), nil) })
			}
		})
	}
}

// The last answer before an idle time was slow, as it is after a login.
func TestLatency_OldSlowAnswerDelaysNoBurst(t *testing.T) {
	const roundTrip = 150 * time.Millisecond
	runFleet(t, 1, 1, func(t *testing.T, fl *fleet) {
		for _, delay := range []time.Duration{roundTrip, 3 * roundTrip} {
			fl.masters[0].Delay(delay)
			locktest.WantTry(t, fl.clients[0].Mutex(delay.String()), nil)
		}
		time.Sleep(time.Minute)
		fl.masters[0].Delay(roundTrip)
		do := withDeadline(roundTrip*3/2, overloadLocks["mutex"])
		for i := range 30 {
			fl.callers.Go(func() { locktest.WantErr(t, do(t.Context(), fl.clients[0], fmt.Sprint(i), locktest.Noop), nil) })
		}
	})
}

func TestLatency_BacklogAdaptsToHigherLatency(t *testing.T) {
	runFleet(t, 1, 1, func(t *testing.T, fl *fleet) {
		fl.masters[0].Delay(time.Millisecond)
		time.AfterFunc(time.Millisecond*3/2, func() { fl.masters[0].Delay(200 * time.Millisecond) })
		for i := range 2000 {
			fl.callers.Go(func() { locktest.WantTry(t, fl.clients[0].Mutex(fmt.Sprint(i)), nil) })
		}
		if took := locktest.Elapsed(fl.callers.Wait); took > 10*time.Second {
			t.Errorf("the backlog took %v", took)
		}
	})
}

// The first lock of each job waits for a login, which looks like a round trip beyond the node timeout.
func TestLatency_LoginDelaysNoLaterLock(t *testing.T) {
	const roundTrip = 200 * time.Millisecond
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithNodeTimeout(defaultTimeout))
		for range 5 {
			c.Inject(func(*node.Op) locktest.Fault { return locktest.Fault{Queue: 4 * roundTrip} })
			locktest.WantErr(t, redlock.Do(t.Context(), c.Mutex("outer"), func(context.Context) error {
				c.Inject(locktest.Latency(roundTrip))
				locktest.WantElapsed(t, 2*roundTrip, func() { locktest.WantTry(t, c.Mutex("inner"), nil) }) // with its release
				return nil
			}), nil)
		}
	})
}

// Each of these tries meets a split vote, which only the third master can decide.
func TestLatency_DistantMinorityDelaysNoFreeLock(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithNodeTimeout(defaultTimeout))
		locktest.WantTry(t, c.Mutex("first"), nil)
		c.Links[2].Inject(locktest.Latency(400 * time.Millisecond))
		var callers sync.WaitGroup
		for i := range 20 {
			locktest.SetLock(t, cl.Nodes[0], fmt.Sprint(i), "other", time.Minute)
			callers.Go(func() { locktest.WantTry(t, c.Mutex(fmt.Sprint(i)), nil) })
		}
		time.Sleep(390 * time.Millisecond)
		locktest.WantElapsed(t, 0, func() { locktest.WantTry(t, c.Mutex("free"), nil) })
		callers.Wait()
		time.Sleep(time.Second) // for the calls in flight
	})
}

// The first answer has taken longer than the queued callers have left, but theirs will not.
func TestLatency_StallTurnsNobodyAway(t *testing.T) {
	for name, lock := range overloadLocks {
		runFleet(t, 3, 1, func(t *testing.T, fl *fleet) {
			do := withDeadline(500*time.Millisecond, lock)
			fl.each(func(m *memnode.Master) { m.Delay(time.Millisecond) })
			fl.offer(5, time.Second, do)
			fl.each(func(m *memnode.Master) { go stall(m, 300*time.Millisecond) })
			synctest.Wait()
			for i := range 64 {
				fl.callers.Go(func() {
					if err := do(t.Context(), fl.clients[0], fmt.Sprint(i), locktest.Noop); err != nil {
						t.Errorf("%s: %v", name, err)
					}
				})
			}
		})
	}
}

// Only the third master can show that the lock is held.
func TestLatency_TriesOfOneLockRunTogether(t *testing.T) {
	const roundTrip = 200 * time.Millisecond
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithNodeTimeout(defaultTimeout))
		c.Inject(locktest.Latency(time.Millisecond))
		locktest.WantTry(t, c.Mutex("first"), nil)
		c.Links[2].Inject(locktest.Latency(roundTrip))
		locktest.SetLock(t, cl.Nodes[0], "a", "other", time.Minute)
		locktest.SetLock(t, cl.Nodes[2], "a", "other", time.Minute)
		var callers sync.WaitGroup
		for range 300 {
			callers.Go(func() { locktest.WantTry(t, c.Mutex("a"), redlock.ErrHeld) })
		}
		if took := locktest.Elapsed(callers.Wait); took > 2*roundTrip {
			t.Errorf("the tries took %v", took)
		}
		time.Sleep(time.Second) // for the calls in flight
	})
}

// One slow round trip is no forecast of the next, even if a caller has given up during it.
func TestLatency_CallersWithTimeLeftOutlastStall(t *testing.T) {
	const ms = time.Millisecond
	for name, lock := range overloadLocks {
		for _, masters := range locktest.Cases(3, 1, 5) {
			runFleet(t, masters, 1, func(t *testing.T, fl *fleet) {
				do := withDeadline(700*ms, lock)
				fl.each(func(m *memnode.Master) { m.Delay(ms) })
				fl.offer(5, time.Second, do)
				fl.each(func(m *memnode.Master) { go stall(m, 400*ms) })
				synctest.Wait()
				fl.callers.Go(func() { _ = withDeadline(100*ms, lock)(t.Context(), fl.clients[0], "impatient", locktest.Noop) })
				if failed := fl.burst(60, do); failed > 0 {
					t.Errorf("%s on %d masters: %d callers have failed", name, masters, failed)
				}
			})
		}
	}
}

// The first answer includes a login, and so exceeds the node timeout.
func TestLatency_BurstFollowsLogin(t *testing.T) {
	const roundTrip = 200 * time.Millisecond
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithNodeTimeout(defaultTimeout))
		c.Inject(func(*node.Op) locktest.Fault { return locktest.Fault{Queue: 4 * roundTrip} })
		locktest.WantTry(t, c.Mutex("first"), nil)
		c.Inject(locktest.Latency(roundTrip))
		fl := &fleet{t: t, clients: []*redlock.Client{c.Client}}
		if failed := fl.burst(200, withDeadline(time.Second, overloadLocks["mutex"])); failed > 0 {
			t.Errorf("%d callers have failed", failed)
		}
		time.Sleep(time.Second) // for the calls in flight
	})
}

// Two older attempts have one grant each, until just after the stall.
func TestLatency_SplitVoteAfterStallIsRetriedSoon(t *testing.T) {
	const stall = 2 * time.Second
	for _, acquire := range []func(redlock.Locker, context.Context) (*redlock.Lease, error){
		redlock.Locker.Acquire, redlock.Locker.TryAcquire,
	} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			c := cl.SlowClient()
			c.Inject(locktest.Latency(ms))
			locktest.WantErr(t, locktest.TryUnrelated(t, c), nil)
			time.Sleep(time.Second)
			locktest.SetLock(t, cl.Nodes[0], "a", "000", stall+20*ms)
			locktest.SetLock(t, cl.Nodes[1], "a", "001", stall+20*ms)
			ends := time.Now().Add(stall)
			c.Inject(func(*node.Op) locktest.Fault { return locktest.Fault{Delay: max(ms, time.Until(ends))} })
			_, err := acquire(c.Mutex("a", redlock.WithFair(true)), t.Context())
			if late := time.Since(ends); err != nil || late > stall/10 {
				t.Errorf("%v after the stall: %v", late, err)
			}
		})
	}
}

// A retry that took the distance for a stall would overtake the rivals' rollbacks.
func TestLatency_SplitVoteOfDistantMastersDelaysRetry(t *testing.T) {
	const roundTrip = 600 * ms
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.SlowClient()
		c.Inject(locktest.Latency(roundTrip))
		locktest.SetLock(t, cl.Nodes[0], "a", "000", 3*roundTrip)
		locktest.SetLock(t, cl.Nodes[1], "a", "001", 3*roundTrip)
		locktest.WantTry(t, c.Mutex("a"), nil)
		if sent := c.Sent(node.Acquire); sent[1].At.Sub(sent[0].At) < 3*roundTrip {
			t.Errorf("the second attempt follows after %v", sent[1].At.Sub(sent[0].At))
		}
	})
}
