package redlock_test

import (
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// With these counters, the maximum of INCR alone would drop from 101 to 7.
func TestToken_IncreasesWithDivergedCounters(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.Options = locktest.Unguarded
		ahead := int64(1) << 52
		lift := &node.Op{
			Kind:       node.Acquire,
			Keys:       []node.Keys{locktest.Keys(t, "a")},
			Holder:     "other",
			TTL:        time.Second,
			Floor:      time.Now().UnixMicro(),
			CounterTTL: time.Hour,
		}
		if v := nodetest.Ask(cl.Nodes[0], lift); v.Verdict != node.Granted {
			t.Fatal(v)
		}
		nodetest.Ask(cl.Nodes[0], &node.Op{
			Kind:       node.Raise,
			Keys:       []node.Keys{locktest.Keys(t, "a")},
			Holder:     "other",
			Token:      ahead,
			CounterTTL: time.Hour,
		})
		time.Sleep(2 * time.Second)
		c := cl.Client()
		var last fencing.Token
		for i := range 9 {
			cl.Nodes[i%3].Stop()
			l := locktest.Acquire(t, c.Mutex("a"))
			if l.Token() <= last || (i == 1 && int64(l.Token()) <= ahead) {
				t.Errorf("round %d: token %d after %d", i, l.Token(), last)
			}
			last = l.Token()
			cl.Nodes[i%3].Start()
			locktest.Release(t, l)
			time.Sleep(ttl)
		}
	})
}

func TestToken_IncreasesAfterMinorityDataLoss(t *testing.T) {
	locktest.Run(t, 5, func(t *testing.T, cl *locktest.Cluster) {
		cl.Options = locktest.Unguarded
		c := cl.Client()
		var last fencing.Token
		for i := range 50 {
			l := locktest.Acquire(t, c.Mutex("a"))
			if l.Token() <= last {
				t.Errorf("round %d: token %d after %d", i, l.Token(), last)
			}
			last = l.Token()
			cl.Nodes[i%5].Wipe()
			cl.Nodes[(i+1)%5].Wipe()
			if i%2 == 0 {
				locktest.WantErr(t, l.Extend(t.Context(), ttl), nil)
			}
			locktest.Release(t, l)
		}
	})
}

func TestToken_CounterExpiresAfterIdleTTL(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithFenceIdleTTL(time.Minute))
		l := locktest.Acquire(t, c.Mutex("a"))
		locktest.Release(t, l)
		time.Sleep(time.Minute)
		if n := len(cl.LeakedKeys()) + len(cl.Keys(locktest.IsCounterKey)); n != 3 {
			t.Errorf("%d counters after the idle TTL since the release, want 3: it counts from the end of the lease", n)
		}
		time.Sleep(ttl + time.Second)
		if left := cl.Keys(func(string) bool { return true }); len(left) > 0 {
			t.Errorf("leaked keys: %q", left)
		}
		if next := locktest.Acquire(t, c.Mutex("a")); next.Token() <= l.Token() {
			t.Errorf("token %d after %d, whose counter had expired", next.Token(), l.Token())
		}
	})
}

func TestToken_CounterPersistsWhileHeld(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Acquire(t, cl.Client(redlock.WithFenceIdleTTL(redlock.MinDuration), redlock.WithAutoExtend(true)).Mutex("a"))
		for range 200 {
			time.Sleep(ttl / 7)
			if n := len(cl.Keys(locktest.IsCounterKey)); n != 3 {
				t.Fatalf("%d counters while the lock is held", n)
			}
		}
	})
}

func TestToken_PersistentCounterStaysPersistent(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Release(t, locktest.Acquire(t, cl.Client(redlock.WithFenceIdleTTL(0)).Mutex("a")))
		l := locktest.Acquire(t, cl.Client(redlock.WithFenceIdleTTL(time.Second)).Mutex("a"))
		locktest.WantErr(t, l.Extend(t.Context(), time.Second), nil)
		locktest.Release(t, l)
		time.Sleep(10 * 365 * 24 * time.Hour)
		if n := len(cl.Keys(locktest.IsCounterKey)); n != 3 {
			t.Errorf("%d counters after ten years, want 3", n)
		}
	})
}

func TestToken_NoExtraRoundUncontended(t *testing.T) {
	kinds := maps.Clone(locktest.ExclusiveKinds)
	kinds["most permits"] = withPermits(redlock.MaxPermits)
	for kind, newLock := range kinds {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			c := cl.Client()
			for range 10 {
				locktest.Release(t, locktest.Acquire(t, newLock(c.Client)))
			}
			for _, l := range c.Links {
				if l.Calls() != 20 {
					t.Errorf("%s: %d calls for ten leases, want an acquire and a release for each", kind, l.Calls())
				}
			}
		})
	}
}

