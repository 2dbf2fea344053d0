package quorum

import (
	"slices"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// Result is the result of a round.
type Result struct {
	Tally
	Votes       []node.Vote   // by node; nil if the round was won
	Interrupted bool          // the call ended before the round was decided
	Late        bool          // a majority granted, but too late
	Scattered   bool          // a majority granted permits of a semaphore, but in different slots: it is not full
	Younger     bool          // of a lost acquire: an older one had some of the nodes
	RoundTrip   time.Duration // of a lost acquire: how long the votes of its first round took
	Start       drift.Instant // of an acquire or extension that was won: when it began, before the first message
	Validity    time.Duration // how long the lease is valid from Start on
	Remaining   time.Duration // how long it is valid from now on

	calls   []node.Call
	stalled time.Duration // how long the round went on after its last usable vote
}

// Vote returns what node i has answered so far, even if the round was won. It returns false if there is no answer.
func (r Result) Vote(i int) (node.Vote, bool) { return r.calls[i].Vote() }

// QuarantineEndsSoon reports whether too few nodes voted, but enough may do so once Engine.Recall is done.
func (r Result) QuarantineEndsSoon() bool {
	return r.Unreachable() && slices.ContainsFunc(r.Votes, func(v node.Vote) bool { return v.VotesSoon })
}

// Won reports whether the round was won in time.
func (r Result) Won() bool { return r.Outcome() == Won && !r.Late }

func (r *round) result() Result {
	r.mu.Lock()
	res, noReplyErr := Result{Tally: r.tally, calls: r.calls}, r.noReplyErr
	if !r.lastVote.IsZero() {
		res.stalled = time.Since(r.lastVote)
	}
	r.mu.Unlock()
	if res.Outcome() != Won {
		res.Votes = r.votes(noReplyErr)
	}
	return res
}

// votes returns every node's answer so far.
func (r *round) votes(noReplyErr error) []node.Vote {
	votes := make([]node.Vote, len(r.calls))
	for i := range r.calls {
		v, ok := r.calls[i].Vote()
		if !ok {
			v = node.Unanswered(noReplyErr)
		}
		votes[i] = v
	}
	return votes
}
