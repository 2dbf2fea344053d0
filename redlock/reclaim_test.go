package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// heartbeat is how long a holder on a locktest.Link takes to notice a restart.
const heartbeat = 100 * ms

// holding lists leases that exist together, and a lock that they keep a rival from.
type holding struct {
	acquire func(t *testing.T, cl *locktest.Cluster) []*redlock.Lease
	rival   locktest.Factory
}

// holdAll returns a holding in which each lock has a client of its own.
func holdAll(rival locktest.Factory, locks ...locktest.Factory) holding {
	return holding{func(t *testing.T, cl *locktest.Cluster) (leases []*redlock.Lease) {
		t.Helper()
		for _, newLock := range locks {
			leases = append(leases, locktest.Acquire(t, newLock(cl.Client().Client)))
		}
		return leases
	}, rival}
}

func holdResumed(newLock locktest.Factory) holding {
	return holding{func(t *testing.T, cl *locktest.Cluster) []*redlock.Lease {
		t.Helper()
		handle, err := locktest.Acquire(t, newLock(cl.Client().Client)).Detach(t.Context())
		locktest.WantErr(t, err, nil)
		resumer, _ := newLock(cl.Client().Client).(locktest.Resumer)
		l, err := resumer.Resume(t.Context(), handle)
		locktest.WantErr(t, err, nil)
		return []*redlock.Lease{l}
	}, newLock}
}

func holdings() map[string]holding {
	kinds := locktest.AllKinds()
	mutex, permit, reader, writer := kinds["mutex"], kinds["three permits"], kinds["reader"], kinds["writer"]
	return map[string]holding{
		"mutex":          holdAll(mutex, mutex),
		"group":          holdAll(func(c *redlock.Client, _ ...redlock.Option) redlock.Locker { return c.Mutex("b") }, kinds["group"]),
		"permits":        holdAll(permit, slices.Repeat([]locktest.Factory{permit}, 3)...),
		"readers":        holdAll(writer, slices.Repeat([]locktest.Factory{reader}, 3)...),
		"writer":         holdAll(reader, writer),
		"one counter":    holdAll(writer, mutex, permit, reader), // of one name
		"resumed mutex":  holdResumed(mutex),
		"resumed permit": holdResumed(kinds["one permit"]),
		"downgraded": {func(t *testing.T, cl *locktest.Cluster) []*redlock.Lease {
			t.Helper()
			rw := cl.Client().RWMutex("a")
			l := locktest.Acquire(t, rw.Writer())
			locktest.WantErr(t, rw.Downgrade(t.Context(), l), nil)
			return []*redlock.Lease{l, locktest.Acquire(t, cl.Client().RWMutex("a").Reader())}
		}, writer},
	}
}

// restarts lists the ways in which a master comes back as another process.
var restarts = map[string]func(n *memnode.Node){
	"empty":        locktest.RestartEmpty,
	"old snapshot": locktest.DataLosses["restarted from an old snapshot"],
	"with data":    func(n *memnode.Node) { n.Stop(); n.Start() },
}

func restartAll(cl *locktest.Cluster, how string) {
	for _, n := range cl.Nodes {
		restarts[how](n)
	}
}

// rivalries has a lock of each primitive, and one that conflicts with it.
func rivalries() map[string][2]locktest.Factory {
	kinds, pairs := locktest.AllKinds(), map[string][2]locktest.Factory{}
	for lock, rival := range map[string]string{
		"mutex": "mutex", "group": "mutex", "one permit": "one permit", "reader": "writer", "writer": "reader",
	} {
		pairs[lock] = [2]locktest.Factory{kinds[lock], kinds[rival]}
	}
	return pairs
}

// runEachPair calls f for each of the rivalries, on one master and on two.
func runEachPair(t *testing.T, f func(t *testing.T, cl *locktest.Cluster, newLock, newRival locktest.Factory)) {
	t.Helper()
	for name, pair := range rivalries() {
		for masters := 1; masters <= 2; masters++ {
			t.Run(fmt.Sprint(name, "/", masters), func(t *testing.T) {
				locktest.Run(t, masters, func(t *testing.T, cl *locktest.Cluster) { f(t, cl, pair[0], pair[1]) })
			})
		}
	}
}

