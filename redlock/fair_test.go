package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/redlock"
)

// Groups and mutexes that share a name are served in arrival order, regardless of clock skew.
func TestFair_GroupsAndMutexesAreFIFO(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(cl *locktest.Cluster){
		"healthy": func(*locktest.Cluster) {},
		"stopped": func(cl *locktest.Cluster) { cl.Nodes[1].Stop() },
		"slow":    func(cl *locktest.Cluster) { cl.Nodes[0].Delay(40 * ms) },
		"wiped":   func(cl *locktest.Cluster) { time.AfterFunc(time.Second, cl.Nodes[2].Wipe) },
	} {
		t.Run(name, func(t *testing.T) {
			seed := randtest.Seed(t)
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				rnd := rand.New(rand.NewPCG(seed, 1))
				x := newGroupChecker(t, seed, "a", "b", "c", "d")
				l := locktest.Acquire(t, cl.Client(redlock.WithTTL(time.Hour)).Group([]string{"a", "b", "c", "d"}))
				fault(cl)
				var wg sync.WaitGroup
				for i := range locktest.Size(50, 15) {
					lk := randomLocker(cl.ClientWithClock(locktest.SkewedClock(time.Duration(rnd.IntN(7)-3)*time.Hour)).Client, rnd, redlock.WithFair(true))
					wg.Go(func() { x.use(t.Context(), lk, i, 20*ms) })
					time.Sleep(50 * ms)
				}
				time.Sleep(1500 * ms)
				if err := l.Extend(t.Context(), time.Hour); err != nil {
					t.Fatal(err)
				}
				start := time.Now()
				locktest.Release(t, l)
				wg.Wait()
				for _, chk := range x {
					chk.WantOrder(len(chk.Grants))
				}
				if d := time.Since(start); d > 8*time.Second {
					t.Errorf("seed %d: the holds of 20 ms took %v", seed, d)
				}
				for _, n := range cl.Nodes {
					n.Start()
				}
				cl.WantNoLeaks(11 * time.Second)
			})
		})
	}
}

// Each member of the group has its own steady stream of fair mutex callers.
func TestFair_GroupDoesNotStarve(t *testing.T) {
	for _, fair := range []bool{true, false} {
		t.Run(fmt.Sprint(fair), func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				x := newGroupChecker(t, 0, "a", "b")
				ctx, cancel := context.WithCancel(t.Context())
				var wg sync.WaitGroup
				for i := range 20 {
					m := cl.Client().Mutex([]string{"a", "b"}[i%2], redlock.WithFair(true))
					wg.Go(func() {
						for x.use(ctx, m, i, 10*ms) {
						}
					})
				}
				g := cl.Client().Group([]string{"b", "a"}, redlock.WithFair(fair))
				for range locktest.Size(10, 2) {
					time.Sleep(33 * ms)
					start := time.Now()
					if !x.use(t.Context(), g, 99, 5*ms) {
						t.Fatal("the group was not acquired")
					}
					if d := time.Since(start); fair && d > 500*ms || d > 5*time.Second {
						t.Errorf("the group had to wait %v behind ten holds of 10 ms on each of its names", d)
					}
				}
				cancel()
				wg.Wait()
				cl.WantNoLeaks(11 * time.Second)
			})
		})
	}
}

// The tickets of all crashed waiters expire within one heartbeat TTL. The survivors notice at their next heartbeat and
// keep their order.
func TestFair_SkipsDeadWaiters(t *testing.T) {
	t.Parallel()
	for _, kind := range locktest.FairKinds {
		t.Run(kind, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				l := locktest.Acquire(t, locktest.ExclusiveKinds[kind](cl.Client().Client, redlock.WithTTL(time.Hour)))
				chk := locktest.NewChecker(t, 0)
				var wg, dead sync.WaitGroup
				ctx, cancel := context.WithCancel(t.Context())
				var crashed []*locktest.Client
				for i := range 60 {
					c := cl.Client()
					lk := locktest.ExclusiveKinds[kind](c.Client)
					if i%3 == 2 {
						wg.Go(func() { chk.Use(t.Context(), lk, i, 0, 5*ms) })
					} else {
						crashed = append(crashed, c)
						dead.Go(func() {
							if l, err := lk.Acquire(ctx); err == nil {
								t.Error("a crashed client acquired the lock: ", l.Holder())
							}
						})
					}
					time.Sleep(2 * ms)
				}
				for _, c := range crashed {
					c.Inject(locktest.Disconnect)
				}
				start := time.Now()
				locktest.Release(t, l)
				wg.Wait()
				chk.WantOrder(20)
				if d := time.Since(start); d > 3200*ms { // one heartbeat TTL plus 5 ms per survivor
					t.Errorf("20 live waiters among 40 crashed ones took %v", d)
				}
				cancel()
				dead.Wait()
				cl.WantNoLeaks(4 * time.Second)
			})
		})
	}
}

