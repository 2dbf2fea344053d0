package quorum

import (
	"context"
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
	return c.startExtension(ttl, true)
}

func (c *Claim) startExtension(ttl time.Duration, first bool) *Extension {
	e := c.engine
	c.lastRound++
	x := &Extension{claim: c, ttl: ttl, start: e.clock.Now(), round: e.newRound(), number: c.lastRound, first: first}
	x.latest, x.repair = x, c.newTimedOp(node.Repair, ttl, x.start)
	op := c.newTimedOp(node.Extend, ttl, x.start)
	for i, n := range e.nodes {
		x.round.send(n, i, op, x)
	}
	return x
}

// Extension is an extension in flight. Once a majority has confirmed it, it repairs every node that reports the claim
// missing, even in a late reply. Repairs do not count as votes.
//
// Copies of a long lock count toward that majority in the first round, as they show that the lease was not lost. They
// keep their old expiry, so the round is then repeated without them, after the repairs.
type Extension struct {
	claim  *Claim
	ttl    time.Duration
	start  drift.Instant
	round  *round
	number int // of the round, among those of the claim
	repair *node.Op
	first  bool // the round is not a repetition

	countedCopy bool // guarded by claim.mu

	// A round that counted a copy is repeated, as is a slow one: see overlap. Only the caller's goroutine uses these.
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
		if !x.repeatIfUnconfirmed() {
			return true
		}
	}
	if x.latest != x {
		elapsed = x.claim.engine.clock.Since(x.latest.start)
	}
	timeout := x.claim.req.Timeout
	return elapsed >= timeout && (elapsed >= connectTimeoutFactor*timeout || !x.latest.round.isConnecting())
}

// repeatIfUnconfirmed starts another round if the last was won but needs confirmation, and reports whether it did.
// It gives up after a repetition for each node, as a node that keeps restarting could prolong the lock forever.
func (x *Extension) repeatIfUnconfirmed() bool {
	if x.final || !x.latest.round.isWon() {
		return false
	}
	x.confirmed = x.grants.confirmedBy(x.claim, x.latest.round, x.latest.start) && !x.latest.restsOnCopy()
	if x.final = x.confirmed || x.repeats == len(x.round.calls); !x.final {
		x.repeats++
		x.latest = x.claim.startExtension(x.ttl, false)
	}
	return !x.final
}

// restsOnCopy reports whether a copy has helped to win the round. When it returns, the repairs have been sent.
func (x *Extension) restsOnCopy() bool {
	x.claim.mu.Lock()
	defer x.claim.mu.Unlock()
	return x.countedCopy
}

// Wait blocks until the extension is decided, it times out, or ctx is done. The extension succeeds only if a majority
// still has the claim. A failed one may have extended a minority, which is harmless.
func (x *Extension) Wait(ctx context.Context) Result {
	res := x.awaitLastRound(ctx)
	x.claim.recordExtension(x.latest.number, res)
	return res
}

func (x *Extension) awaitLastRound(ctx context.Context) Result {
	e := x.claim.engine
	for {
		r := x.latest.round
		r.elapsed = e.clock.Since(x.latest.start) // the caller may have waited for other extensions first
		res := r.wait(ctx, x.claim.req.Timeout)
		if !res.Won() {
			r.dropQueued()
			return res
		}
		if !x.repeatIfUnconfirmed() {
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
	counted := c.extensionVote(call.Node, v).Verdict
	switch {
	case counted == node.Granted:
		c.recordGrant(call.Node, x.number)
	case v.Copied && x.first && !x.round.isWon():
		counted, x.countedCopy = node.Granted, true
	}
	x.round.countVote(counted)
	if v.Verdict != node.Unknown {
		c.states[call.Node].lost = v.Reason == node.Missing
	}
	if c.released || !x.round.isWon() {
		return
	}
	for i := range c.states {
		if c.states[i].lost {
			c.repairNode(i, x.repair, nil)
		}
	}
}
