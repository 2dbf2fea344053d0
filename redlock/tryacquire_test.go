package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// Each caller is nearest to a different healthy master, so their first attempts split the vote.
func TestTry_SplitVoteHasWinner(t *testing.T) {
	for name, newLock := range locktest.ExclusiveKinds {
		for _, tt := range []struct {
			masters, hung, callers int
			roundTrip              time.Duration
		}{
			{2, 0, 2, 2 * ms}, {3, 0, 3, 2 * ms}, {3, 0, 10, 2 * ms}, {3, 1, 2, 2 * ms}, {4, 1, 3, 2 * ms}, {5, 2, 3, 2 * ms},
			{3, 1, 2, 80 * ms}, {3, 1, locktest.Size(50, 15), 20 * ms},
		} {
			t.Run(fmt.Sprint(name, tt), func(t *testing.T) {
				locktest.Run(t, tt.masters, func(t *testing.T, cl *locktest.Cluster) {
					healthy := tt.masters - tt.hung
					for _, n := range cl.Nodes[healthy:] {
						n.Freeze()
					}
					var winners atomic.Int32
					var tries sync.WaitGroup
					began := time.Now()
					for i := range tt.callers {
						c := cl.Client()
						c.Inject(locktest.Latency(tt.roundTrip))
						c.Links[i%healthy].Inject(locktest.Latency(tt.roundTrip / 2))
						tries.Go(func() {
							switch _, err := newLock(c.Client).TryAcquire(t.Context()); {
							case err == nil:
								winners.Add(1)
							case !errors.Is(err, redlock.ErrNotAcquired), errors.Is(err, redlock.ErrUndecided):
								t.Error(err)
							}
						})
					}
					tries.Wait()
					if winners.Load() != 1 || time.Since(began) > 20*locktest.NodeTimeout {
						t.Errorf("%d winners after %v", winners.Load(), time.Since(began))
					}
				})
			})
		}
	}
}

// Every master is full, but only with attempts that will fail.
func TestTry_SplitSemaphoreHasWinner(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		if tryTogether(cl, withPermits(2), 6, sites(3, ms)) == 0 {
			t.Error("no caller got a permit")
		}
	})
}

func withPermits(n int) locktest.Factory {
	return func(c *redlock.Client, o ...redlock.Option) redlock.Locker { return c.Semaphore("a", n, o...) }
}

// tryTogether makes each caller try once, all at the same time, and returns the number of winners. latency returns the
// delay between a caller and a master.
func tryTogether(
	cl *locktest.Cluster, newLock locktest.Factory, callers int, latency func(caller, master int) time.Duration,
) int {
	var winners atomic.Int32
	var tries sync.WaitGroup
	for i := range callers {
		c := cl.Client(locktest.Seeded(i))
		for m, link := range c.Links {
			link.Inject(locktest.Latency(latency(i, m)))
		}
		tries.Go(func() {
			if _, err := newLock(c.Client).TryAcquire(cl.T.Context()); err == nil {
				winners.Add(1)
			}
		})
	}
	tries.Wait()
	return int(winners.Load())
}

// sites spreads callers and masters over n sites. The latency within a site is local, and between sites twice that.
func sites(n int, local time.Duration) func(caller, master int) time.Duration {
	return func(caller, master int) time.Duration {
		if caller%n == master%n {
			return local
		}
		return 2 * local
	}
}

// Every master is full and names the same holder, but the last permits are only split among the callers.
func TestTry_LastPermitsHaveWinners(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ masters, free, callers int }{{3, 1, 3}, {4, 1, 4}, {5, 1, 30}, {3, 2, 30}} {
		for seed := range locktest.Size(uint64(10), 4) {
			locktest.Run(t, tt.masters, func(t *testing.T, cl *locktest.Cluster) {
				newLock := withPermits(1 + tt.free)
				locktest.Acquire(t, newLock(cl.Client(locktest.Seeded(0)).Client))
				time.Sleep(ms)
				rnd := rand.New(rand.NewPCG(seed, 0))
				winners := tryTogether(cl, newLock, tt.callers, func(int, int) time.Duration {
					return ms/2 + time.Duration(rnd.Int64N(int64(ms)))
				})
				if winners != tt.free {
					t.Errorf("%+v, seed %d: %d winners", tt, seed, winners)
				}
			})
		}
	}
}

