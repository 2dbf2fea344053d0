package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestAcquire_LocksEveryNode(t *testing.T) {
	for n := 1; n <= 5; n++ {
		locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
			l := locktest.Acquire(t, cl.Client().Mutex("a"))
			locktest.WantHeld(t, l, locktest.Validity(ttl))
			cl.WantLocks(n)
			for _, node := range cl.Nodes {
				if !locktest.HasLock(t, node, "a", l.Holder()) {
					t.Errorf("%s does not store the holder", node)
				}
			}
			if l.Name() != "a" || len(l.Names()) != 1 || l.Names()[0] != "a" {
				t.Errorf("lease of %q, %q", l.Name(), l.Names())
			}
			locktest.Release(t, l)
			cl.WantFree()
		})
	}
}

func TestAcquire_ValidityStartsBeforeFirstSend(t *testing.T) {
	const roundTrip = 60 * ms
	for _, took := range []time.Duration{roundTrip, 2 * roundTrip} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			if took > roundTrip {
				locktest.ScatterCounters(t, cl) // the token needs a second round
			}
			c := cl.Client()
			c.Inject(locktest.Latency(roundTrip))
			locktest.WantElapsed(t, took, func() {
				locktest.WantHeld(t, locktest.Acquire(t, c.Mutex("a")), locktest.Validity(ttl)-took)
			})
		})
	}
}

func TestAcquire_DriftFactorShortensValidity(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.WantHeld(t, locktest.Acquire(t, cl.Client(redlock.WithDriftFactor(0)).Mutex("a")), locktest.Validity(ttl))
		locktest.WantHeld(t, locktest.Acquire(t, cl.Client(redlock.WithDriftFactor(0.2)).Mutex("b")),
			8*time.Second-2*time.Millisecond)
	})
}

func TestAcquire_RaceResolvesQuickly(t *testing.T) {
	for _, down := range []int{0, 1} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			for _, n := range cl.Nodes[:down] {
				n.Stop()
			}
			clients := []*locktest.Client{cl.Client(), cl.Client(), cl.Client()}
			for i, c := range clients {
				for k, l := range c.Links {
					d := time.Duration((i+k)%3+1) * time.Millisecond
					l.Inject(func(*node.Op) locktest.Fault { return locktest.Fault{Delay: d} })
				}
			}
			for range locktest.Size(30, 5) {
				start, first := time.Now(), make(chan time.Duration, len(clients))
				var wg sync.WaitGroup
				for _, c := range clients {
					wg.Go(func() {
						l := locktest.Acquire(t, c.Mutex("a"))
						first <- time.Since(start)
						locktest.Release(t, l)
					})
				}
				wg.Wait()
				if d := <-first; d > time.Second {
					t.Errorf("no winner for %v", d)
				}
			}
		})
	}
}

func TestAcquire_ToleratesMinorityFailure(t *testing.T) {
	for name, fail := range locktest.NodeFaults {
		for _, size := range []int{3, 4, 5, 7} {
			t.Run(fmt.Sprintf("%s of %d", name, size), func(t *testing.T) {
				locktest.Run(t, size, func(t *testing.T, cl *locktest.Cluster) {
					c := cl.Client()
					for _, n := range cl.Minority() {
						fail(n)
					}
					locktest.WantElapsed(t, 0, func() {
						l := locktest.Acquire(t, c.Mutex("a"))
						locktest.WantHeld(t, l, locktest.Validity(ttl))
						locktest.WantErr(t, l.Verify(t.Context()), nil)
						locktest.WantErr(t, l.Extend(t.Context(), 2*ttl), nil)
						locktest.WantHeld(t, l, locktest.Validity(2*ttl))
						locktest.Release(t, l)
					})
				})
			})
		}
	}
}

func TestAcquire_NoQuorumWithMajorityDown(t *testing.T) {
	for name, fail := range locktest.NodeFaults {
		if name == "wiped" {
			continue // a wiped node still replies
		}
		for _, size := range []int{1, 2, 3, 4, 5} {
			t.Run(fmt.Sprintf("%s of %d", name, size), func(t *testing.T) {
				locktest.Run(t, size, func(t *testing.T, cl *locktest.Cluster) {
					c := cl.Client()
					for _, n := range cl.Nodes[:(size+1)/2] { // half of an even cluster blocks the quorum
						fail(n)
					}
					began := time.Now()
					l, err := c.Mutex("a").TryAcquire(t.Context())
					if l != nil || time.Since(began) > locktest.NodeTimeout {
						t.Errorf("lease %v after %v", l, time.Since(began))
					}
					locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrNotAcquired, context.DeadlineExceeded, context.Canceled))
				})
			})
		}
	}
}

