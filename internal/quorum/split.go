package quorum

import (
	"errors"
	"slices"
	"strings"

	"github.com/redquorum/locks/internal/node"
)

// errUnresponsive is the error of a node that a split vote did not wait for.
var errUnresponsive = errors.New("not awaited, as it did not answer its last request")

// Taken reports whether the votes on a failed acquire are evidence that the lock is taken: a majority refused it for
// the same holder, for shared holders, or for waiters ahead. Any other refusals may come from competing attempts that
// fail too.
func Taken(votes []node.Vote) bool {
	for _, v := range votes {
		if v.Verdict == node.Refused && countSupport(votes, v.Holder) >= Size(len(votes)) {
			return true
		}
	}
	return false
}

// Held is like [Taken], but does not count waiters.
func Held(votes []node.Vote) bool {
	votes = slices.Clone(votes)
	for i := range votes {
		if votes[i].Reason == node.Ahead {
			votes[i].Reason = 0
		}
	}
	return Taken(votes)
}

// countSupport counts the votes that are consistent with holder having the lock.
func countSupport(votes []node.Vote, holder string) (n int) {
	holder, minHold := strings.CutPrefix(holder, node.ReleasedPrefix)
	for _, v := range votes {
		switch {
		case v.Reason == node.Ahead:
			n++
		case v.Reason == node.Held && (v.Shared || strings.TrimPrefix(v.Holder, node.ReleasedPrefix) == holder):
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

// lacksEvidence reports whether the round is a refused acquire that needs more votes to tell a holder from a split
// vote. A waiter only asks once, as it tries again either way. The caller holds mu.
func (r *round) lacksEvidence() bool {
	if r.acquire == nil || r.acquire.Ticket != nil && !r.acquire.Ticket.New {
		return false
	}
	return r.tally.Outcome() == Lost && !r.tally.Unreachable() && !Taken(r.votes(ErrNotAwaited))
}

// isStalled reports whether the round is an acquire on which a quorum has voted, and only unresponsive nodes could
// break the tie. Waiting for them would block the competing attempts for a whole timeout. The caller holds mu.
func (r *round) isStalled() bool {
	if r.acquire == nil || r.tally.granted+r.tally.refused < Size(len(r.calls)) {
		return false
	}
	unresponsive := 0
	for i := range r.calls {
		if r.calls[i].Delivery() == node.Pending && r.engine.unresponsive[i].Load() {
			unresponsive++
		}
	}
	return unresponsive == r.tally.outstanding()
}
