package redlock_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/redlock"
)

func TestBootstrap_ConcurrentClients(t *testing.T) {
	for _, n := range []int{3, 5} {
		for name, far := range map[string]time.Duration{"near": 0, "each at another distance": locktest.NodeTimeout / 10} {
			t.Run(fmt.Sprint(n, " nodes, ", name), func(t *testing.T) {
				locktest.RunWithDefaultMaxTTL(t, n, func(t *testing.T, cl *locktest.Cluster) {
					for _, m := range cl.Nodes {
						m.Wipe()
					}
					rnd := drift.Rand(randtest.New(t).Int64N)
					var wg sync.WaitGroup
					for i := range locktest.Size(40, 10) {
						c := cl.Client()
						for _, link := range c.Links {
							d := rnd.Below(far + 1)
							link.Inject(func(*node.Op) locktest.Fault { return locktest.Fault{Delay: d} })
						}
						wg.Go(func() {
							time.Sleep(time.Duration(i) * time.Millisecond)
							l, err := c.Mutex(fmt.Sprint(i)).TryAcquire(t.Context())
							if err != nil {
								t.Errorf("client %d: %v", i, err)
								return
							}
							locktest.Release(t, l)
						})
					}
					wg.Wait()
				})
			})
		}
	}
}

// Only the first of three masters receives the resolution. It is then no longer new, so without a retry the others
// might never be recognized as new.
func TestBootstrap_RetriesResolution(t *testing.T) {
	for how, lose := range map[string]func(*node.Op) locktest.Fault{
		"it is lost": locktest.Disconnect, "the answer is lost": locktest.DropReply,
	} {
		t.Run(how, func(t *testing.T) {
			locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client()
				for i, n := range cl.Nodes {
					n.Wipe()
					left := i
					c.Links[i].Inject(locktest.OnlyResolutions(func(op *node.Op) locktest.Fault {
						if left == 0 {
							return locktest.Fault{}
						}
						left--
						return lose(op)
					}))
				}
				if d := locktest.Elapsed(func() { locktest.Release(t, locktest.Acquire(t, c.Mutex("a"))) }); d > time.Second {
					t.Errorf("it took %v", d)
				}
			})
		})
	}
}

// A client with a lagging clock arrives while another has initialized only some of the masters.
func TestBootstrap_SkewedClients(t *testing.T) {
	for _, age := range []time.Duration{0, time.Minute} {
		t.Run(fmt.Sprint("the masters have run for ", age), func(t *testing.T) {
			locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				for _, n := range cl.Nodes {
					locktest.DataLosses["restarted empty"](n)
				}
				time.Sleep(age)
				ahead, behind := cl.ClientWithClock(locktest.SkewedClock(time.Hour)), cl.Client()
				for _, l := range ahead.Links[1:] {
					l.Inject(locktest.OnlyResolutions(func(*node.Op) locktest.Fault { return locktest.Fault{Delay: 20 * ms} }))
				}
				d := locktest.Elapsed(func() {
					var wg sync.WaitGroup
					wg.Go(func() { locktest.Release(t, locktest.Acquire(t, ahead.Mutex("a"))) })
					time.Sleep(10 * ms)
					locktest.Release(t, locktest.Acquire(t, behind.Mutex("b")))
					wg.Wait()
				})
				if d > time.Second {
					t.Errorf("it took %v", d)
				}
			})
		})
	}
}

// The first client, whose clock is ahead, crashes during bootstrap. The next must not wait for its own clock to catch
// up.
func TestBootstrap_FinishedByLaggingClient(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, n := range cl.Nodes {
			n.Wipe()
		}
		ahead := cl.ClientWithClock(locktest.SkewedClock(time.Hour))
		for _, l := range ahead.Links {
			l.Inject(locktest.OnlyResolutions(locktest.Disconnect))
		}
		_, err := ahead.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		_ = ahead.Close()
		next := cl.Client()
		for _, l := range next.Links {
			l.Inject(func(*node.Op) locktest.Fault { return locktest.Fault{Delay: ms} })
		}
		if d := locktest.Elapsed(func() { locktest.Release(t, locktest.Acquire(t, next.Mutex("a"))) }); d > 5*time.Second {
			t.Errorf("it took %v", d)
		}
	})
}

