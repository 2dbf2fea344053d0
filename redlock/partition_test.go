package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// One client reaches only one of three nodes.
func TestPartition_MinorityClientDoesNotBlockOthers(t *testing.T) {
	locktest.SkipIfShort(t)
	t.Parallel()
	for _, reachable := range []int{1, 0} {
		t.Run(fmt.Sprint("reaches ", reachable), func(t *testing.T) {
			locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
				l := locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(time.Hour)))
				bad := cl.Client()
				var wg sync.WaitGroup
				ctx, cancel := context.WithCancel(t.Context())
				wg.Go(func() {
					if l, err := newLock(bad.Client).Acquire(ctx); err == nil {
						_ = l.Release(t.Context())
						t.Error("a client without a quorum got the lock")
					}
				})
				time.Sleep(100 * ms)
				for _, link := range bad.Links[reachable:] {
					link.Inject(locktest.Disconnect)
				}
				time.Sleep(4 * time.Second) // its heartbeats have failed for a TTL
				chk := locktest.NewChecker(t, 0)
				var others sync.WaitGroup
				for i := range 4 {
					c := cl.Client()
					others.Go(func() {
						for range locktest.Size(50, 5) {
							chk.Use(t.Context(), newLock(c.Client), i, 0, ms)
						}
					})
				}
				time.Sleep(time.Second)
				start := time.Now()
				locktest.Release(t, l)
				others.Wait()
				cancel()
				wg.Wait()
				if d := time.Since(start); d > 2*time.Second {
					t.Errorf("the handoffs among the other clients took %v", d)
				}
				if g := chk.MaxGap(ms); g > 300*ms {
					t.Errorf("free for %v with waiters", g)
				}
			})
		})
	}
}

// One client receives wakeups, but its replies from a majority are lost or late, so it takes locks unknowingly. It must
// leave the queue and back off (200 ms to 5 s) while the others proceed.
func TestPartition_LostRepliesDoNotBlockOthers(t *testing.T) {
	locktest.SkipIfShort(t)
	t.Parallel()
	for name, bad := range map[string]struct {
		healthyLinks int
		fault        locktest.Fault
		mayWin       bool // after a late reply, a round waits for up to four node timeouts
	}{
		"replies from one":  {1, locktest.Fault{DropReply: true}, false},
		"no replies":        {0, locktest.Fault{DropReply: true}, false},
		"slow links to two": {1, locktest.Fault{Delay: locktest.NodeTimeout * 3 / 2}, true},
		"slow links to all": {0, locktest.Fault{Delay: locktest.NodeTimeout * 3 / 2}, true},
		"too late from two": {1, locktest.Fault{Delay: locktest.NodeTimeout * 9 / 2}, false},
		"too late from all": {0, locktest.Fault{Delay: locktest.NodeTimeout * 9 / 2}, false},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.RunMainKinds(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
				lossy := cl.Client()
				for _, link := range lossy.Links[bad.healthyLinks:] {
					link.Inject(func(*node.Op) locktest.Fault { return bad.fault })
				}
				ctx, cancel := context.WithCancel(t.Context())
				var wg, others sync.WaitGroup
				wg.Go(func() {
					if l, err := newLock(lossy.Client).Acquire(ctx); err == nil {
						_ = l.Release(t.Context())
						if !bad.mayWin {
							t.Error("a client without a quorum got the lock")
						}
					}
				})
				chk := locktest.NewChecker(t, 0)
				start := time.Now()
				for i := range 4 {
					c := cl.Client()
					others.Go(func() {
						for range locktest.Size(20, 5) {
							chk.Use(t.Context(), newLock(c.Client), i, 0, 10*ms)
						}
					})
				}
				others.Wait()
				d := time.Since(start)
				cancel()
				wg.Wait()
				if d > 4*time.Second {
					t.Errorf("the holds of 10 ms by the other clients took %v", d)
				}
				if most := int(d/(200*ms)) + 3; len(lossy.Sent(node.Acquire)) > most {
					t.Errorf("%d attempts in %v, want at most %d with a 200 ms backoff", len(lossy.Sent(node.Acquire)), d, most)
				}
				if g := chk.MaxGap(10 * ms); g > 3500*ms {
					t.Errorf("free for %v with waiters", g)
				}
			})
		})
	}
}

