package memnode_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
)

func TestStore_KeyOutlivesLastMillisecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnode.New("m", timeout)
		nodetest.Ask(n, acquire(t, "a", 50*time.Millisecond))
		time.Sleep(50 * time.Millisecond)
		if v := nodetest.Ask(n, acquire(t, "b", time.Second)); v.Reason != node.Held || v.TTL != 0 {
			t.Errorf("in its last millisecond: %+v", v)
		}
		time.Sleep(time.Millisecond)
		if v := nodetest.Ask(n, acquire(t, "b", time.Second)); v.Verdict != node.Granted {
			t.Errorf("after it: %+v", v)
		}
	})
}

// An expired key must be freed even if it is never accessed again.
func TestStore_PurgesExpiredKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnode.New("m", timeout)
		for i := range scaled(30_000) {
			op := acquire(t, "a", 10*time.Millisecond)
			op.Keys[0], _ = node.NewKeys("lock", string(rune(i)))
			op.CounterTTL = 10 * time.Millisecond
			nodetest.Ask(n, op)
			if i%scaled(1000) == 0 {
				time.Sleep(20 * time.Millisecond)
			}
		}
		if size := n.Size(); size > max(scaled(10_000), 1024) { // smaller stores are not purged
			t.Errorf("%d keys are kept, all but the last %d have expired", size, scaled(2000))
		}
	})
}
