package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/redlock"
)

func TestSemaphore_FIFO(t *testing.T) {
	t.Parallel()
	for _, n := range locktest.Cases(3, 5) {
		for _, permits := range locktest.Size([]int{1, 5, 64}, []int{5, 20}) {
			t.Run(fmt.Sprint(n, " nodes ", permits, " permits"), func(t *testing.T) {
				t.Parallel()
				locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
					chk := locktest.NewChecker(t, 0)
					var clients []*locktest.Client
					for i := range 12 {
						clients = append(clients, cl.ClientWithClock(locktest.SkewedClock(time.Duration(i-6)*time.Hour)))
					}
					hold, waiters := time.Duration(permits)*10*ms, locktest.Size(150, 30)+permits
					start := time.Now()
					var wg sync.WaitGroup
					for i := range waiters {
						wg.Go(func() { chk.Use(t.Context(), clients[i%12].Semaphore("a", permits), i, permits, hold) })
						time.Sleep(ms)
					}
					wg.Wait()
					chk.WantOrder(waiters)
					if d := time.Since(start); d > time.Duration(waiters)*15*ms {
						t.Errorf("took %v", d)
					}
					if g := chk.MaxGap(hold); g > 300*ms {
						t.Errorf("a permit was free for %v with waiters", g)
					}
					cl.WantNoLeaks(11 * time.Second)
				})
			})
		}
	}
}

func TestSemaphore_FIFOAfterDataLoss(t *testing.T) {
	for name, fault := range map[string]func(cl *locktest.Cluster, i int){
		"wiped":     func(cl *locktest.Cluster, i int) { cl.Nodes[i%3].Wipe() },
		"restarted": func(cl *locktest.Cluster, i int) { cl.Nodes[i%3].Stop(); time.Sleep(20 * ms); cl.Nodes[i%3].Start() },
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				cl.Options = locktest.Unguarded
				l := locktest.Acquire(t, cl.Client().Semaphore("a", 1, redlock.WithTTL(time.Hour)))
				chk := locktest.NewChecker(t, 0)
				var wg sync.WaitGroup
				for i := range 30 {
					c := cl.Client()
					wg.Go(func() { chk.Use(t.Context(), c.Semaphore("a", 1), i, 1, 5*ms) })
					time.Sleep(10 * ms)
				}
				for i := range 3 { // each node once, more than a heartbeat and an extension apart
					fault(cl, i)
					time.Sleep(1500 * ms)
					if err := l.Extend(t.Context(), time.Hour); err != nil {
						t.Fatal(err)
					}
				}
				start := time.Now()
				locktest.Release(t, l)
				wg.Wait()
				chk.WantOrder(30)
				if d := time.Since(start); d > time.Second {
					t.Errorf("30 handoffs took %v", d)
				}
				cl.WantNoLeaks(11 * time.Second)
			})
		})
	}
}

// Simultaneous acquires leave permits on bare majorities. Unless they are repaired, the masters count too many free
// slots and admit the second waiter.
func TestSemaphore_FIFOAfterSimultaneousAcquires(t *testing.T) {
	t.Parallel()
	const permits = 20
	for seed := range locktest.Size(10, 4) {
		locktest.Run(t, 3+seed%2*2, func(t *testing.T, cl *locktest.Cluster) {
			rnd := rand.New(rand.NewPCG(uint64(seed), 0))
			leases := make([]*redlock.Lease, permits)
			var holders sync.WaitGroup
			for i := range leases {
				c := cl.Client(locktest.Seeded(100*seed + i))
				for _, link := range c.Links {
					link.Inject(locktest.Latency(ms/2 + time.Duration(rnd.Int64N(int64(2*ms)))))
				}
				sem := c.Semaphore("a", permits, redlock.WithTTL(time.Minute))
				holders.Go(func() { leases[i] = locktest.Acquire(t, sem) })
			}
			holders.Wait()
			granted := make(chan int, 2)
			for waiter := range 2 {
				c := cl.Client(locktest.Seeded(100*seed + permits + waiter))
				c.Inject(locktest.Latency(ms))
				go func() {
					if _, err := c.Semaphore("a", permits).Acquire(t.Context()); err == nil {
						granted <- waiter
					}
				}()
				time.Sleep(time.Second)
			}
			for want := range 2 {
				locktest.Release(t, leases[want])
				if got := <-granted; got != want {
					t.Errorf("seed %d: waiter %d got the permit of waiter %d", seed, got, want)
				}
			}
			time.Sleep(time.Second) // for the calls in flight
		})
	}
}

