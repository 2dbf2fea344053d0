package fakelock

import (
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node/memnode"
)

// defaultNodeTimeout is the longest that a client with default settings waits for a reply.
const defaultNodeTimeout = 500 * time.Millisecond

// Node is an in-memory master with methods for fault injection. Errors and events name it after the [Fake.Node] call
// that returns it, such as "Node(0)".
type Node struct {
	tb     testing.TB
	master *memnode.Master

	mu       sync.Mutex
	delay    time.Duration
	dropping bool
}

func newNode(tb testing.TB, i int) *Node {
	tb.Helper()
	return &Node{tb: tb, master: memnode.NewMaster(fmt.Sprintf("Node(%d)", i))}
}

// Stop simulates a crash: connections are refused immediately. The master keeps its data; see [Node.Wipe].
func (n *Node) Stop() { n.master.Stop() }

// Drop simulates a network partition: requests are discarded, and the client waits for its node timeout.
func (n *Node) Drop() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dropping = true
	n.master.Freeze()
	n.master.Start() // Drop overrides an earlier Stop
}

// Start undoes [Node.Stop] and [Node.Drop]. As with real servers, a waiter notices that at its next attempt, by default
// within about a second. With the restart guard, a stopped master is first quarantined, which can take over a minute.
func (n *Node) Start() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.dropping {
		n.dropping = false
		n.master.Disconnect() // discard the requests buffered while frozen
		n.master.Thaw()
	}
	n.master.Start()
}

// Wipe deletes all data on the master, like FLUSHALL or a restart without persistence.
func (n *Node) Wipe() { n.master.Wipe() }

// Delay sets the round-trip time to the master. Zero removes the delay; a negative d fails the test.
func (n *Node) Delay(d time.Duration) {
	n.tb.Helper()
	if d < 0 {
		n.tb.Fatalf("fakelock: Delay(%v): the minimum is 0", d)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.delay > defaultNodeTimeout {
		n.master.Disconnect() // abandoned requests would delay new ones
	}
	n.delay = d
	n.master.Delay(d)
}

// ClockRate sets the speed of the master's clock. At 1.01, its locks expire about 1% early. A rate that is not positive
// and finite fails the test.
func (n *Node) ClockRate(rate float64) {
	n.tb.Helper()
	if !(rate > 0) || math.IsInf(rate, 1) {
		n.tb.Fatalf("fakelock: ClockRate(%v): the rate must be above 0; 1 is normal", rate)
	}
	n.master.ClockRate(rate)
}

// restore makes the master reachable and removes its delay.
func (n *Node) restore() {
	n.Delay(0)
	n.Start()
}
