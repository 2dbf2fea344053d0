package redlock_test

import (
	"context"
	"errors"
	"fmt"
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

func TestRelease_FreesEveryNode(t *testing.T) {
	locktest.Run(t, 5, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Mutex("a", redlock.WithAutoExtend(true)))
		time.Sleep(ttl)
		locktest.WantElapsed(t, 0, func() { locktest.Release(t, l) })
		locktest.WantEnded(t, l, redlock.ErrReleased)
		if c := context.Cause(l.Context()); errors.Is(c, redlock.ErrLeaseLost) {
			t.Errorf("cause %v, want no lease loss", c)
		}
		cl.WantFree()
		if leaked := cl.LeakedKeys(); len(leaked) > 0 {
			t.Errorf("leaked keys: %q", leaked)
		}
		locktest.Acquire(t, cl.Client().Mutex("a"))
	})
}

func TestRelease_IgnoresCancellation(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, n := range cl.Nodes {
			n.Delay(locktest.NodeTimeout / 2)
		}
		ctx, cancel := context.WithCancel(t.Context())
		l, err := cl.Client().Mutex("a").Acquire(ctx)
		locktest.WantErr(t, err, nil)
		cancel()
		if err := l.Context().Err(); err != nil {
			t.Errorf("canceling the acquire context ended the lease: %v", err)
		}
		locktest.WantErr(t, l.Release(ctx), nil)
		cl.WantFree()
	})
}

func TestRelease_Idempotent(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		l := locktest.Acquire(t, c.Mutex("a"))
		locktest.Release(t, l)
		next := locktest.Acquire(t, c.Mutex("a"))
		calls := c.Links[0].Calls()
		locktest.WantErr(t, l.Release(t.Context()), redlock.ErrReleased, locktest.Not(redlock.ErrLeaseLost, redlock.ErrNoQuorum))
		if n := c.Links[0].Calls(); n != calls {
			t.Errorf("the second release sent %d calls", n-calls)
		}
		locktest.WantErr(t, next.Verify(t.Context()), nil)
		locktest.WantEnded(t, l, redlock.ErrReleased)
	})
}

func TestRelease_ConcurrentCallsReleaseOnce(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, n := range cl.Nodes {
			n.Delay(locktest.NodeTimeout / 2)
		}
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		var mu sync.Mutex
		var wg sync.WaitGroup
		var freed int
		for range 20 {
			wg.Go(func() {
				err := l.Release(t.Context())
				locktest.WantEnded(t, l, redlock.ErrReleased)
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					freed++
				} else if !errors.Is(err, redlock.ErrReleased) {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if freed != 1 {
			t.Errorf("%d of 20 releases freed the lock", freed)
		}
		cl.WantFree()
	})
}

func TestRelease_ExpiredLeaseReportsLoss(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		for _, n := range cl.Nodes {
			n.Freeze()
		}
		time.Sleep(ttl + time.Second)
		d := locktest.Elapsed(func() {
			locktest.WantErr(t, l.Release(t.Context()), redlock.ErrLeaseLost, locktest.Not(redlock.ErrReleased))
		})
		if d > locktest.NodeTimeout {
			t.Errorf("took %v", d)
		}
		locktest.WantEnded(t, l, redlock.ErrLeaseLost)
	})
}

func TestRelease_PreservesNextHolder(t *testing.T) {
	tests := map[string]struct {
		lose  func(t *testing.T, cl *locktest.Cluster, l *redlock.Lease)
		cause error
	}{
		"taken after the expiry": {func(_ *testing.T, _ *locktest.Cluster, l *redlock.Lease) {
			time.Sleep(time.Until(l.Until()) + time.Second)
		}, redlock.ErrLeaseLost},
		"taken over unnoticed": {
			func(t *testing.T, cl *locktest.Cluster, l *redlock.Lease) { locktest.DeleteLocks(t, cl.Nodes, l) },
			redlock.ErrReleased,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				l := locktest.Acquire(t, cl.Client().Mutex("a"))
				test.lose(t, cl, l)
				next := locktest.Acquire(t, cl.Client().Mutex("a", redlock.WithTTL(time.Minute)))
				locktest.WantErr(t, l.Release(t.Context()), redlock.ErrLeaseLost, locktest.Not(redlock.ErrReleased))
				locktest.WantEnded(t, l, test.cause)
				locktest.WantErr(t, next.Verify(t.Context()), nil)
				cl.WantLocks(3)
				for _, n := range cl.Nodes {
					if d := locktest.LockTTL(t, n, "a"); d != time.Minute {
						t.Errorf("%s keeps the next lease for %v", n, d)
					}
				}
			})
		})
	}
}

