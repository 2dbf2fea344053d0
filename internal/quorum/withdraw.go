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
func (c *Claim) Release(ctx context.Context, rest time.Duration) Result {
	if c.engine.releases.enter(ctx) { // otherwise it is sent all the same
		defer c.engine.releases.leave()
	}
	return c.sendRelease(rest).wait(ctx, c.req.Timeout)
}

// ReleaseAsync gives the claim back like Release, but does not wait.
func (c *Claim) ReleaseAsync(rest time.Duration) { c.sendRelease(rest) }

// sendRelease sends a release to every node where the claim has left something or still may. The others were never asked or
// have refused, so they have nothing to give back, except for the copy of a long lock.
func (c *Claim) sendRelease(rest time.Duration) *round {
	r := c.engine.newRound()
	c.mu.Lock()
	c.released = true
	c.mu.Unlock()
	asked := 0
	for i := range c.states {
		if c.states[i].dropQueued() {
			r.presetAbsent(i)
			if t := c.req.Ticket; c.held && t != nil && !t.New { // the acquire was not sent, so it did not remove the ticket
				c.engine.sendDequeue(i, c.newOp(node.Dequeue, 0), t)
			}
		} else {
			asked++
		}
	}
	now := time.Now()
	plain := c.baseReleaseOp(rest)
	everywhere := plain.Long && asked > 0
	if everywhere {
		asked = len(c.states)
	}
	c.engine.addInflight(asked)
	if !c.held && c.req.Ticket != nil { // the waiter goes on waiting, but the nodes that granted have removed its ticket
		ticket := *c.req.Ticket
		ticket.New = false
		plain.Ticket = &ticket
	}
	plain.Cache = &r.args
	withdrawals := make([]nodeRelease, len(c.states))
	for i := range c.states {
		w := &withdrawals[i]
		*w = nodeRelease{claim: c, node: i, began: now, holdUntil: now.Add(rest), expiresAt: now.Add(c.longestTTL)}
		if _, skipped := r.calls[i].Vote(); !skipped {
			w.round = r
			r.send(c.engine.nodes[i], i, c.releaseOp(i, plain), w)
		} else if everywhere {
			w.resend()
		}
	}
	return r
}

// baseReleaseOp returns the release for nodes where no call is in doubt.
func (c *Claim) baseReleaseOp(rest time.Duration) *node.Op {
	op := c.newOp(node.Release, 0)
	op.MinHold, op.Rollback = rest, !c.held
	op.Long = op.Long || rest > 0 && op.Guard.IsLong(c.req.MinHold)
	return op
}

// releaseOp returns the release for node i. If a call that sets the lock may still arrive, the release leaves a mark.
// But if this is the only such call, and the release finds its lock, the call has arrived and there is no need for the
// mark.
func (c *Claim) releaseOp(i int, plain *node.Op) *node.Op {
	doubts, setters := c.states[i].countSetters()
	if doubts == 0 {
		return plain
	}
	marked := *plain
	marked.TombstoneTTL, marked.ForceTombstone, marked.Cache = c.longestTTL, setters > 1, nil
	return &marked
}

// dropQueued reports whether the node has nothing of the claim, and will get nothing later. It takes back calls that are
// still queued.
func (t *nodeState) dropQueued() bool {
	for call := range t.calls {
		call.Drop()
	}
	_, setters := t.countSetters()
	return setters == 0
}

// countSetters returns how many calls got no answer and may still set the lock (doubts). It also returns how many have set it
// or still may, with or without an answer (setters).
func (t *nodeState) countSetters() (doubts, setters int) {
	doubts, setters = t.inDoubt, t.inDoubt
	if t.wasSet {
		setters++
	}
	for call := range t.calls {
		switch call.Delivery() {
		case node.InDoubt:
			doubts++
			setters++
		case node.Pending:
			setters++
		case node.Replied:
			if v, _ := call.Vote(); v.Verdict != node.Refused && v.Reason != node.Quarantined {
				setters++ // the error may have come after the lock was set
			}
		case node.Unsent:
		}
	}
	return doubts, setters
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
func (w *nodeRelease) Reply(c *node.Call) {
	e := w.claim.engine
	v := e.observeReply(c)
	debts := &e.releaseRetries[w.node]
	settled := w.isSettled(c, v)
	if w.round != nil {
		if v.Verdict == node.Refused && settled {
			w.round.countAbsent()
		} else {
			w.round.countVote(v.Verdict)
		}
		w.round = nil
	} else if v.Verdict != node.Unknown {
		debts.markResponsive()
	}
	w.unanswered = v.Delivery != node.Replied
	if settled && c.Op.Long && !w.began.IsZero() && time.Since(w.began) > maxRoundSpan {
		w.releaseCopies()
	}
	switch {
	case settled, w.lastTry && v.Verdict == node.Unknown, e.isClosed():
		e.EndOp()
	case v.Verdict != node.Unknown: // the node has answered, but now the acquire is in doubt: leave a mark
		w.resend()
	case !debts.add(w):
		w.lastTry = true
		time.AfterFunc(releaseRetryInterval, w.resend)
	}
}

// releaseCopies repeats the release on all other nodes. While it was delayed, one of them may have restarted and copied
// the long lock from this node.
func (w *nodeRelease) releaseCopies() {
	for i := range w.claim.states {
		if i != w.node {
			w.claim.engine.addInflight(1)
			(&nodeRelease{claim: w.claim, node: i, holdUntil: w.holdUntil, expiresAt: w.expiresAt}).resend()
		}
	}
}

// isSettled reports whether nothing of the claim is left on the node, and nothing can still arrive. The node answers in
// order. So all calls before this release have their answers by now, or will never get one.
func (w *nodeRelease) isSettled(c *node.Call, v node.Vote) bool {
	if v.Verdict == node.Unknown {
		return false
	}
	doubts, setters := w.claim.states[w.node].countSetters()
	onlyOneCame := v.Verdict == node.Granted && setters == 1
	return doubts == 0 || onlyOneCame || c.Op.TombstoneTTL > 0
}

// isExpired reports whether the claim has isExpired on the node. A frozen node may still execute a call when it wakes up,
// and then the lock stays for a full TTL. So a call in doubt does not expire until the node answers.
func (w *nodeRelease) isExpired(now time.Time) bool {
	if now.Before(w.expiresAt) {
		return false
	}
	doubts, _ := w.claim.states[w.node].countSetters()
	return doubts == 0 || !w.unanswered || w.claim.foreign
}

// resend repeats the release.
func (w *nodeRelease) resend() {
	op := w.claim.releaseOp(w.node, w.claim.baseReleaseOp(max(0, time.Until(w.holdUntil))))
	w.claim.engine.nodes[w.node].Put(&node.Call{Op: op, Node: w.node, To: w})
}