// wantAcquiresBehind queues many callers of each faulty client for a held lock, and then one healthy caller. It calls
// disturb, releases the lock, and checks that the healthy caller has waited no longer than limit.
func wantAcquiresBehind(
	t *testing.T, cl *locktest.Cluster, newLock locktest.Factory, faulty []*locktest.Client, callers int,
	limit time.Duration, disturb func(),
) {
	t.Helper()
	held := locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(time.Minute)))
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for _, c := range faulty {
		for range callers {
			wg.Go(func() { _, _ = newLock(c.Client).Acquire(ctx) })
		}
	}
	time.Sleep(2 * time.Second)
	healthy := cl.Client()
	healthy.Inject(locktest.Latency(ms))
	wg.Go(func() {
		defer cancel()
		_, err := newLock(healthy.Client, redlock.WithWait(limit)).Acquire(ctx)
		locktest.WantErr(t, err, nil)
	})
	time.Sleep(time.Second)
	disturb()
	locktest.Release(t, held)
	wg.Wait()
}

// Many callers reach only a minority, which they occupy in turn. Another client's quorum needs it.
func TestPartition_ManyCutOffCallersDoNotBlockOthers(t *testing.T) {
	locktest.SkipIfShort(t)
	t.Parallel()
	for _, name := range locktest.Size(locktest.SelectedKinds(), []string{"mutex", "fair", "one permit"}) {
		newLock := locktest.ExclusiveKinds[name]
		for _, n := range locktest.Cases(3, 4, 5) {
			cutOff := func(cl *locktest.Cluster, clients ...*locktest.Client) {
				for _, master := range cl.Nodes[:(n-1)/2] {
					master.Stop()
				}
				for _, c := range clients {
					c.Inject(locktest.Latency(ms))
					c.Links[n-1].Inject(func(*node.Op) locktest.Fault { return locktest.Fault{Queue: time.Minute} })
				}
			}
			for _, clients := range []int{1, 10} { // the callers of one client share an outage, so their retries leave gaps
				t.Run(fmt.Sprint(name, "/", n, "/queued first on ", clients), func(t *testing.T) {
					locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
						var faulty []*locktest.Client
						for range clients {
							faulty = append(faulty, cl.Client(redlock.WithNodeTimeout(500*ms)))
						}
						wantAcquiresBehind(t, cl, newLock, faulty, 100/clients, 8*time.Second, func() { cutOff(cl, faulty...) })
						time.Sleep(2 * time.Minute) // until the queued calls have ended
					})
				})
			}
			t.Run(fmt.Sprint(name, "/", n, "/tries"), func(t *testing.T) {
				locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
					c, healthy := cl.Client(redlock.WithNodeTimeout(500*ms)), cl.Client()
					cutOff(cl, c)
					healthy.Inject(locktest.Latency(2 * ms))
					ctx, cancel := context.WithCancel(t.Context())
					go func() {
						for ctx.Err() == nil {
							_, _ = newLock(c.Client).TryAcquire(ctx)
						}
					}()
					time.Sleep(time.Second)
					_, err := newLock(healthy.Client, redlock.WithWait(5*time.Second)).Acquire(ctx)
					locktest.WantErr(t, err, nil)
					cancel()
					time.Sleep(2 * time.Minute)
				})
			})
		}
	}
}

// The winning acquire reaches the last master late, which refuses it and stores its ticket. Another master then fails.
func TestPartition_ReleaseRemovesLateTicket(t *testing.T) {
	for _, kind := range locktest.FairKinds {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			newLock := locktest.ExclusiveKinds[kind]
			previous, c := cl.Client(), cl.Client()
			previous.Links[2].Inject(locktest.Only(node.Release, locktest.Latency(500*ms)))
			locktest.Release(t, locktest.Acquire(t, newLock(previous.Client)))
			c.Links[2].Inject(func(op *node.Op) locktest.Fault {
				if op.Kind == node.Acquire {
					return locktest.DropReply(op)
				}
				return locktest.Disconnect(op)
			})
			l := locktest.Acquire(t, newLock(c.Client))
			time.Sleep(time.Second)
			c.Links[2].Inject(nil)
			locktest.Release(t, l)
			time.Sleep(ms)
			cl.Nodes[0].Stop()
			locktest.WantTry(t, newLock(previous.Client), nil)
		})
	}
}

// At its old position, a waiter that reaches only a minority would block the waiters whose quorum needs that minority.
func TestPartition_CutOffWaiterRetriesFromEndOfQueue(t *testing.T) {
	for _, kind := range locktest.FairKinds {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			newLock := locktest.ExclusiveKinds[kind]
			held := locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(time.Minute)))
			c := cl.Client()
			lastTicket := func() node.Ticket {
				attempts := c.Sent(node.Acquire)
				return *attempts[len(attempts)-1].Op.Ticket
			}
			ctx, cancel := context.WithCancel(t.Context())
			var waiter sync.WaitGroup
			waiter.Go(func() { _, _ = newLock(c.Client).Acquire(ctx) })
			time.Sleep(2 * time.Second)
			if ticket := lastTicket(); ticket.Number == 0 || !ticket.Settled {
				t.Errorf("%s: ticket with a quorum = %+v, want a settled number", kind, ticket)
			}
			for _, link := range c.Links[1:] {
				link.Inject(locktest.Disconnect)
			}
			time.Sleep(5 * time.Second)
			if ticket := lastTicket(); ticket.Number != 0 || ticket.Settled {
				t.Errorf("%s: ticket without a quorum = %+v, want no number", kind, ticket)
			}
			cancel()
			waiter.Wait()
			locktest.Release(t, held)
		})
	}
}