func TestFair_PositionsStartAtOne(t *testing.T) {
	for _, kind := range []string{"fair", "fair group", "one permit", "writer"} {
		for _, down := range []int{0, 1} {
			t.Run(fmt.Sprint(kind, down), func(t *testing.T) {
				locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
					for i := range down {
						cl.Nodes[i].Stop()
					}
					l := locktest.Acquire(t, locktest.ExclusiveKinds[kind](cl.Client().Client))
					if p := l.Position(); p != 0 {
						t.Errorf("position %d for a caller that did not wait", p)
					}
					var wg sync.WaitGroup
					for i := range 12 {
						lk := locktest.ExclusiveKinds[kind](cl.Client().Client)
						wg.Go(func() {
							l := locktest.Acquire(t, lk)
							if p := l.Position(); p != i+1 {
								t.Errorf("position %d, want %d", p, i+1)
							}
							locktest.Release(t, l)
						})
						time.Sleep(10 * ms)
					}
					locktest.Release(t, l)
					wg.Wait()
				})
			})
		}
	}
}

// The head of the queue acquires as soon as the minimum hold ends, but no earlier.
func TestFair_MinHoldKeepsOrder(t *testing.T) {
	for _, kind := range locktest.Size([]string{"fair", "mutex", "group", "fair group"}, []string{"fair", "group"}) {
		t.Run(kind, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				chk := locktest.NewChecker(t, 0)
				var wg sync.WaitGroup
				for i := range 20 {
					lk := locktest.ExclusiveKinds[kind](cl.Client().Client, redlock.WithMinHold(500*ms))
					wg.Go(func() { chk.Use(t.Context(), lk, i, 0, 5*ms) })
					time.Sleep(5 * ms)
				}
				wg.Wait()
				for i := 1; i < len(chk.Grants); i++ {
					if d := chk.Grants[i].At.Sub(chk.Grants[i-1].At); d < 500*ms-ms || d > 800*ms {
						t.Errorf("%d acquired %v after %d, whose minimum hold is 500 ms", chk.Grants[i].ID, d,
							chk.Grants[i-1].ID)
					}
				}
				if kind != "mutex" && kind != "group" {
					chk.WantOrder(20)
				}
				cl.WantNoLeaks(11 * time.Second)
			})
		})
	}
}

// Unfair callers may barge, but must neither reorder nor starve the fair ones.
func TestFair_KeepsOrderAmongUnfairCallers(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		chk := locktest.NewChecker(t, 0)
		ctx, cancel := context.WithCancel(t.Context())
		var wg, fair sync.WaitGroup
		for i := range 10 {
			c := cl.Client()
			wg.Go(func() {
				for ctx.Err() == nil {
					if i%2 == 0 {
						chk.Use(ctx, c.Mutex("a"), 1000, 0, 3*ms)
						continue
					}
					if l, err := c.Mutex("a").TryAcquire(ctx); err == nil {
						chk.Granted(locktest.Grant{Lease: l, ID: 1000}, 0)
						time.Sleep(3 * ms)
						chk.Ended(l)
						locktest.Release(t, l)
					}
					time.Sleep(500 * time.Microsecond)
				}
			})
		}
		start := time.Now()
		for i := range locktest.Size(50, 5) {
			c := cl.Client()
			fair.Go(func() { chk.Use(t.Context(), c.Mutex("a", redlock.WithFair(true)), i, 0, 3*ms) })
			time.Sleep(10 * ms)
		}
		fair.Wait()
		if d := time.Since(start); d > 10*time.Second {
			t.Errorf("the fair callers were done after %v", d)
		}
		cancel()
		wg.Wait()
		last := -1
		for _, c := range chk.Grants {
			if c.ID < 1000 && c.ID < last {
				t.Errorf("%d after %d", c.ID, last)
			}
			if c.ID < 1000 {
				last = c.ID
			}
		}
		cl.WantNoLeaks(11 * time.Second)
	})
}