func TestReclaim_KeepsLeases(t *testing.T) {
	for name, h := range holdings() {
		for how := range restarts {
			for masters, prefix := range map[int]string{1: "lock", 2: ""} {
				t.Run(fmt.Sprint(name, "/", how, "/", masters), func(t *testing.T) {
					locktest.Run(t, masters, func(t *testing.T, cl *locktest.Cluster) {
						cl.Options = append(cl.Options, redlock.WithKeyPrefix(prefix))
						leases, service := h.acquire(t, cl), cl.Client()
						locktest.WantTry(t, h.rival(service.Client), redlock.ErrHeld)
						for _, rival := range []*locktest.Client{service, cl.Client()} {
							restartAll(cl, how)
							locktest.WantTry(t, h.rival(rival.Client), redlock.ErrHeld)
						}
						for _, l := range leases {
							locktest.WantErr(t, l.Verify(t.Context()), nil)
							locktest.Release(t, l)
						}
						if next := locktest.Acquire(t, h.rival(service.Client)); next.Token() <= leases[0].Token() {
							t.Errorf("token %d follows %d", next.Token(), leases[0].Token())
						}
					})
				})
			}
		}
	}
}

// The holder's own calls must not reach the new process before its reclaims do.
func TestReclaim_PrecedesOtherCalls(t *testing.T) {
	locktest.RunMainKinds(t, 1, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		l := locktest.Acquire(t, newLock(cl.Client().Client))
		locktest.RestartEmpty(cl.Nodes[0])
		locktest.WantErr(t, l.Extend(t.Context(), ttl), nil)
	})
}

// The rival's clock may be up to a second behind, so its token can be from before the restart, and below the holder's.
func TestReclaim_TellsLateHolder(t *testing.T) {
	for name, pair := range locktest.ConflictingPairs() {
		for _, rivalLeaves := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/rival leaves: ", rivalLeaves), func(t *testing.T) {
				locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
					holder := cl.ClientWithClock(locktest.SkewedClock(900 * ms))
					l := locktest.Acquire(t, pair[0](holder.Client))
					holder.Inject(locktest.Disconnect)
					locktest.RestartEmpty(cl.Nodes[0])
					rival := cl.ClientWithClock(locktest.SkewedClock(-900*ms), redlock.WithRestartGuard(false)) // does not wait
					if next := locktest.Acquire(t, pair[1](rival.Client)); rivalLeaves {
						locktest.Release(t, next)
					} else {
						defer locktest.Release(t, next)
					}
					holder.Inject(nil)
					time.Sleep(heartbeat)
					synctest.Wait()
					locktest.WantEnded(t, l, redlock.ErrLeaseLost)
				})
			})
		}
	}
}

// A writer has come and gone. Another primitive's lock is still there, as if from a file, but that must not vouch for the
// reader that shares its counter.
func TestReclaim_PresentLockHidesNoRival(t *testing.T) {
	for _, kind := range []string{"mutex", "one permit"} {
		t.Run(kind, func(t *testing.T) {
			locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
				present, missing := cl.Client(), cl.Client()
				kept := locktest.Acquire(t, locktest.ExclusiveKinds[kind](present.Client))
				lost := locktest.Acquire(t, missing.RWMutex("a").Reader())
				present.Inject(locktest.Disconnect)
				missing.Inject(locktest.Disconnect)
				locktest.Evict(cl.Nodes, ":rw:readers")
				restarts["with data"](cl.Nodes[0])
				locktest.WantTry(t, cl.Client().RWMutex("a").Writer(), nil)
				present.Inject(nil)
				locktest.WantErr(t, kept.Verify(t.Context()), nil)
				missing.Inject(nil)
				locktest.WantErr(t, lost.Verify(t.Context()), redlock.ErrLeaseLost)
			})
		})
	}
}

// The rival knows the former process, and its acquire causes its first login to the new one. It must not then reclaim that
// new lock, or its token would pass for an earlier holder's.
func TestReclaim_RivalDoesNotHideItself(t *testing.T) {
	runEachPair(t, func(t *testing.T, cl *locktest.Cluster, newLock, newRival locktest.Factory) {
		holder, rival := cl.Client(), cl.Client()
		l := locktest.Acquire(t, newLock(holder.Client))
		locktest.WantErr(t, locktest.TryUnrelated(t, rival), nil)
		holder.Inject(locktest.Disconnect)
		restartAll(cl, "empty")
		locktest.WantErr(t, locktest.TryUnrelated(t, cl.Client()), nil) // which outlasts the grace period
		next := locktest.Acquire(t, newRival(rival.Client))
		time.Sleep(2 * heartbeat)
		locktest.Release(t, next)
		holder.Inject(nil)
		locktest.WantErr(t, l.Verify(t.Context()), redlock.ErrLeaseLost)
	})
}

