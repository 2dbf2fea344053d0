package redlock_test

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// The client remembers the master as down until the login that finds the quarantine has finished.
func TestResolution_StartsOnReconnect(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	c := locktest.Open(t, servers)
	locktest.WarmUp(t, c, servers)
	servers[2].Kill()
	for range 2 { // the first call may only break the connection
		_, _ = c.Mutex("a").Inspect(t.Context())
	}
	servers[2].Restart()
	redistest.Eventually(t, "the quarantine is resolved", func() bool {
		_, _ = c.Mutex("a").Inspect(t.Context()) // keeps the client reconnecting, but starts no resolution
		record := node.Record(servers[2].DB.Get(t.Context(), node.RecordKey("lock")).Val())
		return record != "" && !record.Unresolved()
	})
}

// Master 1 restarts, and refuses an acquire, after it has replied to the last round that resolves master 2.
func TestResolution_CoversRestartDuringLastRound(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.WantErr(t, locktest.TryUnrelated(t, c), nil)
		var restarted atomic.Bool
		c.Links[2].Inject(locktest.Only(node.Check, func(op *node.Op) locktest.Fault {
			if op.Resolution.Expected == "" || restarted.Swap(true) {
				return locktest.Fault{}
			}
			time.AfterFunc(ms, func() {
				locktest.RestartEmpty(cl.Nodes[1])
				_, _ = c.Mutex("a").TryAcquire(t.Context())
			})
			return locktest.Fault{Delay: locktest.NodeTimeout / 2}
		}))
		locktest.RestartEmpty(cl.Nodes[2])
		locktest.WantErr(t, locktest.TryUnrelated(t, c), nil)
		time.Sleep(5 * time.Minute)
		l := locktest.Acquire(t, c.Mutex("a"))
		locktest.Settle()
		if !locktest.HasLock(t, cl.Nodes[1], "a", l.Holder()) {
			t.Error("master 1 is still quarantined after five idle minutes")
		}
	})
}
