package quorum

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// round is one operation on all nodes. The nodes' own goroutines count the votes (Reply). So a round needs no
// goroutine, and a slow node costs none: see "Fan-out" in docs/algorithm.md.
type round struct {
	engine  *Engine
	calls   []node.Call   // by node
	acquire *node.Op      // nil unless the round is an acquire
	args    node.ArgCache // of an acquire or release

	mu         sync.Mutex
	tally      Tally
	awaitAll   bool          // it is decided only when all nodes have answered
	decided    chan struct{} // closed when votes no longer count
	noReplyErr error         // the error of nodes that have not answered
	elapsed    time.Duration // how much of the limit had passed before anybody waited
	lastVote   time.Time     // when the last usable vote arrived; only kept after a refusal
}

// ErrNotAwaited is the error of a node that had not answered when the round was decided.
var ErrNotAwaited = errors.New("its answer was not needed")

func (e *Engine) newRound() *round { return new(e.makeRound()) }

// makeRound is newRound for a round that is part of a larger allocation.
func (e *Engine) makeRound() round {
	n := len(e.nodes)
	return round{engine: e, calls: make([]node.Call, n), tally: NewTally(n), decided: make(chan struct{}), noReplyErr: ErrNotAwaited}
}

// send sends op to node i. The answer goes to the receiver to.
func (r *round) send(n node.Node, i int, op *node.Op, to node.Receiver) {
	r.calls[i].Op, r.calls[i].Node, r.calls[i].To = op, i, to
	n.Put(&r.calls[i])
}

// presetGranted counts node i as granted without asking it, as there is nothing to do.
func (r *round) presetGranted(i int) {
	r.calls[i].Preset(node.Vote{Verdict: node.Granted})
	r.countVote(node.Granted)
}

// presetAbsent counts node i as one that has nothing to give back, without asking it.
func (r *round) presetAbsent(i int) {
	r.calls[i].Preset(node.Vote{Verdict: node.Refused, Reason: node.Missing, Delivery: node.Unsent})
	r.countAbsent()
}

// dropQueued takes back the calls that were not sent yet.
func (r *round) dropQueued() {
	for i := range r.calls {
		r.calls[i].Drop()
	}
}

// isDecided reports whether the round is decided.
func (r *round) isDecided() bool {
	select {
	case <-r.decided:
		return true
	default:
		return false
	}
}

// isWon reports whether the round is isWon, even if it took too long.
func (r *round) isWon() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.tally.Outcome() == Won
}

// Reply counts the answer of one node. The node calls it.
func (r *round) Reply(c *node.Call) {
	r.countVote(r.engine.observeReply(c).Verdict)
}

// countVote adds the vote of a node. Each node votes once.
func (r *round) countVote(v node.Verdict) { r.updateTally(func(t *Tally) { t.Add(v) }) }

// countAbsent adds the vote of a node that has nothing to give back.
func (r *round) countAbsent() { r.updateTally((*Tally).AddAbsent) }

func (r *round) updateTally(vote func(t *Tally)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.isDecided() {
		return
	}
	unknown := r.tally.unknown
	vote(&r.tally)
	if r.tally.refused > 0 && r.tally.unknown == unknown {
		r.lastVote = time.Now()
	}
	switch {
	case r.tally.outstanding() == 0, !r.awaitAll && r.tally.Settled() && !r.lacksEvidence():
		close(r.decided)
	case r.isStalled():
		r.forceDecisionLocked(errUnresponsive)
	}
}

// connectTimeoutFactor is how many times longer a round waits if a connection has to be made. This takes several steps, and each
// may take the full limit.
const connectTimeoutFactor = 4

// wait returns when the round is decided, when limit has passed, or when ctx ends. If a connection has to be made, it
// waits a few times longer than limit. Nodes that have not answered by then count as unknown.
func (r *round) wait(ctx context.Context, timeout time.Duration) Result {
	if r.isDecided() {
		return r.result() // no timer needed
	}
	timer := r.engine.getTimer(timeout - r.elapsed)
	defer r.engine.putTimer(timer)
	if r.awaitDecision(ctx, timer) && r.isConnecting() {
		timer.Reset(connectTimeoutFactor*timeout - max(timeout, r.elapsed))
		r.awaitDecision(ctx, timer)
	}
	switch {
	case r.isDecided():
	case ctx.Err() == nil:
		r.markUnresponsive()
		r.forceDecision(fmt.Errorf("no answer within %v: check the master, or raise the node timeout if it is far away", timeout))
	default:
		r.forceDecision(errors.New("no answer before the call ended"))
		res := r.result()
		res.Interrupted = res.Outcome() != Won
		return res
	}
	return r.result()
}

// awaitDecision waits until the round is decided, the timer fires, or ctx ends. It reports whether the timer fired.
func (r *round) awaitDecision(ctx context.Context, timer *time.Timer) (timedOut bool) {
	select {
	case <-r.decided:
	case <-ctx.Done():
	case <-timer.C:
		return true
	}
	return false
}

// isConnecting reports whether a call had to wait for a connection, and has no answer yet.
func (r *round) isConnecting() bool {
	for i := range r.calls {
		if r.calls[i].Connecting() {
			return true
		}
	}
	return false
}

// markUnresponsive records which nodes have let the round time out.
func (r *round) markUnresponsive() {
	for i := range r.calls {
		if r.calls[i].Delivery() == node.Pending {
			r.engine.unresponsive[i].Store(true)
		}
	}
}

// forceDecision counts all nodes that have not answered as unknown, and notes why.
func (r *round) forceDecision(cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.isDecided() {
		r.forceDecisionLocked(cause)
	}
}

func (r *round) forceDecisionLocked(cause error) {
	for r.tally.outstanding() > 0 {
		r.tally.Add(node.Unknown)
	}
	r.noReplyErr = cause
	close(r.decided)
}

// startRound sends op to every node, in order, and returns the round that counts the answers. Nodes marked in done count as
// granted, and are not asked. If one call fails, the others go on.
func (e *Engine) startRound(op *node.Op, done []bool) *round {
	r := e.newRound()
	for i, n := range e.nodes {
		if done != nil && done[i] {
			r.presetGranted(i)
		} else {
			r.send(n, i, op, r)
		}
	}
	return r
}
