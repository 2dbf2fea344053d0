package locktest

import (
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/redlock"
)

// NodeFaults lists the ways in which a node can fail.
var NodeFaults = map[string]func(n *memnode.Node){
	"stopped": (*memnode.Node).Stop,
	"frozen":  (*memnode.Node).Freeze,
	"slow":    func(n *memnode.Node) { n.Delay(3 * NodeTimeout) },
	"wiped":   (*memnode.Node).Wipe,
}

// DataLosses lists the ways in which a master can lose a lock.
var DataLosses = map[string]func(n *memnode.Node){
	"flushed":         (*memnode.Node).Wipe,
	"restarted empty": func(n *memnode.Node) { n.Stop(); n.Wipe(); n.Start() },
	"restarted from an old snapshot": func(n *memnode.Node) {
		n.Stop()
		for _, key := range n.Keys() {
			if !IsRestartKey(key) {
				n.Evict(key)
			}
		}
		n.Start()
	},
}

// Wipe deletes all data on the nodes.
func Wipe[N interface{ Wipe() }](nodes []N) {
	for _, n := range nodes {
		n.Wipe()
	}
}

// RestartEmpty restarts the node without its data.
func RestartEmpty(n *memnode.Node) { DataLosses["restarted empty"](n) }

// Evict deletes the keys that end in suffix.
func Evict(nodes []*memnode.Node, suffix string) {
	for _, n := range nodes {
		for _, key := range n.Keys() {
			if strings.HasSuffix(key, suffix) {
				n.Evict(key)
			}
		}
	}
}

// Keys returns the keys of a lock under the default prefix.
func Keys(t testing.TB, name string) node.Keys {
	t.Helper()
	keys, err := node.NewKeys("lock", name)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// SetLock acquires a lock directly on one node, bypassing the client.
func SetLock(t testing.TB, n node.Node, name, holder string, ttl time.Duration) node.Vote {
	t.Helper()
	return nodetest.Ask(n, &node.Op{
		Kind: node.Acquire, Keys: []node.Keys{Keys(t, name)}, Holder: holder, TTL: ttl, CounterTTL: time.Hour,
	})
}

// DeleteLock removes the lease's lock from one node.
func DeleteLock(t testing.TB, n node.Node, l *redlock.Lease) {
	t.Helper()
	DeleteMember(t, n, l, l.Name())
}

// DeleteLocks calls [DeleteLock] for each node.
func DeleteLocks[N node.Node](t *testing.T, nodes []N, l *redlock.Lease) {
	t.Helper()
	for _, n := range nodes {
		DeleteLock(t, n, l)
	}
}

// DeleteMember removes one of the lease's locks from one node.
func DeleteMember(t testing.TB, n node.Node, l *redlock.Lease, name string) {
	t.Helper()
	if holder := LockValue(t, n, name); node.IDOf(holder) == l.Holder() {
		nodetest.Ask(n, &node.Op{Kind: node.Release, Keys: []node.Keys{Keys(t, name)}, Holder: holder})
	}
}

// HasLock reports whether the node stores the lock for holder.
func HasLock(t testing.TB, n node.Node, name, holder string) bool {
	t.Helper()
	return node.IDOf(LockValue(t, n, name)) == holder
}

// LockValue returns the holder ID and label that the node stores for the lock, or "" if it is free.
func LockValue(t testing.TB, n node.Node, name string) string {
	t.Helper()
	v := nodetest.Ask(n, &node.Op{Kind: node.Inspect, Keys: []node.Keys{Keys(t, name)}})
	if v.View == nil || len(v.View.Holds) == 0 {
		return ""
	}
	return v.View.Holds[0].Holder
}

// LockTTL returns the lock's remaining TTL on the node. It fails the test if the lock is free.
func LockTTL(t testing.TB, n node.Node, name string) time.Duration {
	t.Helper()
	v := SetLock(t, n, name, "prober", time.Millisecond)
	if v.Reason != node.Held {
		t.Fatalf("%s: %q is not locked: %+v", n, name, v)
	}
	return v.TTL
}

// IsCounterKey reports whether key is a fencing counter.
func IsCounterKey(key string) bool { return strings.HasSuffix(key, ":redlock:fence") }

// IsRestartKey reports whether key belongs to a master's restart record or grace period, which never expire.
func IsRestartKey(key string) bool {
	return strings.Contains(key, ":redlock:node") || strings.Contains(key, ":redlock:grace")
}
