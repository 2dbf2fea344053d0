package quorum

import (
	"slices"

	"github.com/redquorum/locks/internal/node"
)

// NeedsRepair reports whether a node has answered that it does not have the claim, or has not voted, and was not repaired
// since. An extension may repair it.
func (c *Claim) NeedsRepair() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.states, func(s nodeState) bool {
		v, _ := s.last.Vote()
		return s.lost || v.Reason != 0
	})
}

// repairNode sets the claim on node i again. It does nothing while the last call that sets the lock there has no answer.
func (c *Claim) repairNode(i int, op *node.Op) {
	s := &c.states[i]
	if _, answered := s.last.Vote(); !answered {
		return
	}
	s.addCall(&node.Call{Op: op, Node: i})
	s.lost = false
	c.engine.nodes[i].Put(s.last)
}

// reconcileNode cleans up on node i, whose answer to the last acquire was v, unless it has granted the final slot. It removes
// the ticket. In a semaphore, it also repairs the claim: this moves another slot to the final one, or gives it back.
// The repair takes the final slot on nodes that had refused, too. As long as the nodes differ about which slots are
// free, the next caller hardly finds one that a majority grants. The caller holds mu.
func (c *Claim) reconcileNode(i int, v node.Vote) {
	if v.Verdict == node.Granted && v.Slot == c.slot {
		return
	}
	if _, setters := c.states[i].countSetters(); c.primitive == node.Semaphore && !c.released && (setters > 0 || v.Verdict == node.Refused) {
		c.repairNode(i, c.newOp(node.Repair, c.longestTTL))
	}
	if c.req.Ticket != nil {
		c.engine.sendDequeue(i, c.newOp(node.Dequeue, 0), c.req.Ticket)
	}
}
