package quorum

import (
	"context"
	"errors"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// Extend starts extending the claim to ttl from now. [Extension.Wait] must be called before any other operation on the
// claim.
func (c *Claim) Extend(ttl time.Duration) *Extension {
	c.mu.Lock() // late replies to the acquire read longestTTL
	c.longestTTL = max(c.longestTTL, ttl)
	c.mu.Unlock()
	return c.startExtension(ttl)
}

func (c *Claim) startExtension(ttl time.Duration) *Extension {
	e := c.engine
	x := &Extension{claim: c, ttl: ttl, start: e.clock.Now(), round: e.newRound(), repair: c.newOp(node.Repair, ttl)}
	x.latest = x
	op := c.newOp(node.Extend, ttl)
	op.Floor = x.start.Wall.UnixMicro()
	for i, n := range e.nodes {
		x.round.send(n, i, op, x)
	}
	return x
}

// Extension is an extension in flight. Once a majority has confirmed it, it repairs every node that reports the claim
// missing, even in a late reply. Repairs do not count as votes.
type Extension struct {
	claim  *Claim
	ttl    time.Duration
	start  drift.Instant
	round  *round
	repair *node.Op

	// A slow round is repeated: see overlap. Only the caller's goroutine uses these fields.
	latest    *Extension // the last repetition, or the extension itself
	repeats   int
	grants    overlap
	confirmed bool
	final     bool // latest was won, and is not repeated
}

// Began returns when the first round was sent.
func (x *Extension) Began() time.Time { return x.start.Wall }

// Decided returns a channel that is closed when the current round is decided. [Extension.Ready] reports whether that
// round was the last.
func (x *Extension) Decided() <-chan struct{} { return x.latest.round.decided }

// Ready reports whether [Extension.Wait] would return immediately because the extension is decided or has timed out.
// elapsed is the time since it began. Ready starts another round if the last one needs confirmation.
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
// It gives up after a repetition for each node, as a node that keeps restarting could prolong the lock forever.
func (x *Extension) repeatIfSlow() bool {
	if x.final || !x.latest.round.isWon() {
		return false
	}
	x.confirmed = x.grants.confirmedBy(x.claim, x.latest.round, x.latest.start)
	if x.final = x.confirmed || x.repeats == len(x.round.calls); !x.final {
		x.repeats++
		x.latest = x.claim.startExtension(x.ttl)
	}
	return !x.final
}

// Wait blocks until the extension is decided, it times out, or ctx is done. The extension succeeds only if a majority
// still has the claim. A failed one may have extended a minority, which is harmless.
func (x *Extension) Wait(ctx context.Context) Result {
	e := x.claim.engine
	for {
		r := x.latest.round
		r.elapsed = e.clock.Since(x.latest.start) // the caller may have waited for other extensions first
		res := r.wait(ctx, x.claim.req.Timeout)
		if !res.Won() {
			r.dropQueued()
			x.claim.explainExtension(res.Votes)
			return res
		}
		if !x.repeatIfSlow() {
			res = e.withValidity(res, x.ttl, x.start)
			res.Late = res.Late || !x.confirmed
			return res
		}
	}
}

// Reply implements [node.Receiver].
func (x *Extension) Reply(call *node.Call) {
	v := x.round.engine.observeReply(call)
	c := x.claim
	c.mu.Lock()
	defer c.mu.Unlock()
	x.round.countVote(c.extensionVote(call.Node, v).Verdict)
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

var errRecentRepair = errors.New("it lost its data less than a second ago, so the repaired lock does not count yet")

// extensionVote returns how the reply v of node i counts. A repair that follows a recent data loss may have replaced a
// rival's grant, which still counts in the rival's round (I1). The caller holds mu.
func (c *Claim) extensionVote(i int, v node.Vote) node.Vote {
	if v.RecentLoss && c.states[i].repaired {
		return node.Failed(errRecentRepair, false)
	}
	return v
}

// explainExtension replaces the replies to a failed extension with how they have counted.
func (c *Claim) explainExtension(votes []node.Vote) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, v := range votes {
		votes[i] = c.extensionVote(i, v)
	}
}