func TestToken_FailedRaiseRollsBack(t *testing.T) {
	tests := map[string]struct {
		raise locktest.Injector
		want  error
	}{
		"raise fails":          {locktest.Reply(node.Failed(locktest.ErrReplyLost, false)), redlock.ErrNoQuorum},
		"raise cannot be sent": {locktest.Disconnect, redlock.ErrNoQuorum},
		"raise reply is lost":  {locktest.DropReply, redlock.ErrNoQuorum},
		"lock is gone": {
			locktest.Reply(node.Vote{Verdict: node.Refused, Reason: node.Missing, Delivery: node.Replied}),
			redlock.ErrNotAcquired,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				locktest.ScatterCounters(t, cl)
				c := cl.Client()
				c.Inject(locktest.Only(node.Raise, test.raise))
				l, err := c.Mutex("a", redlock.WithRetry(redlock.RetryPolicy{Attempts: 1})).Acquire(t.Context())
				if len(c.Links[0].Sent(node.Raise))+len(c.Links[1].Sent(node.Raise)) == 0 {
					t.Fatal("nothing was raised, the counters agree")
				}
				if l != nil {
					t.Errorf("a lease with token %d", l.Token())
				}
				locktest.WantErr(t, err, test.want)
				time.Sleep(2 * locktest.NodeTimeout)
				cl.WantFree()
			})
		})
	}
}

// Three nodes backed by one master draw three different numbers, so no quorum ever agrees on the highest.
func TestToken_UnsettledFailsFast(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.Nodes[1], cl.Nodes[2] = cl.Nodes[0].Connect(locktest.NodeTimeout), cl.Nodes[0].Connect(locktest.NodeTimeout)
		c := cl.Client()
		if took := locktest.Elapsed(func() {
			_, err := c.Mutex("a").TryAcquire(t.Context())
			locktest.WantErr(t, err, redlock.ErrNotAcquired)
		}); took > maxTry(0) {
			t.Errorf("took %v, node timeout is %v", took, locktest.NodeTimeout)
		}
		cl.WantFree()
	})
}

func TestToken_LateRaiseCannotPassSuccessor(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.ScatterCounters(t, cl)
		slow := cl.Client(redlock.WithTTL(time.Second))
		var stuck atomic.Bool
		slow.Inject(func(op *node.Op) locktest.Fault {
			if op.Kind == node.Raise || stuck.Load() {
				stuck.Store(true)
				return locktest.Fault{Late: 2 * time.Second}
			}
			return locktest.Fault{}
		})
		_, err := slow.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		time.Sleep(3 * time.Second)
		locktest.WantErr(t, l.Verify(t.Context()), nil)
		locktest.Release(t, l)
		if next := locktest.Acquire(t, cl.Client().Mutex("a")); next.Token() <= l.Token() {
			t.Errorf("token %d after %d", next.Token(), l.Token())
		}
	})
}

// All primitives of a name share one counter, across changing quorums and clocks.
func TestToken_IncreasesAcrossPrimitives(t *testing.T) {
	for _, n := range []int{3, 5} {
		locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
			cl.Options = locktest.Unguarded
			var last fencing.Token
			for i := range locktest.Size(200, 60) {
				c := cl.ClientWithClock(locktest.SkewedClock(time.Duration(i%7-3) * time.Hour))
				down := cl.Nodes[i%n]
				down.Stop()
				lk := []redlock.Locker{
					c.Mutex("a"), c.Group([]string{"a", "b"}), c.Semaphore("a", 7), c.RWMutex("a").Reader(),
					c.RWMutex("a").Writer(), c.Mutex("a", redlock.WithFair(true)), c.Semaphore("a", 1),
					c.Group([]string{"0", "a"}, redlock.WithFair(true)),
				}[i%8]
				l := locktest.Acquire(t, lk)
				if l.Token() <= last {
					t.Errorf("%d: token %d after %d", i, l.Token(), last)
				}
				last = l.Token()
				locktest.Release(t, l)
				down.Start()
				_ = c.Close()
			}
		})
	}
}