// A grant removes the ticket, and a rollback restores it with its old number. A waiter that joins in between must get a
// higher number, even if another master's clock is ahead.
func TestFair_UndecidedAttemptKeepsPosition(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.Nodes[1].ClockStep(10 * time.Second)
		far := func(d time.Duration) locktest.Injector {
			return func(*node.Op) locktest.Fault { return locktest.Fault{Delay: d} }
		}
		holder, first, second := cl.Client(redlock.WithFair(true)), cl.Client(redlock.WithFair(true)), cl.Client(redlock.WithFair(true))
		held := locktest.Acquire(t, holder.Mutex("a"))
		order := make(chan string, 2)
		wait := func(name string, c *locktest.Client) {
			l, err := c.Mutex("a").Acquire(t.Context())
			if err != nil {
				t.Error(err)
				return
			}
			order <- name
			_ = l.Release(context.Background())
		}
		first.Links[2].Inject(locktest.Disconnect)
		go wait("first", first)
		time.Sleep(2500 * ms) // its position is settled
		first.Links[1].Inject(far(30 * ms))
		second.Links[1].Inject(far(30 * ms))
		holder.Links[1].Inject(far(90 * ms))
		holder.Links[2].Inject(far(90 * ms))
		go func() { _ = held.Release(context.Background()) }()
		time.Sleep(15 * ms) // one master has granted; the other replies are in flight
		go wait("second", second)
		if got := <-order; got != "first" {
			t.Errorf("the %s acquired, although the first waited 2.5 s longer", got)
		}
		<-order
	})
}

// The first ticket is on masters 0 and 1, with a number from a clock that is ahead. Only master 2 proposes a number to
// the second waiter, because master 0 grants its attempt and misses its next message.
func TestFair_NumberNeedsMajorityOfProposals(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.Nodes[1].ClockStep(500 * ms)
		holder, first, second := cl.Client(), cl.Client(), cl.Client()
		holder.Links[0].Inject(locktest.Disconnect)
		s := holder.Semaphore("a", 2, redlock.WithTTL(time.Minute))
		released, kept := locktest.Acquire(t, s), locktest.Acquire(t, s)
		checker := locktest.NewChecker(t, 0)
		var waiters sync.WaitGroup
		first.Links[2].Inject(locktest.Disconnect)
		waiters.Go(func() { checker.Use(t.Context(), first.Semaphore("a", 2), 0, 0, ms) })
		time.Sleep(300 * ms)

		var missed atomic.Bool
		second.Links[0].Inject(locktest.Only(node.Enqueue, func(op *node.Op) locktest.Fault {
			if missed.Swap(true) {
				return locktest.Fault{}
			}
			return locktest.Disconnect(op)
		}))
		second.Links[1].Inject(locktest.Disconnect)
		waiters.Go(func() { checker.Use(t.Context(), second.Semaphore("a", 2), 1, 0, ms) })
		time.Sleep(50 * ms)

		for _, c := range []*locktest.Client{holder, first, second} {
			c.Inject(nil)
		}
		time.Sleep(time.Second)
		locktest.WantErr(t, kept.Extend(t.Context(), time.Minute), nil) // repairs master 0
		time.Sleep(5 * time.Second)
		locktest.Release(t, released)
		waiters.Wait()
		checker.WantOrder(2)
	})
}

// Each client has random loss and delay on its link to a different node.
func TestFair_OrderSurvivesLossAndJitter(t *testing.T) {
	waiters := locktest.Size(150, 30)
	for _, kind := range locktest.FairKinds {
		t.Run(kind, func(t *testing.T) {
			seed := randtest.Seed(t)
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				var mu sync.Mutex
				rnd := rand.New(rand.NewPCG(seed, 1))
				randN := func(n int) int { mu.Lock(); defer mu.Unlock(); return rnd.IntN(n) }
				chk := locktest.NewChecker(t, seed)
				var wg sync.WaitGroup
				for i := range waiters {
					c := cl.Client()
					for j, link := range c.Links {
						link.Inject(func(*node.Op) locktest.Fault {
							roll := randN(16)
							switch {
							case j == i%3 && roll < 4:
								return locktest.Fault{DropReply: true}
							case j == i%3 && roll < 7:
								return locktest.Disconnect(nil)
							}
							return locktest.Fault{Delay: time.Duration(1+randN(20)) * ms}
						})
					}
					lk := locktest.ExclusiveKinds[kind](c.Client)
					wg.Go(func() { chk.Use(t.Context(), lk, i, 0, 100*ms) })
					time.Sleep(300 * ms)
					if i%30 < 10 {
						continue
					}
					time.Sleep(50 * ms)
				}
				wg.Wait()
				chk.WantOrder(waiters)
				cl.WantNoLeaks(11 * time.Second)
			})
		})
	}
}

