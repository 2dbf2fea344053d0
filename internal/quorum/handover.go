package quorum

import (
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/timeouts"
)

// Detached identifies a claim that its holder has left on the nodes for a successor.
type Detached struct {
	Holder string
	TTL    time.Duration // the longest that was sent to a node
	Slot   int           // in a semaphore
}

// Detach leaves the claim to a successor, and returns what the successor needs to replace it.
func (c *Claim) Detach() Detached {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.detachedAt = new(c.engine.clock.Now())
	return Detached{Holder: c.req.Holder, TTL: c.longestTTL, Slot: c.slot}
}

// isTooLateToRepair reports whether the claim was detached so long ago that its lock and tombstones may be gone, as after
// a pause of the process. A repair would restore the lock, and no release would follow. The caller holds mu.
func (c *Claim) isTooLateToRepair() bool {
	return c.detachedAt != nil && c.engine.clock.Since(*c.detachedAt) > min(timeouts.LongRound.Of(c.req.Timeout), c.longestTTL)
}

// releasePredecessor removes what the acquire has not replaced of the detached claim: its locks on a minority, its
// index entries and its copies. Its history is unknown here, so every node is treated as in doubt.
//
// The tombstones of this release keep the nodes from accepting copies of the claim, so c must have won.
func (c *Claim) releasePredecessor() {
	old := &Claim{
		engine:     c.engine,
		req:        Request{Keys: c.req.Keys, Permits: c.req.Permits, Holder: c.req.Replaces.Holder},
		primitive:  c.primitive,
		slot:       c.slot,
		longestTTL: c.req.Replaces.TTL,
		resumed:    true,
		states:     make([]nodeState, len(c.states)),
	}
	unknown := new(node.Call)
	unknown.Preset(node.Vote{Delivery: node.InDoubt})
	for i := range old.states {
		old.states[i] = nodeState{last: unknown, wasSet: true}
	}
	old.ReleaseAsync(0)
}
