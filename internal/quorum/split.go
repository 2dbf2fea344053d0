package quorum

import (
	"errors"
	"strings"

	"github.com/redquorum/locks/internal/node"
)

// errUnresponsive is the error of a node that a split vote did not wait for.
var errUnresponsive = errors.New("not awaited, as it did not answer its last request")

// Taken reports whether the votes on a failed acquire are evidence that the lock is taken: a majority refused it for
// the same holder, for shared holders, or for waiters ahead. Any other refusals may come from competing attempts that
// fail too.
func Taken(votes []node.Vote) bool {
	return hasHolder(votes, func(v node.Vote) bool { return v.Shared || v.Reason == node.Ahead })
}

// Conclusive is a stricter [Taken], for a caller that is about to give up. It reports whether a majority refused for
// holders, and whether one refused for waiters. seen has the holders that the caller's earlier attempts met.
//
// A new holder may be a competing attempt, which does not stay. It does not add up to a majority with waiters, with
// readers, or with other new holders of a semaphore. Only readers cannot make each other fail.
func Conclusive(votes []node.Vote, primitive node.Primitive, seen map[string]bool) (held, queued bool) {
	readers, waiters := make([]bool, len(votes)), make([]bool, len(votes))
	for i, v := range votes {
		stays := v.Reason == node.Held && seen[v.Holder]
		readers[i] = stays || v.Shared && primitive != node.Semaphore
		waiters[i] = stays || v.Reason == node.Ahead
	}
	isStayingPermit := func(v node.Vote) bool { return primitive == node.Semaphore && v.Shared && seen[v.Holder] }
	return HasMajority(readers) || hasHolder(votes, isStayingPermit), HasMajority(waiters)
}

// hasHolder reports whether a majority of the votes names one holder or satisfies supports.
func hasHolder(votes []node.Vote, supports func(node.Vote) bool) bool {
	for _, v := range votes {
		if v.Verdict == node.Refused && countSupport(votes, v.Holder, supports) >= Size(len(votes)) {
			return true
		}
	}
	return false
}

// countSupport counts the votes that are consistent with holder having the lock, or satisfy supports.
func countSupport(votes []node.Vote, holder string, supports func(node.Vote) bool) (n int) {
	holder, minHold := strings.CutPrefix(holder, node.ReleasedPrefix)
	for _, v := range votes {
		switch {
		case supports(v), v.Reason == node.Held && strings.TrimPrefix(v.Holder, node.ReleasedPrefix) == holder:
			n++
		case minHold && v.Verdict == node.Unknown && !errors.Is(v.Err, ErrNotAwaited):
			n++ // only a winner leaves a minimum hold, so the rest of its majority may be among the failed nodes
		}
	}
	return n
}

// Split reports whether an acquire failed although a quorum voted and the lock may be free.
func (r Result) Split() bool {
	return r.Outcome() != Won && !r.Unreachable() && (r.Scattered || !Taken(r.Votes))
}

// lacksEvidence reports whether the round is a refused acquire that needs more votes to tell a holder from an outage or
// a split vote. The caller holds mu.
func (r *round) lacksEvidence() bool {
	switch {
	case r.acquire == nil, r.tally.Outcome() != Lost, r.tally.Unreachable():
		return false
	case !r.tally.quorumVoted():
		return true // half of the nodes have refused, which may still be an outage
	case r.acquire.Exact && r.acquire.Ticket != nil:
		return false // the waiter would only keep its other slots from competitors: see agreeOnSlot
	}
	votes := r.votes(ErrNotAwaited)
	if r.acquire.Ticket != nil || r.acquire.Primitive == node.Semaphore { // see mayHaveLastSlot
		return !Taken(votes)
	}
	held, queued := Conclusive(votes, r.acquire.Primitive, nil)
	return !held && !queued
}

// isStalled reports whether a quorum has voted on an acquire or a colliding token, and only unresponsive nodes could
// break the tie. Both are retried, whereas waiting would block competitors for a whole timeout. The caller holds mu.
func (r *round) isStalled() bool {
	if !r.tally.quorumVoted() {
		return false
	}
	unresponsive := 0
	for i := range r.calls {
		if r.calls[i].Delivery() == node.Pending && r.engine.unresponsive[i].Load() {
			unresponsive++
		}
	}
	return unresponsive == r.tally.outstanding() && (r.acquire != nil || highestBid(r.votes(errUnresponsive)) > 0)
}