func TestRelease_ToleratesMinorityLoss(t *testing.T) {
	locktest.Run(t, 5, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		for _, n := range cl.Minority() {
			locktest.DeleteLock(t, n, l)
			locktest.SetLock(t, n, "a", "foreign", time.Minute)
		}
		locktest.Release(t, l)
		cl.WantLocks(2)
	})
}

func TestRelease_ReportsMajorityLoss(t *testing.T) {
	locktest.Run(t, 5, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		locktest.DeleteLocks(t, cl.Majority(), l)
		locktest.WantErr(t, l.Release(t.Context()), redlock.ErrLeaseLost, locktest.Not(redlock.ErrReleased, redlock.ErrNoQuorum))
		locktest.WantEnded(t, l, redlock.ErrReleased) // the lease was released before the loss was found
		cl.WantFree()
	})
}

// Whatever its fault during the release, a node is clean within a second of recovering.
func TestRelease_RetriesOnRecoveredNodes(t *testing.T) {
	tests := map[string]struct{ fail, heal func(n *memnode.Node) }{
		"frozen":  {(*memnode.Node).Freeze, (*memnode.Node).Thaw},
		"stopped": {(*memnode.Node).Stop, (*memnode.Node).Start},
		"slow":    {func(n *memnode.Node) { n.Delay(3 * locktest.NodeTimeout) }, func(n *memnode.Node) { n.Delay(0) }},
	}
	for name, test := range tests {
		for _, when := range []struct{ early, late int }{{1, 0}, {0, 1}, {0, 2}, {0, 3}, {1, 3}} {
			t.Run(fmt.Sprintf("%s: %d before the acquire, %d while held", name, when.early, when.late), func(t *testing.T) {
				locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
					for _, n := range cl.Nodes[:when.early] {
						test.fail(n)
					}
					l := locktest.Acquire(t, cl.Client().Mutex("a"))
					for _, n := range cl.Nodes[when.early:max(when.early, when.late)] {
						test.fail(n)
					}
					err := l.Release(t.Context())
					if (when.late > 1) != errors.Is(err, redlock.ErrNoQuorum) {
						t.Errorf("released: %v", err)
					}
					time.Sleep(ttl / 2)
					for _, n := range cl.Nodes {
						test.heal(n)
					}
					time.Sleep(300 * time.Millisecond)
					cl.WantFree()
					time.Sleep(2 * ttl)
					if leaked := cl.LeakedKeys(); len(leaked) > 0 {
						t.Errorf("leaked keys: %q", leaked)
					}
				})
			})
		}
	}
}

func TestRelease_FreesLockDespiteLostReplies(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		l := locktest.Acquire(t, c.Mutex("a"))
		c.Inject(locktest.DropReply)
		locktest.WantErr(t, l.Release(t.Context()), redlock.ErrNoQuorum, locktest.Not(redlock.ErrLeaseLost))
		c.Inject(nil)
		next := locktest.Acquire(t, c.Mutex("a"))
		time.Sleep(ttl / 2) // background retries must not affect the next lease
		locktest.WantErr(t, next.Verify(t.Context()), nil)
	})
}

