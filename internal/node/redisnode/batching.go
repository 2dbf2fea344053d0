package redisnode

import (
	"crypto/rand"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/node"
)

const (
	// shardProbes is how many random slots must lead to one server for an endpoint to count as unsharded.
	shardProbes = 64
	// probeAfter is how many batches a connection forgoes before the probes are worth their cost.
	probeAfter = 16
	// batchPause is how long a connection sends no batches after one was rejected.
	batchPause = time.Minute
)

// batchPolicy decides whether a connection may carry batches, whose keys are in different slots. A cluster rejects
// them, but a sharding proxy may run them on the shard of the first key, which would break mutual exclusion. The
// restart guard mixes slots anyway. Without it, probes must show first that there is only one server.
type batchPolicy struct {
	put func(*node.Call) // sends a probe; nil if the endpoint is known to have slots

	mu          sync.Mutex
	pausedUntil time.Time
	forgone     int
	server      node.Record // the run_id in the first reply to a probe
	matches     int         // probes that have reached this server
}

// checksSlots reports whether the server behind c is known or likely to reject keys of different slots.
func checksSlots(c conn) bool {
	if own, ok := c.(*nodeConn); ok {
		return own.node.SlotMode() != NoSlots
	}
	_, usersClient := c.(*pipeline)
	return usersClient
}

// allows reports whether a batch of operations with this guard may be sent now.
func (p *batchPolicy) allows(guard *node.Guard) bool {
	if p.put == nil {
		return false
	}
	p.mu.Lock()
	unsharded, paused := guard.IsOn() || p.matches == shardProbes, time.Now().Before(p.pausedUntil)
	if !unsharded {
		p.forgone++
	}
	probe := !unsharded && p.forgone == probeAfter
	p.mu.Unlock()
	if probe {
		for range shardProbes { // without the guard, a Check stores nothing and returns the run_id
			p.put(&node.Call{Op: &node.Op{Kind: node.Check, Guard: node.NewGuard(rand.Text(), 0)}, To: p})
		}
	}
	return unsharded && !paused
}

// Reply counts the reply to a probe.
func (p *batchPolicy) Reply(c *node.Call) {
	v, _ := c.Vote()
	if v.Memory == nil || v.Memory.Record == "" {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.server == "" || p.server == v.Memory.Record {
		p.server = v.Memory.Record
		p.matches++
	}
}

// pause suspends batching after the server has rejected a batch as a whole.
func (p *batchPolicy) pause() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.pausedUntil = time.Now().Add(batchPause)
}