// The file lacks the lock, and has a later token from long before the restart. Only a lock that can be shared may have
// had another holder beside it.
func TestReclaim_TakesHigherTokenForRival(t *testing.T) {
	lost := redlock.ErrLeaseLost
	for kind, want := range map[string]error{
		"mutex": lost, "group": lost, "writer": lost, "one permit": lost, "reader": nil, "three permits": nil,
	} {
		t.Run(kind, func(t *testing.T) {
			locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
				newLock, other := locktest.AllKinds()[kind], cl.Client()
				locktest.WantErr(t, locktest.TryUnrelated(t, other), nil)
				l := locktest.Acquire(t, newLock(cl.Client().Client))
				time.Sleep(time.Second)
				cl.Nodes[0].Wipe()
				locktest.WantTry(t, newLock(other.Client), nil)
				time.Sleep(3 * time.Second)
				restartAll(cl, "with data")
				locktest.WantErr(t, l.Verify(t.Context()), want)
			})
		})
	}
}

// Primitives of one name share a counter. The one with the later token is reclaimed first.
func TestReclaim_IgnoresHigherTokenOfReclaim(t *testing.T) {
	for kind, later := range map[string]string{"mutex": "reader", "group": "reader", "writer": "mutex", "one permit": "mutex"} {
		locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
			kinds, holder := locktest.AllKinds(), cl.Client()
			l := locktest.Acquire(t, kinds[kind](holder.Client))
			other := locktest.Acquire(t, kinds[later](cl.Client().Client))
			time.Sleep(3 * time.Second)
			holder.Inject(locktest.Disconnect)
			restartAll(cl, "empty")
			locktest.WantErr(t, other.Verify(t.Context()), nil)
			holder.Inject(nil)
			locktest.WantErr(t, l.Verify(t.Context()), nil)
		})
	}
}

// The snapshot has only the counter of a predecessor.
func TestReclaim_IgnoresCounterFromBeforeRestart(t *testing.T) {
	locktest.RunMainKinds(t, 1, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		l := locktest.Acquire(t, newLock(cl.Client().Client))
		time.Sleep(2 * time.Second)
		locktest.RestartEmpty(cl.Nodes[0])
		cl.Nodes[0].Set(locktest.Keys(t, "a").Fence, fmt.Sprint(int64(l.Token())-1))
		locktest.WantErr(t, l.Verify(t.Context()), nil)
	})
}

func TestReclaim_RespectsForceRelease(t *testing.T) {
	for name, force := range map[string]func(c *redlock.Client) func(context.Context, string) error{
		"mutex":      func(c *redlock.Client) func(context.Context, string) error { return c.Mutex("a").ForceRelease },
		"one permit": func(c *redlock.Client) func(context.Context, string) error { return c.Semaphore("a", 1).ForceRelease },
	} {
		locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
			l := locktest.Acquire(t, locktest.ExclusiveKinds[name](cl.Client().Client))
			locktest.WantErr(t, force(cl.Client().Client)(t.Context(), l.Holder()), nil)
			restarts["with data"](cl.Nodes[0])
			locktest.WantErr(t, l.Verify(t.Context()), redlock.ErrLeaseLost)
		})
	}
}

// The holder dies after its reclaim. The snapshot, if any, lacks its last extension.
func TestReclaim_LockEndsWithLease(t *testing.T) {
	for _, kind := range []string{"mutex", "one permit", "writer"} {
		for _, how := range []string{"empty", "with data"} {
			locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
				newLock, holder, rival := locktest.ExclusiveKinds[kind], cl.Client(), cl.Client()
				l := locktest.Acquire(t, newLock(holder.Client))
				holder.Inject(locktest.Only(node.Extend, locktest.Reply(node.Vote{Verdict: node.Granted})))
				locktest.WantErr(t, l.Extend(t.Context(), time.Hour), nil)
				locktest.WantErr(t, l.Extend(t.Context(), time.Minute), nil)
				end := time.Now().Add(time.Minute)
				time.Sleep(ttl / 2)
				restarts[how](cl.Nodes[0])
				locktest.WantErr(t, l.Verify(t.Context()), nil)
				holder.Inject(locktest.Disconnect)
				time.Sleep(time.Until(end) - ms)
				locktest.WantTry(t, newLock(rival.Client), redlock.ErrHeld)
				time.Sleep(2 * ms)
				locktest.WantTry(t, newLock(rival.Client), nil)
			})
		}
	}
}