func TestRelease_WaitsForExtensionInFlight(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		for _, n := range cl.Nodes {
			n.Delay(locktest.NodeTimeout / 2)
		}
		extended := make(chan error, 1)
		go func() { extended <- l.Extend(t.Context(), 2*ttl) }()
		synctest.Wait()
		locktest.WantElapsed(t, locktest.NodeTimeout, func() { locktest.Release(t, l) })
		locktest.WantErr(t, <-extended, nil)
		locktest.WantEnded(t, l, redlock.ErrReleased)
		cl.WantFree()
	})
}

// The context has no effect. The bound is one node timeout for the extension in flight and one for the release.
func TestRelease_BoundedByNodeTimeouts(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		for _, n := range cl.Majority() {
			n.Freeze()
		}
		go func() { _ = l.Extend(t.Context(), ttl) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), locktest.NodeTimeout/2)
		defer cancel()
		locktest.WantElapsed(t, 2*locktest.NodeTimeout, func() { locktest.WantErr(t, l.Release(ctx), redlock.ErrNoQuorum) })
	})
}

func TestRelease_NotUndoneByExtend(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		for _, n := range cl.Nodes {
			n.Delay(locktest.NodeTimeout / 2)
		}
		released := make(chan error, 1)
		go func() { released <- l.Release(t.Context()) }()
		synctest.Wait()
		locktest.WantErr(t, l.Extend(t.Context(), ttl), redlock.ErrReleased, locktest.Not(redlock.ErrLeaseLost))
		locktest.WantErr(t, <-released, nil)
		locktest.WantErr(t, l.Verify(t.Context()), redlock.ErrReleased)
		cl.WantFree()
	})
}

func TestRelease_RacesWithExpiry(t *testing.T) {
	for early := time.Duration(0); early <= 60*time.Millisecond; early += 10 * time.Millisecond {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			l := locktest.Acquire(t, cl.Client().Mutex("a", redlock.WithTTL(time.Second)))
			for _, n := range cl.Nodes {
				n.Delay(50 * time.Millisecond)
			}
			time.Sleep(l.Validity() - early)
			if err := l.Release(t.Context()); err != nil {
				locktest.WantErr(t, err, redlock.ErrLeaseLost, locktest.Not(redlock.ErrNoQuorum))
			}
			locktest.WantEnded(t, l, nil)
			time.Sleep(locktest.NodeTimeout)
			cl.WantFree()
		})
	}
}

// A missing key is no evidence that the node held the lock until the release.
func TestRelease_MissingOnMajorityIsLoss(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.Nodes[2].Stop()
		l := locktest.Acquire(t, cl.Client().Mutex("a"))
		cl.Nodes[1].Wipe()
		locktest.WantErr(t, l.Release(t.Context()), redlock.ErrLeaseLost)
		cl.WantFree()
	})
}

// Two of the three nodes that store the lease fail. The lock is still free on three of five.
func TestRelease_BareQuorumToleratesMinorityFailure(t *testing.T) {
	for name, fail := range locktest.NodeFaults {
		if name == "wiped" {
			continue // a wiped node replies, which proves a loss
		}
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 5, func(t *testing.T, cl *locktest.Cluster) {
				for _, n := range cl.Minority() {
					locktest.SetLock(t, n, "a", "foreign", ttl)
				}
				l := locktest.Acquire(t, cl.Client().Mutex("a"))
				fail(cl.Nodes[2])
				fail(cl.Nodes[3])
				if d := locktest.Elapsed(func() { locktest.Release(t, l) }); d > locktest.NodeTimeout {
					t.Errorf("took %v", d)
				}
			})
		})
	}
}

// One node fails during the acquire and another during the release. Two of three confirm that the lock is free, so this
// is not an outage.
func TestRelease_ToleratesChangingMinority(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		c.Links[1].Inject(locktest.Only(node.Acquire,
			locktest.Reply(node.Failed(errors.New("OOM command not allowed"), false))))
		l := locktest.Acquire(t, c.Mutex("a"))
		cl.Nodes[2].Stop()
		locktest.Release(t, l)
	})
}

