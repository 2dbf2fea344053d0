package fakelock

import (
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node/memnode"
)

// defaultNodeTimeout is a round trip that is too long for every client with default settings.
const defaultNodeTimeout = 500 * time.Millisecond

// Node is one of the masters. Its methods let it fail. In the client's errors it has the name by which you get it:
// Node(0).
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

// Stop ends the master, as if it had crashed. Connections are refused at once. The master still remembers its locks:
// see Wipe.
func (n *Node) Stop() { n.master.Stop() }

// Drop loses everything that is sent to the master, as if the network was cut. The client waits until its node timeout.
func (n *Node) Drop() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dropping = true
	n.master.Freeze()
	n.master.Start() // the last call of Stop and Drop counts
}

// Start ends Stop and Drop.
func (n *Node) Start() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.dropping {
		n.dropping = false
		n.master.Disconnect() // otherwise the master would now execute what it was sent meanwhile
		n.master.Thaw()
	}
	n.master.Start()
}

// Wipe makes the master forget everything, like FLUSHALL or a restart without persistence.
func (n *Node) Wipe() { n.master.Wipe() }

// Delay makes every round trip to the master take d. 0 ends this.
func (n *Node) Delay(d time.Duration) {
	n.tb.Helper()
	if d < 0 {
		n.tb.Fatalf("fakelock: Delay(%v): the minimum is 0", d)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.delay > defaultNodeTimeout {
		n.master.Disconnect() // nobody waits for the old requests any more, and they would hold up the new ones
	}
	n.delay = d
	n.master.Delay(d)
}

// ClockRate makes the master's clock run faster or slower. At 1.01 its locks expire 1 % too early.
func (n *Node) ClockRate(rate float64) {
	n.tb.Helper()
	if !(rate > 0) || math.IsInf(rate, 1) {
		n.tb.Fatalf("fakelock: ClockRate(%v): the rate must be above 0; 1 is normal", rate)
	}
	n.master.ClockRate(rate)
}

// restore makes the master reachable again, without delay.
func (n *Node) restore() {
	n.Delay(0)
	n.Start()
}
