package quorum

import (
	"context"
	"slices"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// agreeOnSlot finds a slot that a majority grants. If several callers come at the same time, the nodes may have granted
// them different slots. Then it asks for each of these slots in turn, with at most as many rounds as there are nodes.
// It also tries slots that slower nodes have granted in the meantime.
func (c *Claim) agreeOnSlot(ctx context.Context, first *acquisition, res Result, start drift.Instant) (*acquisition, Result) {
	slot, nodes := mostGrantedSlot(&first.round, nil)
	if nodes >= Size(len(c.states)) {
		c.slot = slot
		return first, res
	}
	a := first
	var tried []int
	for range c.states {
		op := c.acquireOp(start)
		op.Slot, op.Exact = slot, true
		if op.Ticket != nil && op.Ticket.New {
			seen := *op.Ticket
			seen.New = false
			op.Ticket = &seen
		}
		a = c.sendAcquire(op)
		if res = a.wait(ctx, c.req.Timeout); res.Won() {
			c.slot = slot
			return a, res
		}
		tried = append(tried, slot)
		if slot, nodes = mostGrantedSlot(&first.round, tried); nodes == 0 || res.Interrupted || c.engine.remainingValidity(c.req.TTL, start) <= 0 {
			break
		}
	}
	res.Scattered = !res.Unreachable()
	return a, res
}

// mostGrantedSlot returns the slot that most nodes have granted and that was not tried yet, and the number of these nodes.
func mostGrantedSlot(r *round, tried []int) (slot, nodes int) {
	granted := map[int]int{}
	for i := range r.calls {
		if v, ok := r.calls[i].Vote(); ok && v.Verdict == node.Granted && !slices.Contains(tried, v.Slot) {
			granted[v.Slot]++
			if granted[v.Slot] > nodes {
				slot, nodes = v.Slot, granted[v.Slot]
			}
		}
	}
	return slot, nodes
}

// effectiveVerdict returns what an answer counts as. A granted slot does not count if an earlier acquire is in doubt on this
// node. That one asked for another slot. It may still arrive, and would move the grant there (I2).
func (c *Claim) effectiveVerdict(call *node.Call, v node.Vote) node.Verdict {
	if c.req.Primitive != node.Semaphore || v.Verdict != node.Granted {
		return v.Verdict
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if inDoubt, _ := c.states[call.Node].countSetters(); inDoubt > 0 {
		return node.Unknown
	}
	return node.Granted
}