// I3 holds for any quorums and client clocks if no counter is lost. The simulation covers many more schedules.
func TestToken_IncreasesOverRandomQuorums(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	locktest.WarmUp(t, locktest.Open(t, servers), servers)
	const turns = 50
	chk := locktest.NewChecker(t, randtest.Seed(t))
	var wg sync.WaitGroup
	for i := range 8 {
		off := []time.Duration{
			0, time.Hour, -time.Hour, 900 * time.Millisecond, -900 * time.Millisecond, time.Minute, -time.Minute, 0,
		}[i]
		c := locktest.OpenSkewed(t, servers, off, redlock.WithRetry(redlock.RetryPolicy{Delay: 2 * time.Millisecond}))
		wg.Go(func() {
			for range turns {
				l := locktest.Acquire(t, c.Mutex("doc"))
				chk.Granted(locktest.Grant{Lease: l}, 0)
				chk.Ended(l)
				locktest.Release(t, l)
			}
		})
	}
	stop := rotateQuorums(servers, randtest.New(t))
	wg.Wait()
	stop()
	if n := chk.Count(); n != 8*turns {
		t.Errorf("%d leases, want %d", n, 8*turns)
	}
}

// I3 holds after counters expire, and after a minority is wiped while the lock is free.
func TestToken_IncreasesAfterCounterLoss(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := locktest.Open(t, servers, redlock.WithRestartGuard(false), redlock.WithNodeTimeout(100*time.Millisecond))
	locktest.WarmUp(t, c, servers)
	chk := locktest.NewChecker(t, randtest.Seed(t))
	m := c.Mutex("doc", redlock.WithTTL(time.Second), redlock.WithFenceIdleTTL(20*time.Millisecond))
	lease := func() {
		l := locktest.Acquire(t, m)
		chk.Granted(locktest.Grant{Lease: l}, 0)
		chk.Ended(l)
		_ = l.Release(t.Context()) // may have expired on a busy machine
	}
	for i := range 12 {
		lease()
		servers[i%3].DB.FlushAll(t.Context())
		lease()
	}
	redistest.Eventually(t, "the counters have expired", func() bool {
		return len(servers[0].Keys("*doc*"))+len(servers[1].Keys("*doc*"))+len(servers[2].Keys("*doc*")) == 0
	})
	lease()
}

// rotateQuorums makes a different master fail every few milliseconds.
func rotateQuorums(servers []*redistest.Server, rnd *rand.Rand) (stop func()) {
	below := drift.Rand(rnd.Int64N).Below
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			s := servers[rnd.IntN(len(servers))]
			s.Freeze()
			time.Sleep(below(5 * ms))
			s.Thaw()
			select {
			case <-done:
				return
			case <-time.After(below(5 * ms)):
			}
		}
	}()
	return func() { close(done); <-ended }
}

// The two live masters draw different numbers, and one of them has issued the first token that is then requested.
func TestToken_CollisionDoesNotAwaitHungMaster(t *testing.T) {
	locktest.RunEachKind(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		c := cl.ClientWithClock(locktest.SkewedClock(time.Hour)) // so that the masters use their own time
		cl.Nodes[2].Freeze()
		locktest.WantErr(t, locktest.TryUnrelated(t, c), nil)
		time.Sleep(time.Second) // until those calls have timed out
		collided := false
		c.Links[0].Inject(locktest.Only(node.Raise, func(op *node.Op) (f locktest.Fault) {
			if !collided {
				collided, f.Vote = true, &node.Vote{Verdict: node.Refused, Reason: node.Outbid, Number: op.Token}
			}
			return f
		}))
		c.Links[1].Inject(locktest.Latency(ms))
		if d := locktest.Elapsed(func() { locktest.Acquire(t, newLock(c.Client)) }); !collided || d > 10*ms {
			t.Errorf("acquired after %v, with a collision: %v", d, collided)
		}
	})
}

func TestToken_CounterOutlastsLockByAnHour(t *testing.T) {
	for minHold, lasts := range map[time.Duration]time.Duration{0: ttl, 5 * time.Hour: 5 * time.Hour} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			m := cl.Client().Mutex("a", redlock.WithMinHold(minHold))
			l := locktest.Acquire(t, m)
			locktest.Release(t, l)
			time.Sleep(lasts + time.Hour - time.Second)
			if status, err := m.Inspect(t.Context()); err != nil || status.Token != l.Token() {
				t.Errorf("minimum hold %v: %+v, %v; want token %d", minHold, status, err, l.Token())
			}
			time.Sleep(2 * time.Second)
			if left := cl.Keys(locktest.IsCounterKey); len(left) > 0 {
				t.Errorf("minimum hold %v: %q remain", minHold, left)
			}
		})
	}
}