func TestSemaphore_ReleaseStopsRepair(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		c.Links[0].Inject(locktest.Reply(node.Vote{Verdict: node.Refused, Reason: node.Held, Holder: "competitor"}))
		l := locktest.Acquire(t, c.Semaphore("a", 2))
		locktest.Release(t, l)
		time.Sleep(2 * locktest.NodeTimeout)
		if n := len(c.Links[0].Sent(node.Repair)); n != 1 {
			t.Errorf("%d repairs, want only the one before the release", n)
		}
	})
}

// A competitor refuses the first repair, and the second cannot be sent.
func TestSemaphore_FailedRepairExtendsEarly(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		c.Links[0].Inject(locktest.Reply(node.Vote{Verdict: node.Refused, Reason: node.Held, Holder: "competitor"}))
		locktest.Acquire(t, c.Semaphore("a", 2, redlock.WithTTL(time.Minute), redlock.WithAutoExtend(true)))
		c.Links[0].Inject(locktest.Disconnect)
		time.Sleep(locktest.NodeTimeout)
		c.Inject(nil)
		time.Sleep(5 * time.Second) // the regular extension takes at least twice as long
		if len(c.Sent(node.Extend)) == 0 {
			t.Error("no early extension")
		}
	})
}

func TestSemaphore_GrantsExactlyLimit(t *testing.T) {
	for _, test := range []struct{ n, down, permits int }{{3, 0, 64}, {3, 1, 64}, {5, 2, 64}, {5, 0, 1}, {3, 1, 2}} {
		t.Run(fmt.Sprint(test), func(t *testing.T) {
			seed := randtest.Seed(t)
			locktest.Run(t, test.n, func(t *testing.T, cl *locktest.Cluster) {
				rnd := rand.New(rand.NewPCG(seed, 1))
				for _, n := range cl.Nodes {
					n.Delay(time.Duration(1+rnd.IntN(10)) * ms)
				}
				for i := range test.down {
					cl.Nodes[i].Stop()
				}
				chk := locktest.NewChecker(t, seed)
				var leases []*redlock.Lease
				var mu sync.Mutex
				var wg sync.WaitGroup
				start := time.Now()
				for i := range test.permits {
					c := cl.Client()
					wg.Go(func() {
						floor := chk.TokenFloor()
						l := locktest.Acquire(t, c.Semaphore("a", test.permits))
						chk.Granted(locktest.Grant{Lease: l, ID: i, Permits: test.permits}, floor)
						mu.Lock()
						defer mu.Unlock()
						leases = append(leases, l)
					})
				}
				wg.Wait()
				if d := time.Since(start); d > 2*time.Second {
					t.Errorf("seed %d: %d newcomers for as many permits took %v", seed, test.permits, d)
				}
				s := cl.Client().Semaphore("a", test.permits)
				_, err := s.TryAcquire(t.Context())
				locktest.WantErr(t, err, redlock.ErrNotAcquired, locktest.Not(redlock.ErrNoQuorum))
				locktest.Release(t, leases[0])
				_ = leases[0].Release(t.Context()) // a second release frees no extra permit
				time.Sleep(200 * ms)
				l, err := s.TryAcquire(t.Context())
				locktest.WantErr(t, err, nil)
				_, err = s.TryAcquire(t.Context())
				locktest.WantErr(t, err, redlock.ErrNotAcquired)
				locktest.Release(t, l)
				for _, l := range leases[1:] {
					locktest.Release(t, l)
				}
				cl.WantNoLeaks(11 * time.Second)
			})
		})
	}
}

func TestSemaphore_MixedLimitsLoseNoWakeup(t *testing.T) {
	for _, ks := range [][]int{{1, 1, 2}, {1, 2, 1, 2}, {1, 2}, {2, 9, 9, 2, 9}} {
		t.Run(fmt.Sprint(ks), func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				for range 10 {
					chk := locktest.NewChecker(t, 0)
					held := cl.Client().Semaphore("a", 2, redlock.WithTTL(time.Hour))
					x, y := locktest.Acquire(t, held), locktest.Acquire(t, held)
					var wg sync.WaitGroup
					for i, permits := range ks {
						c := cl.Client()
						wg.Go(func() { chk.Use(t.Context(), c.Semaphore("a", permits), i, permits, 20*ms) })
						time.Sleep(10 * ms)
					}
					locktest.Release(t, x)
					locktest.Release(t, y)
					wg.Wait()
					if chk.MaxIdle > 300*ms {
						t.Errorf("semaphore idle for %v with waiters", chk.MaxIdle)
					}
				}
			})
		})
	}
}

