package quorum

import (
	"context"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// proposeSlot returns the slot to request first. It prefers one that this client has just released, which no other
// client prefers. In a busy semaphore a random slot is usually taken, and the nodes then disagree on the next free one.
func (c *Claim) proposeSlot(share *lockShare) int {
	a := c.engine.acquires
	a.mu.Lock()
	defer a.mu.Unlock()
	if share == nil || len(share.freedSlots) == 0 {
		return int(c.engine.rand(int64(c.req.Permits)))
	}
	last := len(share.freedSlots) - 1
	slot := share.freedSlots[last]
	share.freedSlots = share.freedSlots[:last]
	return slot % c.req.Permits // its holder may have had more permits
}

// recordFreedSlot keeps the claim's slot for proposeSlot, for as long as waiters have attempts in progress.
func (c *Claim) recordFreedSlot() {
	a := c.engine.acquires
	a.mu.Lock()
	defer a.mu.Unlock()
	share := a.locks[lockClass{key: c.req.Keys[0].Lock, queued: true}]
	if share != nil && len(share.freedSlots) < c.req.Permits {
		share.freedSlots = append(share.freedSlots, c.slot)
	}
}

// mayHaveLastSlot reports whether a is a refused try that has a grant. A refusal names at most one holder, which can
// hide competing attempts that have split the last slots (I9). It waits only briefly for outstanding votes, so that a
// slow node does not delay every refusal.
func (a *acquisition) mayHaveLastSlot(ctx context.Context, res Result, roundTrip time.Duration) bool {
	if a.complete == nil || res.Interrupted || res.Unreachable() {
		return false
	}
	if res.Granted() == 0 {
		timer := a.engine.getTimer(min(2*roundTrip+time.Millisecond, a.claim.req.Timeout-roundTrip))
		defer a.engine.putTimer(timer)
		select {
		case <-a.complete:
		case <-timer.C:
		case <-ctx.Done():
			return false
		case <-a.canceled:
			return false
		}
	}
	_, grants := mostGrantedSlot(&a.round, nil)
	return grants > 0
}

// agreeOnSlot finds a semaphore slot that a majority grants. Under contention the nodes may grant different slots. It
// then requests each of them in turn, including those from late replies, in at most as many rounds as there are nodes.
func (c *Claim) agreeOnSlot(ctx context.Context, first *acquisition, res Result, start drift.Instant) (*acquisition, Result) {
	slot, nodes := mostGrantedSlot(&first.round, nil)
	if nodes >= Size(len(c.states)) {
		c.slot = slot
		return first, res
	}
	a := first
	var tried []int
	taken := c.req.Ticket == nil // a waiter tries again either way
	for range c.states {
		op := c.acquireOp(start)
		op.Slot, op.Exact = slot, true
		if op.Ticket != nil && op.Ticket.New {
			seen := *op.Ticket
			seen.New = false
			op.Ticket = &seen
		}
		a = c.sendAcquire(op)
		if res = c.awaitRound(ctx, &a.round); res.Won() {
			c.slot = slot
			return a, res
		}
		tried = append(tried, slot)
		// Waiters ahead are no evidence: a node had this slot to spare, and competitors may have taken it elsewhere.
		taken = taken && hasHolder(res.Votes, func(v node.Vote) bool { return v.Shared })
		slot, nodes = mostGrantedSlot(&first.round, tried)
		if nodes == 0 || res.Interrupted || c.engine.remainingValidity(c.req.TTL, start) <= 0 {
			break
		}
	}
	full := taken && nodes == 0 && hasNoOtherSlots(&first.round)
	res.Scattered = !full && !res.Unreachable()
	return a, res
}

// hasNoOtherSlots reports whether a majority had no free slot besides those that it granted in r.
func hasNoOtherSlots(r *round) bool {
	full := make([]bool, len(r.calls))
	for i := range r.calls {
		v, _ := r.calls[i].Vote()
		full[i] = v.LastSlot || v.Verdict == node.Refused
	}
	return HasMajority(full)
}

// mostGrantedSlot returns the untried slot with the most grants in r, and the number of those grants.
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

// effectiveVerdict returns how v counts in the tally. A granted slot does not count while an earlier acquire is in
// doubt on that node: it requested another slot, and would move the grant there if it still arrived (I2).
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