// Holders with a larger limit leave one permit, but every slot of the smaller limit vacant. Each master grants that
// permit to another caller, and then refuses the vacant slots because of its count.
func TestTry_LastPermitOfLoweredLimitHasWinner(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		old, bySlot := cl.Client().Semaphore("a", 16), make([]*redlock.Lease, 16)
		for range bySlot {
			l := locktest.Acquire(t, old)
			bySlot[l.Permit()] = l
		}
		for _, l := range bySlot[:9] {
			locktest.Release(t, l)
		}
		time.Sleep(ms)
		if winners := tryTogether(cl, withPermits(8), 3, sites(3, ms)); winners != 1 {
			t.Errorf("%d winners", winners)
		}
	})
}

// Two callers get half of the votes each. The refusals name the other permit's holder, so they do not show which caller
// is older.
func TestTry_EvenSplitOfLastPermitHasWinner(t *testing.T) {
	for _, tt := range []struct{ masters, down int }{{4, 0}, {3, 1}, {5, 1}} {
		locktest.Run(t, tt.masters, func(t *testing.T, cl *locktest.Cluster) {
			locktest.Acquire(t, cl.Client(locktest.Seeded(0)).Semaphore("a", 2))
			time.Sleep(ms)
			for _, n := range cl.Nodes[tt.masters-tt.down:] {
				n.Stop()
			}
			if winners := tryTogether(cl, withPermits(2), 2, sites(2, 15*ms)); winners != 1 {
				t.Errorf("%+v: %d winners", tt, winners)
			}
		})
	}
}

// Two masters are full, each with another attempt that is rolled back later. The third master's grant arrives last.
func TestTry_LastPermitAwaitsLateGrant(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.Acquire(t, c.Semaphore("a", 2))
		time.Sleep(ms)
		for _, n := range cl.Majority() {
			attempt := c.Sent(node.Acquire)[0].Op
			attempt.Holder, attempt.Ticket = fmt.Sprint("attempt on ", n), nil
			n.Run(&attempt)
			attempt.Kind = node.Release
			time.AfterFunc(5*ms, func() { n.Run(&attempt) })
		}
		c.Inject(locktest.Latency(ms))
		c.Links[2].Inject(locktest.Latency(2 * ms))
		_, err := c.Semaphore("a", 2).TryAcquire(t.Context())
		locktest.WantErr(t, err, nil)
		time.Sleep(2 * ms) // for the calls in flight
	})
}

func TestTry_FullSemaphoreIgnoresSlowMaster(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		const slow = locktest.NodeTimeout / 2
		c := cl.Client()
		sem := c.Semaphore("a", 2)
		locktest.Acquire(t, sem)
		locktest.Acquire(t, sem)
		c.Inject(locktest.Latency(ms))
		c.Links[2].Inject(locktest.Latency(slow))
		took := locktest.Elapsed(func() {
			_, err := sem.TryAcquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrNotAcquired)
		})
		if took >= slow {
			t.Errorf("refused after %v", took)
		}
		c.Inject(nil)
		time.Sleep(slow) // for the call in flight
	})
}

// The caller's own permit is missing on one master, so a nested try requests that slot.
func TestTry_OwnVacantSlotIsNoDeadlock(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Acquire(t, cl.Client().Semaphore("a", 2))
		c := cl.Client()
		sem := c.Semaphore("a", 2)
		c.Links[0].Inject(locktest.Disconnect)
		err := redlock.Do(t.Context(), sem, func(ctx context.Context) error {
			c.Inject(nil)
			_, err := sem.TryAcquire(ctx)
			return err
		})
		if !errors.Is(err, redlock.ErrNotAcquired) || errors.Is(err, redlock.ErrWouldDeadlock) {
			t.Error(err)
		}
	})
}