func TestFair_TryDoesNotBypassWaiters(t *testing.T) {
	t.Parallel()
	check := func(name string, newLock locktest.Factory, permits int) {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				for range max(1, permits) {
					l := locktest.Acquire(t, newLock(cl.Client().Client))
					time.AfterFunc(50*ms, func() { _ = l.Release(t.Context()) })
				}
				total, chk := locktest.Size(40, 8), locktest.NewChecker(t, 0)
				var waiters sync.WaitGroup
				for i := range total {
					lk := newLock(cl.Client().Client)
					waiters.Go(func() { chk.Use(t.Context(), lk, i, permits, 5*ms) })
					time.Sleep(ms)
				}
				for lk := newLock(cl.Client().Client); chk.Count() < total; time.Sleep(ms / 2) {
					if l, err := lk.TryAcquire(t.Context()); err == nil {
						synctest.Wait() // for the last waiter to record its grant
						if chk.Count() < total {
							t.Errorf("TryAcquire bypassed %d waiters", total-chk.Count())
						}
						locktest.Release(t, l)
					}
				}
				waiters.Wait()
				chk.WantOrder(total)
				cl.WantNoLeaks(11 * time.Second)
			})
		})
	}
	for _, kind := range locktest.FairKinds {
		check(kind, locktest.ExclusiveKinds[kind], 0)
	}
	check("three permits", withPermits(3), 3)
}

// randomLocker returns a mutex or a group of up to three random names.
func randomLocker(c *redlock.Client, rnd *rand.Rand, o ...redlock.Option) redlock.Locker {
	names := []string{"a", "b", "c", "d"}
	rnd.Shuffle(4, func(i, j int) { names[i], names[j] = names[j], names[i] })
	if n := rnd.IntN(4); n > 0 {
		return c.Group(names[:n], o...)
	}
	return c.Mutex(names[0], o...)
}

// The other calls keep the client at its in-flight limit for longer than a ticket lasts.
func TestFair_NewCallersDoNotDelayWaiter(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		fair := redlock.WithFair(true)
		held := locktest.Acquire(t, cl.Client().Mutex("a", fair))
		busy := cl.Client(redlock.WithNodeTimeout(time.Second))
		busy.Inject(locktest.Latency(400 * ms))
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var callers sync.WaitGroup
		for i, c := range []*locktest.Client{busy, cl.Client()} {
			callers.Go(func() {
				defer cancel()
				if _, err := c.Mutex("a", fair).Acquire(ctx); (err == nil) != (c == busy) {
					t.Errorf("only the first waiter should get the lock, but waiter %d returned %v", i+1, err)
				}
			})
			time.Sleep(time.Second)
		}
		for i := range 6000 {
			callers.Go(func() { _, _ = busy.Mutex(fmt.Sprint("other", i)).TryAcquire(ctx) })
		}
		time.Sleep(500 * ms)
		locktest.Release(t, held)
		callers.Wait()
	})
}

// Every attempt of the first waiters is granted, but too late for its TTL.
func TestFair_SlowWaitersAreSkipped(t *testing.T) {
	for _, kind := range locktest.FairKinds {
		for _, waiters := range []int{1, 5} {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				slow := cl.ClientWithClock(locktest.SkewedClock(time.Hour), // so that each attempt needs a raise
					redlock.WithNodeTimeout(170*ms), redlock.WithTTL(300*ms))
				for i, link := range slow.Links {
					link.Inject(locktest.Latency(148*ms + time.Duration(i)*ms/2))
				}
				wantAcquiresBehind(t, cl, locktest.ExclusiveKinds[kind], []*locktest.Client{slow}, waiters, 15*time.Second, func() {})
			})
		}
	}
}
