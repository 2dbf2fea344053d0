package redlock_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// afterFirstRelease applies before to every call up to the first release, and after to the later ones.
func afterFirstRelease(before, after locktest.Fault) locktest.Injector {
	var released atomic.Bool
	return func(op *node.Op) locktest.Fault {
		if released.Load() {
			return after
		}
		released.Store(op.Kind == node.Release)
		return before
	}
}

// staleConnection fails a call in a way that makes the client repeat it.
var staleConnection = locktest.Fault{Vote: new(node.NotSent(locktest.ErrReplyLost)), AllowRetry: true}

// runLateRelease calls f with a function that runs work under a lock while the holder is cut off. The release, or its
// repetition, is the holder's first call to reach the masters again.
func runLateRelease(t *testing.T, f func(t *testing.T, cl *locktest.Cluster, do func(work func()) error, rival redlock.Locker)) {
	t.Helper()
	for name, reconnect := range map[string]func(*locktest.Link){
		"first":    func(l *locktest.Link) { l.Inject(nil) },
		"repeated": func(l *locktest.Link) { l.Inject(afterFirstRelease(staleConnection, locktest.Fault{})) },
	} {
		t.Run(name, func(t *testing.T) {
			runEachPair(t, func(t *testing.T, cl *locktest.Cluster, newLock, newRival locktest.Factory) {
				holder := cl.Client()
				f(t, cl, func(work func()) error {
					return redlock.Do(t.Context(), newLock(holder.Client), func(context.Context) error {
						holder.Inject(locktest.Disconnect)
						work()
						time.Sleep(heartbeat / 2) // so that no heartbeat coincides with the release
						for _, l := range holder.Links {
							reconnect(l)
						}
						return nil
					})
				}, newRival(cl.Client().Client))
			})
		})
	}
}

// The grace period is over, so anything that the release stored would make the next caller skip its work.
func TestRelease_RestartExplainsMissingLock(t *testing.T) {
	runLateRelease(t, func(t *testing.T, cl *locktest.Cluster, do func(work func()) error, next redlock.Locker) {
		locktest.WantErr(t, do(func() {
			locktest.RestartEmpty(cl.Nodes[0])
			locktest.WantErr(t, locktest.TryUnrelated(t, cl.Client()), nil)
		}), nil)
		locktest.WantTry(t, next, nil)
	})
}

func TestRelease_ReportsRivalAfterRestart(t *testing.T) {
	for name, intrude := range map[string]func(t *testing.T, cl *locktest.Cluster, rival *redlock.Lease){
		"it stays":  func(*testing.T, *locktest.Cluster, *redlock.Lease) {},
		"it leaves": func(t *testing.T, _ *locktest.Cluster, rival *redlock.Lease) { t.Helper(); locktest.Release(t, rival) },
		"its token survives another restart": func(t *testing.T, cl *locktest.Cluster, rival *redlock.Lease) {
			t.Helper()
			locktest.Release(t, rival)
			restartAll(cl, "with data")
		},
	} {
		t.Run(name, func(t *testing.T) {
			runLateRelease(t, func(t *testing.T, cl *locktest.Cluster, do func(work func()) error, rival redlock.Locker) {
				locktest.WantErr(t, do(func() {
					restartAll(cl, "empty")
					intrude(t, cl, locktest.Acquire(t, rival))
				}), redlock.ErrLeaseLost)
			})
		})
	}
}

// The rival has had only the group's last name.
func TestRelease_ReportsRivalOfAnyName(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		holder := cl.Client()
		l := locktest.Acquire(t, holder.Group([]string{"a", "b"}))
		holder.Inject(locktest.Disconnect)
		restartAll(cl, "empty")
		locktest.WantTry(t, cl.Client().Mutex("b"), nil)
		time.Sleep(heartbeat / 2) // so that no heartbeat coincides with the release
		holder.Inject(nil)
		locktest.WantErr(t, l.Release(t.Context()), redlock.ErrLeaseLost)
	})
}

// The snapshot has only the counter of a predecessor.
func TestRelease_IgnoresCounterFromBeforeRestart(t *testing.T) {
	runEachPair(t, func(t *testing.T, cl *locktest.Cluster, newLock, _ locktest.Factory) {
		l := locktest.Acquire(t, newLock(cl.Client().Client))
		time.Sleep(2*time.Second + heartbeat/2)
		locktest.RestartEmpty(cl.Nodes[0])
		cl.Nodes[0].Set(locktest.Keys(t, "a").Fence, fmt.Sprint(int64(l.Token())-1))
		locktest.WantErr(t, l.Release(t.Context()), nil)
	})
}

// The other reader has reclaimed first. It would be the rival of a writer, but the holder is a reader by now.
func TestRelease_RestartExplainsMissingDowngradedLock(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		leases := holdings()["downgraded"].acquire(t, cl)
		time.Sleep(heartbeat / 2) // so that no heartbeat coincides with the release
		restartAll(cl, "empty")
		locktest.WantErr(t, leases[1].Verify(t.Context()), nil)
		locktest.WantErr(t, leases[0].Release(t.Context()), nil)
	})
}

// Once the lock is back, the restart no longer explains its absence.
func TestRelease_ReportsLossAfterReclaim(t *testing.T) {
	runEachPair(t, func(t *testing.T, cl *locktest.Cluster, newLock, _ locktest.Factory) {
		l := locktest.Acquire(t, newLock(cl.Client().Client))
		restartAll(cl, "empty")
		locktest.WantErr(t, l.Verify(t.Context()), nil)
		locktest.Wipe(cl.Nodes)
		locktest.WantErr(t, l.Release(t.Context()), redlock.ErrLeaseLost)
	})
}

