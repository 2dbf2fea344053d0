package quorum

import (
	"context"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// Acquire makes one attempt on all nodes. If it wins, the claim is held for Result.Span from Result.Start on. Its token
// is final, and the waiter's ticket is removed from every node. If it loses, there is no claim: the engine withdraws
// all that the attempt has left or may have left. Only the ticket stays on the nodes that were asked.
func (e *Engine) Acquire(ctx context.Context, req Request) (*Claim, Result) {
	share, ok := e.acquires.enter(ctx, &req)
	if !ok {
		return nil, e.notAdmitted()
	}
	defer e.acquires.leave(share)
	if req.OnAdmit != nil {
		req.OnAdmit()
	}
	c := &Claim{engine: e, req: req, primitive: req.Primitive, longestTTL: req.TTL, states: make([]nodeState, len(e.nodes))}
	start := e.clock.Now() // before the first message (I4)
	op := c.acquireOp(start)
	if req.Primitive == node.Semaphore {
		op.Slot, op.Ranked, c.slot = int(e.rand(int64(req.Permits))), req.Ranked, -1
	}
	a := c.sendAcquire(op)
	res := a.wait(ctx, req.Timeout)
	roundTrip := max(0, e.clock.Since(start)-res.stalled)
	if res.Won() && req.Primitive == node.Semaphore {
		a, res = c.agreeOnSlot(ctx, a, res, start)
	}
	if res.Won() {
		res = c.agreeOnToken(ctx, &a.round, res, start)
	}
	if res.Won() && e.isSlow(start) {
		res = c.confirmSlowAcquire(ctx, &a.round, res, start)
	}
	if res.Won() {
		res = e.withValidity(res, req.TTL, start)
	}
	if !res.Won() {
		c.ReleaseAsync(0)
		res.RoundTrip, res.Younger = roundTrip, c.isYounger(res.Votes)
		return nil, res
	}
	c.markHeld()
	if req.Replaces != nil {
		c.releasePredecessor()
	}
	return c, res
}

// isYounger reports whether an older claim was the reason for a refusal. Holder ids grow with time. The clients' clocks
// may differ, but all clients compare the same ids, so they agree.
func (c *Claim) isYounger(votes []node.Vote) bool {
	return slices.ContainsFunc(votes, func(v node.Vote) bool { return v.Reason == node.Held && v.Holder != "" && v.Holder < c.req.Holder })
}

// acquireOp returns the acquire of a round that begins at start.
func (c *Claim) acquireOp(start drift.Instant) *node.Op {
	op := c.newOp(node.Acquire, c.req.TTL)
	op.Floor, op.Ticket, op.Fair = start.Wall.UnixMicro(), c.req.Ticket, c.req.Fair
	if d := c.req.Replaces; d != nil {
		op.Replaces, op.TombstoneTTL = d.Holder, d.TTL
	}
	return op
}

// withValidity completes the result of a round that was won. If no time is left, there is no lease.
func (e *Engine) withValidity(res Result, ttl time.Duration, start drift.Instant) Result {
	res.Start, res.Validity, res.Remaining = start, e.MaxValidity(ttl), e.remainingValidity(ttl, start)
	res.Late = res.Remaining <= 0
	return res
}

// acquisition is an acquire under way. Once the claim is held, it cleans up on every node that has answered something
// else, even if that answer comes late.
type acquisition struct {
	round
	claim *Claim
}

// sendAcquire sends an acquire to every node.
func (c *Claim) sendAcquire(op *node.Op) *acquisition {
	a := &acquisition{c.engine.makeRound(), c}
	op.Cache = &a.args
	if op.Replaces == "" { // a takeover cannot be retried, so it awaits every vote that can decide it
		a.acquire = op
	}
	for i, n := range c.engine.nodes {
		c.mu.Lock()
		if call := &a.calls[i]; c.states[i].last == nil {
			c.states[i].last = call
		} else {
			c.states[i].addCall(call)
		}
		c.mu.Unlock()
		a.send(n, i, op, a)
	}
	return a
}

// Reply counts the answer of one node.
func (a *acquisition) Reply(call *node.Call) {
	v := a.engine.observeReply(call)
	a.engine.guard.ObserveVote(v)
	if v.Unresolved {
		a.engine.ResolveQuarantine()
	}
	c := a.claim
	a.countVote(c.effectiveVerdict(call, v))
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held && c.states[call.Node].last == call {
		c.reconcileNode(call.Node, v)
	}
}

// effectiveVerdict returns what an answer counts as. A granted slot does not count if an earlier acquire is in doubt on this
// node. That one asked for another slot. It may still arrive, and would move the grant there (I2).
func (c *Claim) effectiveVerdict(call *node.Call, v node.Vote) node.Verdict {
	if c.req.Primitive != node.Semaphore || v.Verdict != node.Granted {
		return v.Verdict
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if doubts, _ := c.states[call.Node].countSetters(); doubts > 0 {
		return node.Unknown
	}
	return node.Granted
}

// markHeld marks the claim as held, and cleans up on the nodes that have answered.
func (c *Claim) markHeld() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = true
	for i := range c.states {
		if v, answered := c.states[i].last.Vote(); answered {
			c.reconcileNode(i, v)
		}
	}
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