func TestAcquire_FailsIfRoundOutlastsTTL(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		clock := &locktest.FakeClock{}
		c := cl.ClientWithClock(clock, redlock.WithRetry(redlock.RetryPolicy{Attempts: 3}))
		c.Links[0].Inject(locktest.Only(node.Acquire, func(*node.Op) locktest.Fault {
			clock.Advance(ttl) // the host suspends during the round
			return locktest.Fault{}
		}))
		for _, acquire := range []func(*testing.T) (*redlock.Lease, error){
			func(t *testing.T) (*redlock.Lease, error) { return c.Mutex("a").TryAcquire(t.Context()) },
			func(t *testing.T) (*redlock.Lease, error) { return c.Mutex("a").Acquire(t.Context()) },
		} {
			if l, err := acquire(t); l != nil || err == nil {
				t.Errorf("got an expired lease: %v, %v", l, err)
			}
			cl.WantFree()
		}
	})
}

func TestAcquire_RollsBackUnconfirmedGrants(t *testing.T) {
	tests := map[string]struct{ fail, heal func(n *memnode.Node) }{
		"frozen": {(*memnode.Node).Freeze, (*memnode.Node).Thaw},
		"too slow": {
			func(n *memnode.Node) { n.Delay(3 * locktest.NodeTimeout) },
			func(n *memnode.Node) { n.Delay(0) },
		},
		"reply just after the timeout": {
			func(n *memnode.Node) { n.Delay(locktest.NodeTimeout + 1) },
			func(n *memnode.Node) { n.Delay(0) },
		},
		"reply at the timeout": {
			func(n *memnode.Node) { n.Delay(locktest.NodeTimeout) },
			func(n *memnode.Node) { n.Delay(0) },
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client()
				locktest.SetLock(t, cl.Nodes[2], "a", "other", time.Hour)
				test.fail(cl.Nodes[0])
				test.fail(cl.Nodes[1])
				if l, err := c.Mutex("a").TryAcquire(t.Context()); err == nil {
					_ = l.Release(t.Context()) // a reply exactly at the timeout may count
				}
				time.Sleep(10 * locktest.NodeTimeout)
				test.heal(cl.Nodes[0])
				test.heal(cl.Nodes[1])
				time.Sleep(time.Second)
				cl.WantLocks(1)
				time.Sleep(ttl)
				if leaked := cl.LeakedKeys(); len(leaked) > 0 {
					t.Errorf("keys leaked past the TTL: %q", leaked)
				}
			})
		})
	}
}

func TestAcquire_RecoversFromLostReplies(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		c.Inject(locktest.Only(node.Acquire, locktest.DropReply))
		_, err := c.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrNotAcquired))
		cl.WantFree()
		locktest.WantElapsed(t, 0, func() { locktest.Acquire(t, cl.Client().Mutex("a")) })
	})
}

func TestAcquire_NotReentrant(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("a")
		locktest.Acquire(t, m)
		l, err := m.TryAcquire(t.Context())
		if l != nil {
			t.Error("acquired a held mutex")
		}
		locktest.WantErr(t, err, redlock.ErrNotAcquired, locktest.Not(redlock.ErrNoQuorum))
	})
}

// Connecting takes several round trips, which together may exceed the node timeout.
func TestAcquire_FirstCallAwaitsConnections(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		c.Inject(func(*node.Op) locktest.Fault { return locktest.Fault{Queue: 3 * locktest.NodeTimeout} })
		l, err := c.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, nil)
		c.Inject(nil)
		locktest.Release(t, l)
	})
}

// Goroutines share one handle, and each acquire gets its own lease.
func TestAcquire_SharedHandle(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("a")
		var wg sync.WaitGroup
		var mu sync.Mutex
		holders := map[string]bool{}
		for range 20 {
			wg.Go(func() {
				l := locktest.Acquire(t, m)
				mu.Lock()
				if holders[l.Holder()] {
					t.Error("two leases share a holder ID")
				}
				holders[l.Holder()] = true
				mu.Unlock()
				time.Sleep(time.Millisecond)
				if err := l.Release(t.Context()); err != nil && !errors.Is(err, redlock.ErrReleased) {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		cl.WantFree()
	})
}

func TestAcquire_ZeroMutex(t *testing.T) {
	for _, l := range []redlock.Locker{
		new(redlock.Mutex), new(redlock.Group), new(redlock.Semaphore), new(redlock.RWMutex).Writer(),
	} {
		err := redlock.Do(t.Context(), l, func(context.Context) error { panic("it ran") })
		if !errors.Is(err, redlock.ErrInvalid) || !strings.Contains(err.Error(), "not made by a client") {
			t.Errorf("%T: %v", l, err)
		}
	}
}

func TestAcquire_CrowdedNameDelaysNoOther(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		c.Inject(locktest.Latency(10 * ms))
		for range 2000 {
			go func() { _, _ = c.Semaphore("crowded", 1).Acquire(t.Context()) }()
		}
		synctest.Wait()
		locktest.WantElapsed(t, 10*ms, func() { locktest.Acquire(t, c.Mutex("other")) })
	})
}

