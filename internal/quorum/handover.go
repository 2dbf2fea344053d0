package quorum

import (
	"time"

	"github.com/redquorum/locks/internal/node"
)

// Detached identifies a claim that its holder has left on the nodes for a successor.
type Detached struct {
	Holder string
	TTL    time.Duration // the longest that was sent to a node
}

// Detached returns what a successor needs to replace the claim.
func (c *Claim) Detached() Detached { return Detached{Holder: c.req.Holder, TTL: c.longestTTL} }

// releasePredecessor removes what the acquire has not replaced of the detached claim: its locks on a minority, its
// index entries and its copies. Its history is unknown here, so every node is treated as in doubt.
func (c *Claim) releasePredecessor() {
	old := &Claim{
		engine:     c.engine,
		req:        Request{Keys: c.req.Keys, Holder: c.req.Replaces.Holder},
		longestTTL: c.req.Replaces.TTL,
		foreign:    true,
		states:     make([]nodeState, len(c.states)),
	}
	unknown := new(node.Call)
	unknown.Preset(node.Vote{Delivery: node.InDoubt})
	for i := range old.states {
		old.states[i] = nodeState{last: unknown, wasSet: true}
	}
	old.ReleaseAsync(0)
}