func TestSemaphore_CallerUsesOwnLimit(t *testing.T) {
	t.Parallel()
	seed := randtest.Seed(t)
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		chk := locktest.NewChecker(t, seed)
		var wg sync.WaitGroup
		for i := range 60 {
			permits, c, rnd := []int{2, 5, 9}[i%3], cl.Client(), rand.New(rand.NewPCG(seed, uint64(i)))
			wg.Go(func() {
				for range locktest.Size(10, 2) {
					chk.Use(t.Context(), c.Semaphore("a", permits), i, permits, time.Duration(rnd.IntN(30))*ms)
				}
			})
		}
		start := time.Now()
		wg.Wait()
		if d := time.Since(start); d > 12*time.Second {
			t.Errorf("seed %d: took %v, idle for up to %v", seed, d, chk.MaxIdle)
		}
		cl.WantNoLeaks(11 * time.Second)
	})
}

// When the nodes' free slots differ, an attempt requests them in turn. A delayed request for an earlier slot must not
// move a lease that has since been extended, or its slot would admit an extra holder.
func TestSemaphore_LateAcquireDoesNotMovePermit(t *testing.T) {
	const lease = time.Second
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		keys := []node.Keys{locktest.Keys(t, "s").For(node.Semaphore)}
		for i, slot := range []int{0, 1} { // short-lived leftovers
			nodetest.Ask(cl.Nodes[i], &node.Op{
				Kind:       node.Acquire,
				Primitive:  node.Semaphore,
				Keys:       keys,
				Permits:    2,
				Slot:       slot,
				Exact:      true,
				Holder:     "other",
				TTL:        50 * ms,
				CounterTTL: time.Hour,
			})
		}
		c := cl.Client(redlock.WithTTL(lease))
		asked := 0
		c.Links[2].Inject(locktest.Only(node.Acquire, func(*node.Op) locktest.Fault {
			asked++
			if asked <= 2 {
				return locktest.Fault{Late: 1500 * ms}
			}
			return locktest.Fault{}
		}))
		first := locktest.Acquire(t, c.Semaphore("s", 2))
		c.Links[0].Inject(locktest.Disconnect)
		for range 2 {
			time.Sleep(lease / 2)
			if err := first.Extend(t.Context(), lease); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(450 * ms) // the delayed request has arrived
		others := 0
		for range 2 {
			if _, err := cl.Client(redlock.WithTTL(lease)).Semaphore("s", 2).TryAcquire(t.Context()); err == nil {
				others++
			}
		}
		if first.Validity() == 0 || others != 1 {
			t.Errorf("the first of 2 permits is held for %v, and %d others are taken", first.Validity(), others)
		}
	})
}

// Each master has a different free slot until the grants of other attempts expire, so none stores a ticket.
func TestSemaphore_PositionAfterSlotConflict(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		keys := []node.Keys{locktest.Keys(t, "s").For(node.Semaphore)}
		for i, n := range cl.Nodes {
			for j, holder := range []string{"x", "y"} {
				n.Run(&node.Op{
					Kind: node.Acquire, Primitive: node.Semaphore, Keys: keys, Permits: 3, Slot: (i + j) % 3,
					Holder: holder, TTL: 25 * ms,
				})
			}
		}
		c := cl.Client()
		c.Inject(locktest.Latency(5 * ms))
		if got := locktest.Acquire(t, c.Semaphore("s", 3)).Position(); got != 1 {
			t.Errorf("position %d, want 1", got)
		}
	})
}

func TestSemaphore_PermitsAreDistinct(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		s := cl.Client().Semaphore("databases", 4)
		seen := map[int]bool{}
		for range 4 {
			seen[locktest.Acquire(t, s).Permit()] = true
		}
		if len(seen) != 4 || !seen[0] || !seen[3] {
			t.Errorf("permits %v", seen)
		}
		if p := locktest.Acquire(t, cl.Client().Mutex("a")).Permit(); p != -1 {
			t.Errorf("a mutex has permit %d", p)
		}
	})
}