// A majority is frozen for longer than the TTL. On thawing, it executes the buffered acquires with a full TTL, so their
// senders must still roll them back.
func TestAcquire_RollsBackAfterMajorityThaws(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		thaw := time.Now().Add(3 * ttl)
		frozen := func(op *node.Op) locktest.Fault {
			if op.Kind == node.Acquire {
				return locktest.Fault{Late: time.Until(thaw)} // buffered by the server
			}
			return locktest.Disconnect(op)
		}
		for _, l := range c.Links[:2] {
			l.Inject(frozen)
		}
		for i := range 20 {
			_, err := c.Mutex(fmt.Sprint(i)).TryAcquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrNoQuorum)
		}
		time.Sleep(time.Until(thaw))
		synctest.Wait()
		cl.WantLocks(40)
		c.Inject(nil)
		time.Sleep(2 * time.Second)
		cl.WantFree()
	})
}

func TestAcquire_UnsentCallsNeedNoRollback(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		// queued in the client
		c.Inject(func(*node.Op) locktest.Fault { return locktest.Fault{Queue: locktest.NodeTimeout / 2} })
		ctx, cancel := context.WithTimeout(t.Context(), locktest.NodeTimeout/4)
		defer cancel()
		_, err := c.Mutex("a").Acquire(ctx)
		locktest.WantErr(t, err, context.DeadlineExceeded)
		time.Sleep(locktest.NodeTimeout)
		if keys := cl.Keys(func(string) bool { return true }); len(keys) > 0 {
			t.Errorf("leaked keys: %q", keys)
		}
	})
}

func TestAcquire_ErrorNamesCause(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 1)
	servers[0].ACL(t, "app on >p ~jobs:* +@all")
	for want, c := range map[string]*redlock.Client{
		"~jobs:* ~{jobs:* ~{jobs}:* ~{*}:redlock:*:jobs:*": locktest.OpenURLs(t, []string{
			"redis://app:p@" + servers[0].Addr,
		}, redlock.WithKeyPrefix("jobs")),
		"a proxy may":  locktest.OpenURLs(t, []string{startClosingServer(t, "")}),
		"no deadlines": newWrapped(t, servers, func(c net.Conn) net.Conn { return deadlineFreeConn{c} }, nil),
	} {
		wantAcquireError(t, c.Mutex("a"), want)
	}
}

// On healthy nodes, the token costs no extra round trip.
func TestAcquire_UncontendedScriptCount(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := locktest.Open(t, servers)
	locktest.WarmUp(t, c, servers)
	var costs []int
	for i := range 30 {
		name, before := fmt.Sprint("cheap", i), countScripts(servers)
		l := locktest.Acquire(t, c.Mutex(name))
		for _, want := range []int64{1, 0} { // a release would cancel an acquire that is still queued
			for _, s := range servers {
				redistest.Eventually(t, fmt.Sprint(want, " locks are on ", s.Addr), func() bool {
					return s.DB.Exists(t.Context(), "lock:"+name).Val() == want
				})
			}
			if want == 1 {
				locktest.Release(t, l)
			}
		}
		costs = append(costs, countScripts(servers)-before)
	}
	slices.Sort(costs)
	if n := costs[len(costs)/2]; n != 2*3 { // the median, since a stall causes extra scripts
		t.Errorf("%d scripts for a lease on 3 nodes, want one for each acquire and release: %v", n, costs)
	}
}

// Another program's key blocks the lock on a majority. On a minority, it is ignored and preserved.
func TestAcquire_RespectsForeignKey(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := locktest.Open(t, servers)
	servers[0].DB.Set(t.Context(), "lock:x", "foreign", 0)
	l := locktest.Acquire(t, c.Mutex("x"))
	locktest.Release(t, l)
	servers[1].DB.Set(t.Context(), "lock:x", "foreign", 0)
	_, err := c.Mutex("x").TryAcquire(t.Context())
	locktest.WantErr(t, err, redlock.ErrNotAcquired, locktest.Not(redlock.ErrNoQuorum))
	if !strings.Contains(err.Error(), "without a time limit") {
		t.Errorf("the error does not report the missing expiry: %v", err)
	}
	for _, s := range servers[:2] {
		if s.DB.Get(t.Context(), "lock:x").Val() != "foreign" {
			t.Error("the foreign key was modified")
		}
	}
}

type deadlineFreeConn struct{ net.Conn }

func (deadlineFreeConn) SetReadDeadline(time.Time) error { return errors.ErrUnsupported }

func countScripts(servers []*redistest.Server) (n int) {
	for _, s := range servers {
		n += s.Calls("evalsha") + s.Calls("eval")
	}
	return n
}

// Votes often split during a handoff, which must not hide the holder that the wait has seen until then.
func TestAcquire_UndecidedUnlessItSawHolder(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.SetLock(t, cl.Nodes[0], "a", "x", ttl)
		locktest.SetLock(t, cl.Nodes[1], "a", "x", 990*ms)
		cl.Nodes[2].Stop()
		m := cl.Client().Mutex("a", redlock.WithWait(time.Second))
		_, err := m.Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNotAcquired, locktest.Not(redlock.ErrUndecided))
		_, err = m.Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrUndecided)
	})
}
