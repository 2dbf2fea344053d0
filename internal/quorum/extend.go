package quorum

import (
	"context"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// Extend asks for ttl from now on. Call Wait for the result, before any other operation on the claim.
func (c *Claim) Extend(ttl time.Duration) *Extension {
	c.mu.Lock() // late answers to the acquire may clean up at the same time
	c.longestTTL = max(c.longestTTL, ttl)
	c.mu.Unlock()
	return c.startExtension(ttl)
}

func (c *Claim) startExtension(ttl time.Duration) *Extension {
	e := c.engine
	x := &Extension{claim: c, ttl: ttl, start: e.clock.Now(), round: e.newRound(), repair: c.newOp(node.Repair, ttl)}
	x.latest = x
	op := c.newOp(node.Extend, ttl)
	for i, n := range e.nodes {
		x.round.send(n, i, op, x)
	}
	return x
}

// Extension is an extension under way. Once a majority has confirmed it, it sets the claim again on every node that has
// lost it, even if that answer comes late. A repair does not count as a vote.
type Extension struct {
	claim  *Claim
	ttl    time.Duration
	start  drift.Instant
	round  *round
	repair *node.Op

	// A slow round is repeated: see overlap. Only the caller's goroutine uses these fields.
	latest    *Extension // the last repetition, or the extension itself
	grants    overlap
	confirmed bool
}

// Began returns when the nodes were asked.
func (x *Extension) Began() time.Time { return x.start.Wall }

// Decided is closed when the current round is decided. Ready tells whether another one follows.
func (x *Extension) Decided() <-chan struct{} { return x.latest.round.decided }

// Ready reports whether Wait would return at once, if the nodes were asked that long ago. It does if the extension is
// decided, or its time is up.
func (x *Extension) Ready(elapsed time.Duration) bool {
	for x.latest.round.isDecided() {
		if !x.repeatIfSlow() {
			return true
		}
	}
	if x.latest != x {
		elapsed = x.claim.engine.clock.Since(x.latest.start)
	}
	timeout := x.claim.req.Timeout
	return elapsed >= timeout && (elapsed >= connectTimeoutFactor*timeout || !x.latest.round.isConnecting())
}

// repeatIfSlow starts another round if the last one was won but needs confirmation, and reports whether it did.
func (x *Extension) repeatIfSlow() bool {
	if x.confirmed || !x.latest.round.isWon() {
		return false
	}
	if x.confirmed = x.grants.confirmedBy(x.claim, x.latest.round, x.latest.start); !x.confirmed {
		x.latest = x.claim.startExtension(x.ttl)
	}
	return !x.confirmed
}

// Wait returns when the extension is decided, when its time is up, or when ctx ends. The extension is won only if a
// majority still has the claim. Then nodes that have lost it are repaired. If it is not won, what it did on a minority
// does no harm.
func (x *Extension) Wait(ctx context.Context) Result {
	e := x.claim.engine
	for {
		r := x.latest.round
		r.elapsed = e.clock.Since(x.latest.start) // the caller may have waited for other extensions first
		res := r.wait(ctx, x.claim.req.Timeout)
		if !res.Won() {
			r.dropQueued()
			return res
		}
		if !x.repeatIfSlow() {
			return e.withValidity(res, x.ttl, x.start)
		}
	}
}

// Reply counts the answer of one node, and repairs what it can by now.
func (x *Extension) Reply(call *node.Call) {
	v := x.round.engine.observeReply(call)
	x.round.countVote(v.Verdict)
	c := x.claim
	c.mu.Lock()
	defer c.mu.Unlock()
	if v.Verdict != node.Unknown {
		c.states[call.Node].lost = v.Reason == node.Missing
	}
	if c.released || !x.round.isWon() {
		return
	}
	for i := range c.states {
		if c.states[i].lost {
			c.repairNode(i, x.repair)
		}
	}
}