// Three permits are on bare majorities, so each master can grant a different slot that is taken. A fourth is free.
func TestTry_VacantSlotsOfHeldPermits(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(locktest.Seeded(1))
		locktest.Release(t, locktest.Acquire(t, c.Semaphore("a", 4)))
		time.Sleep(ms)
		for slot := range 3 {
			permit := c.Sent(node.Acquire)[0].Op
			permit.Holder, permit.Slot, permit.Exact = fmt.Sprint("holder ", slot), slot, true
			permit.Ticket = nil
			cl.Nodes[(slot+1)%3].Run(&permit)
			cl.Nodes[(slot+2)%3].Run(&permit)
		}
		for range 10 { // the proposed slot is random
			l, err := c.Semaphore("a", 4).TryAcquire(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			locktest.Release(t, l)
		}
		locktest.WantTry(t, c.Semaphore("a", 3), redlock.ErrNotAcquired)
	})
}

// One master has the ticket of a waiter that has left, and the callers split the others.
func TestTry_StaleTicketIsNoEvidence(t *testing.T) {
	for _, n := range []int{3, 5} {
		locktest.RunEachKind(t, n, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
			l, waiter := locktest.Acquire(t, newLock(cl.Client().Client)), cl.Client()
			waiter.Links[0].Inject(locktest.Only(node.Dequeue, locktest.Disconnect))
			ctx, cancel := context.WithTimeout(t.Context(), 50*ms)
			defer cancel()
			_, err := newLock(waiter.Client).Acquire(ctx)
			locktest.WantErr(t, err, context.DeadlineExceeded)
			locktest.Release(t, l)
			time.Sleep(500 * ms)
			if winners := tryTogether(cl, newLock, 2, sites(2, ms)); winners != 1 {
				t.Errorf("%d winners", winners)
			}
		})
	}
}

// Two readers reach only one master, and two writers split the others.
func TestTry_ReadersOnMinorityAreNoEvidence(t *testing.T) {
	for _, n := range []int{3, 5} {
		locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
			c := cl.Client()
			for _, link := range c.Links[1:] {
				link.Inject(func(*node.Op) locktest.Fault { return locktest.Fault{Queue: time.Second} })
			}
			var readers sync.WaitGroup
			for range 2 {
				readers.Go(func() {
					_, err := c.RWMutex("a").Reader().TryAcquire(t.Context())
					locktest.WantErr(t, err, redlock.ErrNoQuorum)
				})
			}
			time.Sleep(ms)
			if winners := tryTogether(cl, locktest.ExclusiveKinds["writer"], 2, sites(2, ms)); winners != 1 {
				t.Errorf("%d masters: %d winners", n, winners)
			}
			readers.Wait()
			c.Inject(nil)
			time.Sleep(2 * time.Second) // for the calls in flight
		})
	}
}

// The tickets of crashed waiters reserve all permits but one. Each caller gets that one on a different master, and
// probably in a different slot.
func TestTry_PermitBehindTicketsHasWinner(t *testing.T) {
	for _, tt := range []struct{ masters, permits int }{{3, 2}, {3, 20}, {4, 20}, {5, 20}} {
		locktest.Run(t, tt.masters, func(t *testing.T, cl *locktest.Cluster) {
			newLock, holder, crashed := withPermits(tt.permits), cl.Client(), cl.Client()
			var leases []*redlock.Lease
			for range tt.permits {
				leases = append(leases, locktest.Acquire(t, newLock(holder.Client)))
			}
			for range tt.permits - 1 {
				go func() { _, _ = newLock(crashed.Client).Acquire(t.Context()) }()
			}
			time.Sleep(50 * ms)
			crashed.Inject(locktest.Disconnect)
			for _, l := range leases {
				locktest.Release(t, l)
			}
			time.Sleep(500 * ms)
			if winners := tryTogether(cl, newLock, tt.masters, sites(tt.masters, ms)); winners != 1 {
				t.Errorf("%+v: %d winners", tt, winners)
			}
		})
	}
}

func TestTry_WaitsOnceForHungMaster(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.SetLock(t, cl.Nodes[0], "a", "competitor", locktest.NodeTimeout+5*ms)
		cl.Nodes[2].Freeze()
		began := time.Now()
		if _, err := cl.Client().Mutex("a").TryAcquire(t.Context()); err != nil || time.Since(began) >= 2*locktest.NodeTimeout {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
	})
}

