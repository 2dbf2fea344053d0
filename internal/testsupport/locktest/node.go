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

// faults are the ways in which a minority may fail.
var NodeFaults = map[string]func(n *memnode.Node){
	"stopped": (*memnode.Node).Stop,
	"frozen":  (*memnode.Node).Freeze,
	"slow":    func(n *memnode.Node) { n.Delay(3 * NodeTimeout) },
	"wiped":   (*memnode.Node).Wipe,
}

// losses are the ways in which a master forgets a lock.
var DataLosses = map[string]func(n *memnode.Node){
	"flushed":         (*memnode.Node).Wipe,
	"restarted empty": func(n *memnode.Node) { n.Stop(); n.Wipe(); n.Start() },
	"restarted with what it had before": func(n *memnode.Node) {
		n.Stop()
		for _, key := range n.Keys() {
			if !IsRestartKey(key) {
				n.Evict(key)
			}
		}
		n.Start()
	},
}

func Wipe[N interface{ Wipe() }](nodes []N) {
	for _, n := range nodes {
		n.Wipe()
	}
}

func RestartEmpty(n *memnode.Node) { DataLosses["restarted empty"](n) }

func Evict(nodes []*memnode.Node, suffix string) {
	for _, n := range nodes {
		for _, key := range n.Keys() {
			if strings.HasSuffix(key, suffix) {
				n.Evict(key)
			}
		}
	}
}

func Keys(t testing.TB, name string) node.Keys {
	t.Helper()
	keys, err := node.NewKeys("lock", name)
	if err != nil {
		t.Fatal(err)
	}
	return keys
}

// take sets the lock on one node for somebody who is not a client of ours.
func SetLock(t testing.TB, n node.Node, name, holder string, ttl time.Duration) node.Vote {
	t.Helper()
	return nodetest.Ask(n, &node.Op{Kind: node.Acquire, Keys: []node.Keys{Keys(t, name)}, Holder: holder, TTL: ttl, CounterTTL: time.Hour})
}

// drop removes the lease's lock from one node.
func DeleteLock(t testing.TB, n node.Node, l *redlock.Lease) {
	t.Helper()
	DeleteMember(t, n, l, l.Name())
}

func DeleteLocks[N node.Node](t *testing.T, nodes []N, l *redlock.Lease) {
	t.Helper()
	for _, n := range nodes {
		DeleteLock(t, n, l)
	}
}

// dropName removes one of the lease's locks from one node.
func DeleteMember(t testing.TB, n node.Node, l *redlock.Lease, name string) {
	t.Helper()
	if holder := LockValue(t, n, name); node.IDOf(holder) == l.Holder() {
		nodetest.Ask(n, &node.Op{Kind: node.Release, Keys: []node.Keys{Keys(t, name)}, Holder: holder})
	}
}

// holds tells whether the node has the lock for that holder.
func HasLock(t testing.TB, n node.Node, name, holder string) bool {
	t.Helper()
	return node.IDOf(LockValue(t, n, name)) == holder
}

// value is what the node has of the lock: its holder's id and label.
func LockValue(t testing.TB, n node.Node, name string) string {
	t.Helper()
	v := nodetest.Ask(n, &node.Op{Kind: node.Inspect, Keys: []node.Keys{Keys(t, name)}})
	if v.View == nil || len(v.View.Holds) == 0 {
		return ""
	}
	return v.View.Holds[0].Holder
}

// left is what is left of the lock's life on the node, whoever holds it.
func LockTTL(t testing.TB, n node.Node, name string) time.Duration {
	t.Helper()
	v := SetLock(t, n, name, "prober", time.Millisecond)
	if v.Reason != node.Held {
		t.Fatalf("%s: %q is not locked: %+v", n, name, v)
	}
	return v.TTL
}

func IsCounterKey(key string) bool { return strings.HasSuffix(key, ":redlock:fence") }

// isRecord reports whether the key is that of a master's record of itself, which stays for ever.
func IsRestartKey(key string) bool { return strings.Contains(key, ":redlock:node") }
