package quorum

import (
	"context"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// overlap decides whether the grants of a winning round count together. In a round that exceeds [node.MaxRoundSpan],
// one node can grant, restart and leave quarantine before the next has seen the lock. Such a round is repeated until a
// majority has granted twice, which shows that they all held the lock when the last round began. Every round that fails
// to show this adds a node to granted or follows a repair or restart, so there are few. The zero value is ready to use.
type overlap struct {
	granted []grant // the last one of each node
}

// grant describes how a node had the lock. Two grants are equal if the node has kept the lock in between.
type grant struct {
	setter *node.Call // the call that had set the lock; a repair replaces it
	runID  string     // after a restart, the node may have reloaded the lock with an older expiry
}

// isSlow reports whether a round that began at start may have outlasted a quarantine, and needs confirmation.
func (e *Engine) isSlow(start drift.Instant) bool {
	return e.guard.Enabled() && e.clock.Since(start) > e.MaxValidity(node.MaxRoundSpan) // allows for drift
}

// confirmSlowAcquire verifies the claim until the grants of the round acquired, whose result is res, count together.
func (c *Claim) confirmSlowAcquire(ctx context.Context, acquired *round, res Result, start drift.Instant) Result {
	c.lastRound++ // the validity rests on the confirmation, as a node may have lost its earlier grant
	var grants overlap
	for r, began := acquired, start; res.Won() && !grants.confirmedBy(c, r, began); {
		r, began = c.engine.newRound(), c.engine.clock.Now()
		op := c.newOp(node.Verify, 0)
		for i, n := range c.engine.nodes {
			if c.mayConfirm(&acquired.calls[i]) {
				r.send(n, i, op, r)
			} else {
				r.calls[i].Preset(node.Vote{Verdict: node.Refused, Reason: node.Missing, Delivery: node.Unsent})
				r.countVote(node.Refused)
			}
		}
		res = c.awaitRound(ctx, r)
		r.dropQueued()
	}
	if !res.Won() {
		return res
	}
	return c.raiseToken(ctx, c.token+1, nil, start) // a rival may have held the lock before the grants overlapped (I3)
}

// mayConfirm reports whether the node that was sent acquire may confirm the claim. A node that has not granted the
// final slot of a semaphore can only have it from an outdated file, and may have granted it to a rival since (I2).
func (c *Claim) mayConfirm(acquire *node.Call) bool {
	v, _ := acquire.Vote()
	return c.primitive != node.Semaphore || c.effectiveVerdict(acquire, v) == node.Granted && v.Slot == c.slot
}

// confirmedBy reports whether no further round is needed after r, which began at start and was won.
func (o *overlap) confirmedBy(c *Claim, r *round, start drift.Instant) bool {
	if !r.engine.isSlow(start) {
		return true
	}
	if o.granted == nil {
		o.granted = make([]grant, len(r.calls))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	twice := make([]bool, len(r.calls))
	for i := range r.calls {
		if v, _ := r.calls[i].Vote(); v.Verdict == node.Granted {
			g := grant{c.states[i].last, v.RunID}
			twice[i], o.granted[i] = o.granted[i] == g, g
		}
	}
	return HasMajority(twice)
}