// serveOtherNames makes a minority of the masters act like clusters with a dead shard: they never answer for the lock
// "a", while c keeps getting answers for another name.
func serveOtherNames(t *testing.T, cl *locktest.Cluster, c *locktest.Client) {
	for _, link := range c.Links[:len(cl.Minority())] {
		link.Inject(func(op *node.Op) locktest.Fault {
			if len(op.Keys) > 0 && op.Keys[0].Lock == "lock:a" {
				return locktest.Fault{Late: time.Hour}
			}
			return locktest.Fault{}
		})
	}
	go func() {
		for t.Context().Err() == nil {
			_, _ = c.Mutex("other").Inspect(t.Context())
			time.Sleep(ms)
		}
	}()
	t.Cleanup(func() { time.Sleep(time.Second) })
}

// Two callers split the other masters. If every attempt waited for the dead shard, each caller would have its grant
// back before the other tries again.
func TestTry_SplitBesideDeadShardHasWinner(t *testing.T) {
	for _, n := range []int{3, 5} {
		locktest.RunMainKinds(t, n, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
			var winners atomic.Int32
			var tries sync.WaitGroup
			for i, timeout := range []time.Duration{locktest.NodeTimeout, locktest.NodeTimeout - 12*ms} {
				c := cl.Client(redlock.WithNodeTimeout(timeout), locktest.Seeded(i))
				c.Inject(locktest.Latency(2 * ms))
				c.Links[n-1-i].Inject(locktest.Latency(ms))
				serveOtherNames(t, cl, c)
				tries.Go(func() {
					if _, err := newLock(c.Client).TryAcquire(t.Context()); err == nil {
						winners.Add(1)
					}
				})
			}
			tries.Wait()
			if winners.Load() != 1 {
				t.Errorf("%d winners", winners.Load())
			}
		})
	}
}

// A master that has failed once is awaited again as soon as it answers, since only it can name the holder.
func TestTry_AwaitsRecoveredMaster(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, n := range cl.Nodes[1:] {
			locktest.SetLock(t, n, "a", "holder", time.Hour)
		}
		c := cl.Client()
		c.Links[2].Inject(func(*node.Op) locktest.Fault {
			c.Links[2].Inject(locktest.Latency(20 * ms))
			return locktest.Disconnect(nil)
		})
		locktest.WantTry(t, c.Mutex("a"), redlock.ErrHeld)
	})
}

func TestTry_SkipsOnlyOnEvidence(t *testing.T) {
	const free, hung = "", "hung"
	for name, tt := range map[string]struct {
		masters []string // the holder on each; the last one replies last
		want    error
	}{
		"holder on the slowest master":  {[]string{"x", "y", "x"}, nil},
		"holder on two masters of two":  {[]string{"x", "x"}, nil},
		"release in flight":             {[]string{"x", free, "released:x"}, nil},
		"minimum hold and hung master":  {[]string{"released:x", free, hung}, nil},
		"competitors on every master":   {[]string{"x", "y", "z"}, nil},
		"leftovers of two attempts":     {[]string{"x", "y", free}, redlock.ErrUndecided},
		"one refusal and a hung master": {[]string{"x", free, hung}, redlock.ErrUndecided},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, len(tt.masters), func(t *testing.T, cl *locktest.Cluster) {
				for i, holder := range tt.masters {
					if holder == hung {
						cl.Nodes[i].Freeze()
					} else if holder != free {
						locktest.SetLock(t, cl.Nodes[i], "a", holder, ttl)
					}
				}
				c, began := cl.Client(), time.Now()
				c.Links[len(tt.masters)-1].Inject(locktest.Latency(ms))
				ran, err := redlock.TryDo(t.Context(), c.Mutex("a"), locktest.Noop)
				if ran || !errors.Is(err, tt.want) || time.Since(began) > maxTry(ms) {
					t.Errorf("after %v: %v, %v, want false, %v", time.Since(began), ran, err, tt.want)
				}
			})
		})
	}
}