// A waiter retries without its number after an outage, and must get its position back before the release.
func TestPartition_WaiterRegainsPosition(t *testing.T) {
	for _, kind := range locktest.FairKinds {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			newLock := locktest.ExclusiveKinds[kind]
			held := locktest.Acquire(t, newLock(cl.Client().Client, redlock.WithTTL(time.Minute)))
			first, checker := cl.Client(), locktest.NewChecker(t, 0)
			var waiters sync.WaitGroup
			for i, c := range []*locktest.Client{first, cl.Client()} {
				waiters.Go(func() { checker.Use(t.Context(), newLock(c.Client), i, 0, ms) })
				time.Sleep(100 * ms)
			}
			first.Inject(locktest.Disconnect)
			time.Sleep(node.TicketTTL + time.Second) // or the masters would still have the old ticket
			attempts := len(first.Sent(node.Acquire))
			first.Inject(nil)
			for len(first.Sent(node.Acquire)) == attempts {
				time.Sleep(10 * ms)
			}
			time.Sleep(ms)
			locktest.Release(t, held)
			waiters.Wait()
			checker.WantOrder(2)
		})
	}
}

// Each client is cut off from a different node, so any two share only one. Order and throughput must hold.
func TestPartition_AsymmetricServesAllWaiters(t *testing.T) {
	t.Parallel()
	for _, n := range locktest.Cases(3, 5) {
		for name, f := range map[string]locktest.Injector{
			"disconnected": locktest.Disconnect, "replies dropped": locktest.DropReply,
		} {
			for _, kind := range locktest.Size(locktest.FairKinds, []string{"fair", "one permit"}) {
				t.Run(fmt.Sprint(n, name, kind), func(t *testing.T) {
					t.Parallel()
					locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
						l := locktest.Acquire(t, locktest.ExclusiveKinds[kind](cl.Client().Client, redlock.WithTTL(time.Hour)))
						chk := locktest.NewChecker(t, 0)
						var wg sync.WaitGroup
						for i := range 16 {
							c := cl.Client()
							for j := range n / 2 {
								c.Links[(i+j)%n].Inject(f)
							}
							lk := locktest.ExclusiveKinds[kind](c.Client)
							wg.Go(func() { chk.Use(t.Context(), lk, i, 0, 20*ms) })
							time.Sleep(250 * ms)
						}
						start := time.Now()
						locktest.Release(t, l)
						wg.Wait()
						chk.WantOrder(16)
						if d := time.Since(start); d > 16*150*ms+15*locktest.NodeTimeout {
							t.Errorf("16 holds of 20 ms took %v", d)
						}
						// with lost replies, an attempt takes the node timeout
						if g := chk.MaxGap(20 * ms); g > 15*locktest.NodeTimeout {
							t.Errorf("free for %v with waiters", g)
						}
					})
				})
			}
		}
	}
}

// Keys that a reader or a crashed writer left on a minority block no writer.
func TestPartition_MinorityLeftoversDoNotStarve(t *testing.T) {
	for what, lock := range map[string]func(rw *redlock.RWMutex) redlock.Locker{
		"reader": (*redlock.RWMutex).Reader, "writer": (*redlock.RWMutex).Writer,
	} {
		for _, n := range []int{3, 5} {
			t.Run(fmt.Sprint(what, n), func(t *testing.T) {
				locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
					c := cl.Client(redlock.WithTTL(time.Minute))
					l := locktest.Acquire(t, lock(c.RWMutex("a")))
					for _, link := range c.Links[:(n-1)/2] {
						link.Inject(locktest.Disconnect)
					}
					locktest.Release(t, l)
					chk := locktest.NewChecker(t, 0)
					var wg sync.WaitGroup
					start := time.Now()
					for i := range 20 {
						c := cl.Client()
						lk, permits := c.RWMutex("a").Writer(), 0
						if i%3 == 0 {
							lk, permits = c.RWMutex("a").Reader(), locktest.Reader
						}
						wg.Go(func() { chk.Use(t.Context(), lk, i, permits, ms) })
						time.Sleep(ms)
					}
					wg.Wait()
					if d := time.Since(start); d > time.Second {
						t.Errorf("20 holds of 1 ms took %v", d)
					}
				})
			})
		}
	}
}
