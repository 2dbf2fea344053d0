package redlock_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

var resumableKinds = map[string]func(c *locktest.Client) locktest.Resumer{
	"mutex":  func(c *locktest.Client) locktest.Resumer { return c.Mutex("a", longTTL) },
	"permit": func(c *locktest.Client) locktest.Resumer { return c.Semaphore("a", 1, longTTL) },
}

// A short-lived client returns the lock while one master of a rollout is down, so that master reloads it.
func TestLongLock_ResumedHolderIsNotCopied(t *testing.T) {
	for kind, lockOf := range resumableKinds {
		for masters := 3; masters <= 5; masters++ {
			t.Run(fmt.Sprint(kind, masters), func(t *testing.T) {
				locktest.RunWithDefaultMaxTTL(t, masters, func(t *testing.T, cl *locktest.Cluster) {
					handle := mustDetach(t, locktest.Acquire(t, lockOf(cl.Client())))
					synctest.Wait()
					cl.Nodes[0].Stop()
					webhook := cl.Client()
					locktest.Release(t, wantResume(t, lockOf(webhook), handle, nil))
					_ = webhook.Close()
					for _, n := range cl.Nodes {
						restartWithData(t, cl, n)
					}
					locktest.WantTry(t, lockOf(cl.Client()), nil)
					wantResume(t, lockOf(cl.Client()), handle, redlock.ErrLeaseLost)
				})
			})
		}
	}
}

// A repair checks only the tombstone of a group's first name, so it restores the second.
func TestLongLock_CopiedDespiteForceReleaseOfOneName(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, cl.Client().Group([]string{"a", "b"}, longTTL))
		synctest.Wait()
		locktest.WantErr(t, clientOfFirstMaster(cl, node.Release).Mutex("b").ForceRelease(t.Context(), l.Holder()), redlock.ErrNoQuorum)
		locktest.WantErr(t, l.Extend(t.Context(), time.Hour), nil)
		synctest.Wait()
		locktest.DeleteMember(t, cl.Nodes[2], l, "b") // which leaves a bare quorum
		locktest.WantErr(t, l.Verify(t.Context()), nil)
		restartWithOnlyTombstones(t, cl, cl.Nodes[0])
		locktest.WantTry(t, cl.Client().Mutex("b"), redlock.ErrNotAcquired)
	})
}

// The ForceRelease looks for a writer, which has become a reader when it arrives.
func TestLongLock_CopiedDespiteForceReleaseDuringDowngrade(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		holder, admin := cl.Client(), cl.Client()
		holder.Links[2].Inject(locktest.Disconnect)
		admin.Inject(locktest.Only(node.Release, locktest.Latency(10*ms)))
		rw := holder.RWMutex("a", longTTL)
		l := locktest.Acquire(t, rw.Writer())
		go func() { _ = admin.RWMutex("a").ForceRelease(t.Context(), l.Holder()) }()
		time.Sleep(5 * ms)
		locktest.WantErr(t, rw.Downgrade(t.Context(), l), nil)
		time.Sleep(time.Second)
		locktest.WantErr(t, l.Verify(t.Context()), nil)
		restartWithOnlyTombstones(t, cl, cl.Nodes[0])
		locktest.WantTry(t, cl.Client().RWMutex("a").Writer(), redlock.ErrNotAcquired)
	})
}

func TestLongLock_CopiedDespiteFailedResume(t *testing.T) {
	for kind, lockOf := range resumableKinds {
		t.Run(kind, func(t *testing.T) {
			locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				holder := cl.Client()
				holder.Links[2].Inject(locktest.Disconnect)
				handle := mustDetach(t, locktest.Acquire(t, lockOf(holder)))
				wantResume(t, lockOf(clientOfFirstMaster(cl, node.Acquire)), handle, redlock.ErrNoQuorum)
				time.Sleep(time.Second)
				restartWithOnlyTombstones(t, cl, cl.Nodes[0])
				locktest.WantTry(t, lockOf(cl.Client()), redlock.ErrNotAcquired)
				wantResume(t, lockOf(cl.Client()), handle, nil)
			})
		})
	}
}

// clientOfFirstMaster returns a client whose operations of one kind reach no other master.
func clientOfFirstMaster(cl *locktest.Cluster, kind node.Kind) *locktest.Client {
	c := cl.Client()
	c.Inject(locktest.Only(kind, locktest.Disconnect))
	c.Links[0].Inject(locktest.Latency(ms)) // sent at once, so that a rollback cannot cancel it
	return c
}

// restartWithData restarts a master, and waits until it votes.
func restartWithData(t *testing.T, cl *locktest.Cluster, n *memnode.Node) {
	t.Helper()
	n.Stop()
	n.Start()
	c := cl.Client()
	locktest.WantErr(t, locktest.TryUnrelated(t, c), nil)
	time.Sleep(65 * time.Second)
	if nodes, err := c.Health(t.Context()); err != nil || !nodes[slices.Index(cl.Nodes, n)].Votes() {
		t.Fatalf("%v does not vote: %v", n, err)
	}
}

// restartWithOnlyTombstones restarts a master from an outdated file that has its tombstones, but no lock.
func restartWithOnlyTombstones(t *testing.T, cl *locktest.Cluster, n *memnode.Node) {
	t.Helper()
	isTombstone := func(key string) bool { return strings.Contains(key, ":redlock:gone:") }
	if !slices.ContainsFunc(n.Keys(), isTombstone) {
		t.Fatalf("%v has no tombstone", n)
	}
	for _, key := range slices.DeleteFunc(n.Keys(), isTombstone) {
		n.Evict(key)
	}
	restartWithData(t, cl, n)
}