// The deadline passes during a retry, or between two. Either way, a quorum has voted.
func TestTry_DeadlineReportsSplitVote(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.SetLock(t, cl.Nodes[0], "a", "x", ttl)
		locktest.SetLock(t, cl.Nodes[1], "a", "y", ttl)
		c := cl.Client()
		c.Inject(locktest.Latency(10 * ms))
		for timeout := 15 * ms; timeout < 70*ms; timeout += 5 * ms {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			_, err := c.Mutex("a").TryAcquire(ctx)
			cancel()
			locktest.WantErr(t, err, redlock.ErrUndecided, locktest.Not(redlock.ErrNoQuorum))
			time.Sleep(locktest.NodeTimeout) // until the rollback has ended
		}
	})
}

// TryAcquire leaves no ticket, even if the lock is held or a node is down.
func TestTry_LeavesNoKeys(t *testing.T) {
	t.Parallel()
	for _, down := range []bool{false, true} {
		locktest.RunEachKind(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
			l := locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(time.Hour)))
			if down {
				cl.Nodes[0].Stop()
			}
			before := strings.Join(slices.Sorted(slices.Values(append(cl.Locks(), cl.LeakedKeys()...))), "\n")
			c := cl.Client()
			for range locktest.Size(20, 3) {
				_, err := newLock(c.Client).TryAcquire(t.Context())
				locktest.WantErr(t, err, redlock.ErrNotAcquired)
				time.Sleep(ms)
				if after := strings.Join(slices.Sorted(slices.Values(append(cl.Locks(), cl.LeakedKeys()...))), "\n"); after != before {
					t.Fatalf("TryAcquire leaked keys:\n%s\nbefore:\n%s", after, before)
				}
			}
			locktest.Release(t, l)
		})
	}
}

func TestTry_OneRoundIfHolderIsKnown(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Hold(t, cl)
		cl.Nodes[0].Delay(5 * locktest.NodeTimeout) // its vote is not needed
		c := cl.Client()
		locktest.WantElapsed(t, 0, func() {
			_, err := c.Mutex("a").TryAcquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrNotAcquired, locktest.Not(redlock.ErrAttemptsExhausted, redlock.ErrWaitExpired))
		})
		if n := len(c.Sent(node.Acquire)); n != 1 {
			t.Errorf("%d attempts", n)
		}
	})
}

// maxTry bounds a try whose votes stay split: two node timeouts and ten round trips of retries, and as much again for
// the first attempt, the last one and the delay before it.
func maxTry(roundTrip time.Duration) time.Duration {
	return 2 * (2*locktest.NodeTimeout + 10*roundTrip)
}

// Two leftovers split the masters, so the attempt is repeated.
func TestTry_BoundedOnSplitVote(t *testing.T) {
	for _, roundTrip := range []time.Duration{0, locktest.NodeTimeout / 10, locktest.NodeTimeout * 9 / 10} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			locktest.SetLock(t, cl.Nodes[0], "a", "x", time.Hour)
			locktest.SetLock(t, cl.Nodes[1], "a", "y", time.Hour)
			c := cl.Client()
			c.Inject(locktest.Latency(roundTrip))
			took := locktest.Elapsed(func() { locktest.WantTry(t, c.Mutex("a"), redlock.ErrUndecided) })
			if attempts := len(c.Sent(node.Acquire)); took > maxTry(roundTrip) || attempts > 30 {
				t.Errorf("round trip %v: %d attempts in %v", roundTrip, attempts, took)
			}
			time.Sleep(locktest.NodeTimeout)
			cl.WantLocks(2)
		})
	}
}

// Every release of "a" reserves it for a group, which cannot use it while "b" is held.
func TestTry_OutlastsUnusableReservation(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c, waiting := cl.Client(), cl.Client()
		c.Inject(locktest.Latency(ms))
		waiting.Inject(locktest.Latency(2 * ms))
		b := locktest.Acquire(t, c.Mutex("b"))
		var wg sync.WaitGroup
		defer wg.Wait()
		defer locktest.Release(t, b)
		wg.Go(func() { _ = redlock.Do(t.Context(), waiting.Group([]string{"a", "b"}), locktest.Noop) })
		time.Sleep(time.Second)
		for i := range 20 {
			ran, err := redlock.TryDo(t.Context(), c.Mutex("a"), func(context.Context) error {
				time.Sleep(300 * ms)
				return nil
			})
			if !ran || err != nil {
				t.Fatalf("call %d: ran: %v, error: %v", i, ran, err)
			}
		}
	})
}