// An unreachable node might store leases.
func TestBootstrap_WaitsForAllNodes(t *testing.T) {
	for name, comes := range map[string]bool{"the last one comes": true, "it does not": false} {
		t.Run(name, func(t *testing.T) {
			locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				for _, n := range cl.Nodes {
					n.Wipe()
				}
				cl.Nodes[2].Stop()
				c := cl.Client()
				_, err := c.Mutex("a").TryAcquire(t.Context())
				locktest.WantErr(t, err, redlock.ErrNoQuorum)
				if !strings.Contains(err.Error(), "it is new or lost its data") {
					t.Errorf("%v does not name the cause", err)
				}
				if comes {
					cl.Nodes[2].Start()
					if d := locktest.Elapsed(func() { locktest.Release(t, locktest.Acquire(t, c.Mutex("a"))) }); d > time.Second {
						t.Errorf("it took %v", d)
					}
					return
				}
				if d := locktest.Elapsed(func() { locktest.Release(t, locktest.Acquire(t, c.Mutex("a"))) }); d < time.Minute || d > time.Minute+10*time.Second {
					t.Errorf("it took %v", d)
				}
			})
		})
	}
}

// While one client's check of the last node is in flight, another initializes the nodes and takes a lease, which the
// last node then loses. The first check alone would see three new nodes.
func TestBootstrap_RequiresTwoChecks(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, n := range cl.Nodes {
			n.Wipe()
		}
		slow, quick := cl.Client(), cl.Client()
		slow.Links[2].Inject(locktest.Only(node.Check, func(*node.Op) locktest.Fault {
			return locktest.Fault{Delay: locktest.NodeTimeout / 2}
		}))
		time.AfterFunc(locktest.NodeTimeout/4, func() {
			locktest.Release(t, locktest.Acquire(t, quick.Mutex("b")))
			quick.Links[1].Inject(locktest.Disconnect)
			locktest.Acquire(t, quick.Mutex("a"))
			cl.Nodes[2].Wipe()
		})
		_, err := slow.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNotAcquired)
	})
}

// One node was replaced, and the others have their data but fail to lock. Checking them again would not help.
func TestBootstrap_NotRepeatedAmongFailingNodes(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.Nodes[2].Wipe()
		c := cl.Client()
		for _, l := range c.Links[:2] {
			l.Inject(locktest.Only(node.Acquire, locktest.Reply(node.Failed(locktest.ErrReplyLost, false))))
		}
		_, err := c.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		if n := len(c.Sent(node.Acquire)); n != 2 {
			t.Errorf("%d attempts", n)
		}
	})
}

// A client that holds a lease knows that the nodes are not new.
func TestBootstrap_NotRepeatedAfterTotalDataLoss(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		l := locktest.Acquire(t, c.Mutex("a", redlock.WithTTL(time.Minute)))
		for _, n := range cl.Nodes {
			n.Wipe()
		}
		_, err := c.Mutex("b").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		locktest.Acquire(t, cl.Client().Mutex("a"))
		if l.Validity() > 0 {
			t.Error("granted twice")
		}
	})
}

// The quarantine of a master without any write counts from its start, so it is due in the first round of checks.
func TestBootstrap_IncludesLongUnusedMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cl := &locktest.Cluster{T: t}
		for i := range 3 {
			n := memnode.New(fmt.Sprint("n", i), locktest.NodeTimeout)
			n.Delay(2 * ms)
			if i > 0 {
				n.Set("cache", "data")
			}
			cl.Nodes = append(cl.Nodes, n)
		}
		time.Sleep(time.Hour)
		c := cl.Client()
		if took := locktest.Elapsed(func() { locktest.WantErr(t, c.WaitReady(t.Context()), nil) }); took > time.Second {
			t.Errorf("the masters voted after %v", took)
		}
	})
}