func TestReclaim_IsRepeatedUntilAnswered(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		holder := cl.Client()
		l := locktest.Acquire(t, holder.Mutex("a"))
		holder.Inject(locktest.Only(node.Reclaim, locktest.Disconnect))
		locktest.RestartEmpty(cl.Nodes[0])
		locktest.Acquire(t, holder.Mutex("later"))
		failed := len(holder.Sent(node.Reclaim))
		holder.Inject(nil)
		time.Sleep(time.Second)
		locktest.WantErr(t, l.Verify(t.Context()), nil)
		if n := len(holder.Sent(node.Reclaim)) - failed; n != 1 {
			t.Errorf("%d more reclaims, want 1", n)
		}
	})
}

// slowGuard accepts every token after calling itself.
type slowGuard func()

func (g slowGuard) Check(context.Context, string, fencing.Token) error {
	g()
	return nil
}

// The client logs in to the new process after the old one's grant, but before that has become a lease.
func TestReclaim_CoversAcquireInProgress(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		holder := cl.Client()
		locktest.Acquire(t, holder.Mutex("other")) // for its heartbeats
		l := locktest.Acquire(t, holder.Mutex("a", redlock.WithFence(slowGuard(func() {
			locktest.RestartEmpty(cl.Nodes[0])
			time.Sleep(3 * heartbeat)
		}))))
		locktest.WantTry(t, cl.Client().Mutex("a"), redlock.ErrHeld)
		locktest.WantErr(t, l.Verify(t.Context()), nil)
	})
}

func TestReclaim_ReleaseInFlightLeavesNothing(t *testing.T) {
	locktest.RunMainKinds(t, 1, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
		holder := cl.Client()
		l := locktest.Acquire(t, newLock(holder.Client))
		holder.Inject(locktest.Only(node.Reclaim, func(*node.Op) locktest.Fault { return locktest.Fault{Late: time.Second} }))
		locktest.RestartEmpty(cl.Nodes[0])
		time.Sleep(heartbeat + 2*locktest.NodeTimeout)
		_ = l.Release(t.Context()) // which overtakes the reclaim
		time.Sleep(2 * time.Second)
		locktest.WantTry(t, newLock(cl.Client().Client), nil)
	})
}

func TestReclaim_LogsOneLine(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		c := cl.Client(log.Option())
		locktest.WantTry(t, c.Mutex("a"), nil)
		locktest.RestartEmpty(cl.Nodes[0]) // without leases
		for _, name := range []string{"a", "b", "c"} {
			locktest.Acquire(t, c.Mutex(name))
		}
		locktest.RestartEmpty(cl.Nodes[0])
		cl.Nodes[0].Set("lock:b", "another library")
		time.Sleep(heartbeat)
		locktest.WantLines(t, log.Since(0),
			`level=WARN msg="redlock: lease lost" name=b reason="n1 was restarted or replaced, and may have granted the lock to another caller"`,
			`level=INFO msg="redlock: locks were reclaimed from a restarted or replaced master" node=n1 kept=2 lost=1`)
	})
}

func TestReclaim_OnlyByDefaultWithFewMasters(t *testing.T) {
	for name, tt := range map[string]struct {
		masters  int
		option   redlock.ClientOption
		reclaims bool
	}{
		"one": {1, nil, true}, "two": {2, nil, true}, "three": {3, nil, false},
		"guard on": {1, redlock.WithRestartGuard(true), false}, "guard off": {1, redlock.WithRestartGuard(false), false},
	} {
		locktest.Run(t, tt.masters, func(t *testing.T, cl *locktest.Cluster) {
			locktest.Evict(cl.Nodes, ":grace")
			c, began := cl.Client(tt.option), time.Now()
			locktest.Acquire(t, c.Mutex("a"))
			waited := time.Since(began) > 0
			locktest.RestartEmpty(cl.Nodes[0])
			time.Sleep(time.Second)
			hasKey := slices.ContainsFunc(cl.Nodes[0].Keys(), func(key string) bool { return strings.HasSuffix(key, ":grace") })
			if reclaimed := len(c.Sent(node.Reclaim)) > 0; reclaimed != tt.reclaims || waited != tt.reclaims || hasKey != tt.reclaims {
				t.Errorf("%s: reclaimed: %v, waited: %v, stored the grace period: %v", name, reclaimed, waited, hasKey)
			}
		})
	}
}