// A lock of another library leaves no token, and may be gone by the time the master is asked about the reclaim.
func TestRelease_ReportsHolderWithoutToken(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		holder := cl.Client()
		l := locktest.Acquire(t, holder.Mutex("a"))
		locktest.RestartEmpty(cl.Nodes[0])
		cl.Nodes[0].Set("lock:a", "another library")
		holder.Inject(locktest.Only(node.Reclaim, func(*node.Op) locktest.Fault {
			cl.Nodes[0].Evict("lock:a")
			return locktest.Fault{}
		}))
		locktest.WantErr(t, l.Release(t.Context()), redlock.ErrLeaseLost)
	})
}

// One of two masters has restarted empty. Each case has the faults of the two links, and the release's result.
func TestRelease_RecountsVotesAfterRestart(t *testing.T) {
	stale := func() locktest.Injector { return afterFirstRelease(staleConnection, locktest.Fault{}) }
	down := func() locktest.Injector { return locktest.Disconnect }
	for name, tt := range map[string]struct {
		restarted, other func() locktest.Injector
		want             error
	}{
		"the other is slower": {stale, func() locktest.Injector { return locktest.Latency(30 * ms) }, nil},
		"the other is down":   {stale, down, redlock.ErrNoQuorum},
		"the other's first reply is lost": {stale, func() locktest.Injector {
			return locktest.Only(node.Release, afterFirstRelease(locktest.Fault{DropReply: true}, locktest.Fault{}))
		}, redlock.ErrNoQuorum},
		"the other lacks the lock": {stale, func() locktest.Injector {
			return locktest.Only(node.Release, locktest.Reply(node.Vote{Verdict: node.Refused, Reason: node.Missing}))
		}, redlock.ErrLeaseLost},
		"the reclaim gets no vote": {
			func() locktest.Injector { return locktest.Only(node.Reclaim, locktest.DropReply) }, down, redlock.ErrLeaseLost,
		},
	} {
		for kind, pair := range rivalries() {
			t.Run(name+"/"+kind, func(t *testing.T) {
				for i := range 2 {
					locktest.Run(t, 2, func(t *testing.T, cl *locktest.Cluster) {
						holder := cl.Client()
						l := locktest.Acquire(t, pair[0](holder.Client))
						locktest.RestartEmpty(cl.Nodes[i])
						holder.Links[i].Inject(tt.restarted())
						holder.Links[1-i].Inject(tt.other())
						locktest.WantErr(t, l.Release(t.Context()), tt.want)
					})
				}
			})
		}
	}
}

// Masters that identify no process, like those behind wrapped clients, never reclaim.
func TestRelease_FailsEarlyWithoutReclaims(t *testing.T) {
	locktest.Run(t, 2, func(t *testing.T, cl *locktest.Cluster) {
		holder := cl.Client()
		holder.Inject(locktest.Only(node.Identify, locktest.Disconnect))
		l := locktest.Acquire(t, holder.Mutex("a"))
		holder.Links[0].Inject(locktest.Disconnect)
		holder.Links[1].Inject(func(op *node.Op) locktest.Fault {
			if op.Kind == node.Identify {
				return locktest.Disconnect(op)
			}
			return locktest.DropReply(op)
		})
		if took := locktest.Elapsed(func() { locktest.WantErr(t, l.Release(t.Context()), redlock.ErrNoQuorum) }); took != 0 {
			t.Errorf("the release failed after %v", took)
		}
	})
}

// A master that is down fails at once, so a release that did not wait for the other would never hear of the rival.
func TestRelease_ReportsRivalWhileOneMasterIsDown(t *testing.T) {
	for kind, pair := range rivalries() {
		t.Run(kind, func(t *testing.T) {
			for down := range 2 {
				locktest.Run(t, 2, func(t *testing.T, cl *locktest.Cluster) {
					holder := cl.Client()
					l := locktest.Acquire(t, pair[0](holder.Client))
					holder.Inject(locktest.Disconnect)
					restartAll(cl, "empty")
					locktest.Acquire(t, pair[1](cl.Client().Client))
					time.Sleep(heartbeat / 2) // so that no heartbeat coincides with the release
					holder.Links[1-down].Inject(locktest.Only(node.Release, locktest.Latency(30*ms)))
					locktest.WantErr(t, l.Release(t.Context()), redlock.ErrLeaseLost)
				})
			}
		})
	}
}

// The node timeout limits the wait for both votes, in the release and in its one repetition.
func TestRelease_BoundsWaitForHungMaster(t *testing.T) {
	for name, other := range map[string]locktest.Injector{
		"the other is healthy": nil,
		"the other is down":    locktest.Only(node.Release, locktest.Disconnect),
		"the other is stale":   locktest.Only(node.Release, func(*node.Op) locktest.Fault { return staleConnection }),
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 2, func(t *testing.T, cl *locktest.Cluster) {
				holder := cl.Client()
				l := locktest.Acquire(t, holder.Mutex("a"))
				holder.Links[0].Inject(other)
				holder.Links[1].Inject(locktest.Only(node.Release, locktest.Latency(10*locktest.NodeTimeout)))
				took := locktest.Elapsed(func() { locktest.WantErr(t, l.Release(t.Context()), redlock.ErrNoQuorum) })
				if limit := 2 * locktest.NodeTimeout; took > limit {
					t.Errorf("the release failed after %v, want at most %v", took, limit)
				}
			})
		})
	}
}