// Any node error may clear before the lock expires, so the release is retried.
func TestRelease_RetriesAfterNodeError(t *testing.T) {
	for _, kind := range []string{"release", "withdrawal"} {
		t.Run(kind, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client()
				c.Inject(locktest.Only(node.Release,
					locktest.Reply(node.Failed(errors.New("NOPERM no right to run scripts"), true))))
				if kind == "release" {
					locktest.WantErr(t, locktest.Acquire(t, c.Mutex("a")).Release(t.Context()), redlock.ErrNoQuorum)
				} else {
					ctx, cancel := context.WithTimeout(t.Context(), locktest.NodeTimeout/2)
					defer cancel()
					for _, n := range cl.Nodes {
						n.Delay(locktest.NodeTimeout)
					}
					_, err := c.Mutex("a").Acquire(ctx)
					locktest.WantErr(t, err, context.DeadlineExceeded)
					time.Sleep(locktest.NodeTimeout)
				}
				cl.WantLocks(3)
				time.Sleep(300 * time.Millisecond)
				c.Inject(nil)
				time.Sleep(time.Second)
				cl.WantFree()
			})
		})
	}
}

// A proxy delivers an acquire after its timeout. It must not outlive the release.
func TestRelease_CancelsLateAcquire(t *testing.T) {
	t.Parallel()
	const timeout = 500 * ms
	servers := redistest.Start(t, 3)
	proxy := redistest.NewSlowProxy(t, servers[2].Addr)
	urls := redistest.URLs(servers)
	urls[2] = "redis://" + proxy.Addr
	c := locktest.OpenURLs(t, urls, redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(timeout))
	locktest.WarmUp(t, c, servers)
	proxy.Set(3 * timeout)
	for i := range 20 {
		l := locktest.Acquire(t, c.Mutex(fmt.Sprint("late", i)))
		_ = l.Release(t.Context()) // on a busy machine, it times out and is retried
	}
	proxy.Set(0)()
	locktest.AwaitNoLocks(t, servers)
}

// A cluster client that was passed to New may have a read timeout of minutes, or none.
func TestRelease_DoesNotOutwaitRenewal(t *testing.T) {
	for name, end := range map[string]func(*redlock.Client, *redlock.Lease) error{
		"Release":  func(_ *redlock.Client, l *redlock.Lease) error { return l.Release(context.Background()) },
		"Shutdown": func(c *redlock.Client, _ *redlock.Lease) error { return c.Shutdown(context.Background()) },
	} {
		locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
			var events locktest.Recorder
			c := cl.Client(redlock.WithObserver(events.Observe))
			lease := locktest.Acquire(t, c.Mutex("a", redlock.WithTTL(time.Minute), redlock.WithAutoExtend(true)))
			c.Inject(locktest.Latency(time.Hour))
			for len(c.Sent(node.Extend)) == 0 {
				time.Sleep(time.Millisecond)
			}
			began := time.Now()
			locktest.WantErr(t, end(c.Client, lease), redlock.ErrNoQuorum)
			released, _ := locktest.FilterEvents[redlock.ReleaseEvent](events.Since(0))[0].(redlock.ReleaseEvent)
			if took := released.Time.Sub(began); took > 2*locktest.NodeTimeout+time.Millisecond {
				t.Errorf("%s: the release has ended after %v", name, took)
			}
			time.Sleep(2 * time.Hour) // for the calls in flight
		})
	}
}

func TestRelease_LogsLossThatItFinds(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		c := cl.Client(log.Option())
		lost := locktest.Acquire(t, c.Mutex("lost"))
		locktest.Acquire(t, c.Mutex("kept"))
		locktest.DeleteLocks(t, cl.Nodes, lost)
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(lost.Release(ctx))
		locktest.WantErr(t, c.Shutdown(ctx), nil) // its cause says nothing about the other lease
		losses := slices.DeleteFunc(log.Since(0), func(line string) bool { return strings.Contains(line, "a release failed") })
		locktest.WantLines(t, losses, `level=WARN msg="redlock: lease lost" name=lost `+
			`reason="the release found that most masters no longer had it (n1: refused, not held)"`)
	})
}