func TestSemaphore_LoweredLimitCountsAllHolders(t *testing.T) {
	for _, n := range []int{1, 3, 5} {
		locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
			old, bySlot := cl.Client().Semaphore("a", 8), make([]*redlock.Lease, 8)
			for range bySlot {
				l := locktest.Acquire(t, old)
				bySlot[l.Permit()] = l
			}
			lowered, done := cl.Client().Semaphore("a", 2), make(chan error, 1)
			go func() { done <- redlock.Do(t.Context(), lowered, locktest.Noop) }()
			for i, l := range bySlot[:7] {
				time.Sleep(time.Second)
				if len(done) > 0 {
					t.Fatalf("a caller with a limit of 2 has started beside %d others", 8-i)
				}
				locktest.Release(t, l)
			}
			locktest.WantElapsed(t, 0, func() { locktest.WantErr(t, <-done, nil) })
		})
	}
}

func TestSemaphore_SmallLimitDoesNotStarve(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		ctx, cancel := context.WithCancel(t.Context())
		many := locktest.NewChecker(t, 0)
		var wg sync.WaitGroup
		for i := range 20 {
			c := cl.Client()
			wg.Go(func() {
				for ctx.Err() == nil {
					many.Use(ctx, c.Semaphore("a", 9), i, 9, 20*ms)
				}
			})
			time.Sleep(3 * ms)
		}
		few := cl.Client().Semaphore("a", 1)
		for range locktest.Size(10, 2) {
			start := time.Now()
			l := locktest.Acquire(t, few)
			if d := time.Since(start); d > 2*time.Second {
				t.Errorf("acquired after %v among holds of 20 ms", d)
			}
			locktest.Release(t, l)
			time.Sleep(50 * ms)
		}
		cancel()
		wg.Wait()
		if g := many.MaxGap(20 * ms); g > 300*ms {
			t.Errorf("no permit was granted for %v", g)
		}
	})
}

// Counting per node would admit three holders, on AB, BC and AC.
func TestSemaphore_LimitHoldsAcrossQuorums(t *testing.T) {
	for seed := range 10 {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			for i, want := range []error{nil, nil, redlock.ErrNotAcquired} {
				c := cl.Client(locktest.Seeded(3*seed + i))
				c.Links[i].Inject(locktest.Disconnect)
				_, err := c.Semaphore("a", 2, redlock.WithWait(time.Second)).Acquire(t.Context())
				locktest.WantErr(t, err, want)
			}
		})
	}
}

// The first attempt's slot has expired and been taken by the time it raises its token. The other slots are free.
func TestSemaphore_LostSlotIsNoEvidence(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.ClientWithClock(locktest.SkewedClock(time.Hour)) // so that the masters draw different numbers
		for i, link := range c.Links {
			raised := false
			link.Inject(func(op *node.Op) locktest.Fault {
				f := locktest.Fault{Delay: time.Duration(i) * ms}
				if op.Kind == node.Raise && !raised {
					raised, f.Vote = true, &node.Vote{Verdict: node.Refused, Reason: node.Held, Holder: "rival"}
				}
				return f
			})
		}
		locktest.WantTry(t, c.Semaphore("a", 10), nil)
	})
}

// A master stores the permit but replies with an error. The release then drops the repair, which is still queued.
func TestSemaphore_ReleaseReachesMasterThatFailedAfterGrant(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		c.Links[2].Inject(func(op *node.Op) (f locktest.Fault) {
			if op.Kind == node.Repair {
				f.Queue = ms
			}
			if op.Kind == node.Acquire {
				cl.Nodes[2].Run(op)
				f.Vote = new(node.Failed(errors.New("failed after the write"), false))
			}
			return f
		})
		locktest.Release(t, locktest.Acquire(t, c.Semaphore("a", 1)))
		cl.WantNoLeaks(time.Second)
	})
}

// The first master has missed the permit in slot 0, and so offers it before the free slot 1. The third is down.
func TestSemaphore_FindsPermitBehindVacantSlot(t *testing.T) {
	const permits = 40
	for seed := range 3 {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			c, bySlot := cl.Client(locktest.Seeded(seed)), make([]*redlock.Lease, permits)
			sem := c.Semaphore("a", permits)
			for range permits {
				l := locktest.Acquire(t, sem)
				bySlot[l.Permit()] = l
			}
			locktest.Release(t, bySlot[0])
			c.Links[0].Inject(locktest.Disconnect)
			locktest.Acquire(t, sem)
			time.Sleep(time.Second)
			c.Links[0].Inject(nil)
			cl.Nodes[2].Stop()
			locktest.Release(t, bySlot[1])

			caller := cl.Client(locktest.Seeded(seed))
			caller.Inject(locktest.Latency(20 * ms))
			locktest.WantTry(t, caller.Semaphore("a", permits), nil)
			time.Sleep(time.Second)
			locktest.Acquire(t, caller.Semaphore("a", permits, redlock.WithWait(time.Second)))
		})
	}
}
