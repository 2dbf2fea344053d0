package quorum

import (
	"context"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// Release gives the claim back on every node that has it or may have it. If rest is above 0, the locks stay there for
// that time, but without the claim. The release is won when a majority has nothing left of the claim. It is Refuted if
// a majority did not have the claim before. If a node does not answer, the release is repeated in the background for as
// long as the claim can exist there. When ctx ends, only the waiting ends.
func (c *Claim) Release(ctx context.Context, minHold time.Duration) Result {
	if c.engine.releases.enter(ctx) { // otherwise it is sent all the same
		defer c.engine.releases.leave()
	}
	return c.sendRelease(minHold).wait(ctx, c.req.Timeout)
}

// ReleaseAsync gives the claim back like Release, but does not wait.
func (c *Claim) ReleaseAsync(minHold time.Duration) { c.sendRelease(minHold) }

// sendRelease sends a release to every node where the claim has left something or still may. The others were never asked or
// have refused, so they have nothing to give back, except for the copy of a long lock.
func (c *Claim) sendRelease(minHold time.Duration) *round {
	r := c.engine.newRound()
	c.mu.Lock()
	c.released = true
	c.mu.Unlock()
	targets := 0
	for i := range c.states {
		if c.states[i].dropQueued() {
			r.presetAbsent(i)
			if t := c.req.Ticket; c.held && t != nil && !t.New { // the acquire was not sent, so it did not remove the ticket
				c.engine.sendDequeue(i, c.newOp(node.Dequeue, 0), t)
			}
		} else {
			targets++
		}
	}
	now := time.Now()
	base := c.baseReleaseOp(minHold)
	everywhere := base.Long && targets > 0
	if everywhere {
		targets = len(c.states)
	}
	c.engine.addInflight(targets)
	if !c.held && c.req.Ticket != nil { // the waiter goes on waiting, but the nodes that granted have removed its ticket
		ticket := *c.req.Ticket
		ticket.New = false
		base.Ticket = &ticket
	}
	base.Cache = &r.args
	releases := make([]nodeRelease, len(c.states))
	for i := range c.states {
		rel := &releases[i]
		*rel = nodeRelease{claim: c, node: i, began: now, holdUntil: now.Add(minHold), expiresAt: now.Add(c.longestTTL)}
		if _, skipped := r.calls[i].Vote(); !skipped {
			rel.round = r
			r.send(c.engine.nodes[i], i, c.releaseOp(i, base), rel)
		} else if everywhere {
			rel.resend()
		}
	}
	return r
}

// baseReleaseOp returns the release for nodes where no call is in doubt.
func (c *Claim) baseReleaseOp(minHold time.Duration) *node.Op {
	op := c.newOp(node.Release, 0)
	op.MinHold, op.Rollback = minHold, !c.held
	op.Long = op.Long || minHold > 0 && op.Guard.IsLong(c.req.MinHold)
	return op
}

// nodeRelease is the release of a claim on one node, until the node has answered.
type nodeRelease struct {
	claim      *Claim
	node       int
	round      *round    // counts the first answer; nil when the release is repeated
	began      time.Time // zero if it only removes a copy
	holdUntil  time.Time // until then the locks stay, without the claim
	expiresAt  time.Time // then the claim has expired there
	unanswered bool      // the node has not answered the last release
	lastTry    bool      // the engine ends, so this is the last release
}

// Reply looks at the node's answer, and repeats the release if something may be left.
func (rel *nodeRelease) Reply(c *node.Call) {
	e := rel.claim.engine
	v := e.observeReply(c)
	retries := &e.releaseRetries[rel.node]
	settled := rel.isSettled(c, v)
	if rel.round != nil {
		if v.Verdict == node.Refused && settled {
			rel.round.countAbsent()
		} else {
			rel.round.countVote(v.Verdict)
		}
		rel.round = nil
	} else if v.Verdict != node.Unknown {
		retries.markResponsive()
	}
	rel.unanswered = v.Delivery != node.Replied
	if settled && c.Op.Long && !rel.began.IsZero() && time.Since(rel.began) > maxRoundSpan {
		rel.releaseCopies()
	}
	switch {
	case settled, rel.lastTry && v.Verdict == node.Unknown, e.isClosed():
		e.EndOp()
	case v.Verdict != node.Unknown: // the node has answered, but now the acquire is in doubt: leave a mark
		rel.resend()
	case !retries.add(rel):
		rel.lastTry = true
		time.AfterFunc(releaseRetryInterval, rel.resend)
	}
}

// releaseCopies repeats the release on all other nodes. While it was delayed, one of them may have restarted and copied
// the long lock from this node.
func (rel *nodeRelease) releaseCopies() {
	for i := range rel.claim.states {
		if i != rel.node {
			rel.claim.engine.addInflight(1)
			(&nodeRelease{claim: rel.claim, node: i, holdUntil: rel.holdUntil, expiresAt: rel.expiresAt}).resend()
		}
	}
}

// isSettled reports whether nothing of the claim is left on the node, and nothing can still arrive. The node answers in
// order. So all calls before this release have their answers by now, or will never get one.
func (rel *nodeRelease) isSettled(c *node.Call, v node.Vote) bool {
	if v.Verdict == node.Unknown {
		return false
	}
	inDoubt, setters := rel.claim.states[rel.node].countSetters()
	soleSetterArrived := v.Verdict == node.Granted && setters == 1
	return inDoubt == 0 || soleSetterArrived || c.Op.TombstoneTTL > 0
}

// isExpired reports whether the claim has isExpired on the node. A frozen node may still execute a call when it wakes up,
// and then the lock stays for a full TTL. So a call in doubt does not expire until the node answers.
func (rel *nodeRelease) isExpired(now time.Time) bool {
	if now.Before(rel.expiresAt) {
		return false
	}
	inDoubt, _ := rel.claim.states[rel.node].countSetters()
	return inDoubt == 0 || !rel.unanswered || rel.claim.foreign
}

// resend repeats the release.
func (rel *nodeRelease) resend() {
	op := rel.claim.releaseOp(rel.node, rel.claim.baseReleaseOp(max(0, time.Until(rel.holdUntil))))
	rel.claim.engine.nodes[rel.node].Put(&node.Call{Op: op, Node: rel.node, To: rel})
}
