package quorum

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/redquorum/locks/internal/admission"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/timeouts"
)

// OnOverload registers f as [admission.Controller.OnOverload]. It must be called before the first operation.
func (e *Engine) OnOverload(f func(roundTrip time.Duration)) { e.acquires.OnOverload = f }

func (req *Request) admission() admission.Request {
	return admission.Request{Key: req.Keys[0].Lock, Timeout: req.Timeout, FIFO: req.Fair, HasTicket: req.hasTicket()}
}

// outageError carries the votes of an attempt without a quorum to the callers that wait behind it.
type outageError []node.Vote

func (outageError) Error() string { return NoQuorum.String() }

// notAdmitted returns the result of an operation that was not sent, given the error of [admission.Controller.Enter].
func (e *Engine) notAdmitted(err error) Result {
	outage, isOutage := errors.AsType[outageError](err)
	r := e.newRound()
	for i := range r.calls {
		if isOutage { // only its errors apply to this lock
			err = cmp.Or(outage[i].Err, ErrNotAwaited)
		}
		r.calls[i].Preset(node.NotSent(err))
		r.countVote(node.Unknown)
	}
	res := r.result(!isOutage)
	res.Unsent = true
	return res
}

// abandon keeps the place of an attempt that ctx has interrupted until its rollback is decided or has timed out.
func (e *Engine) abandon(ctx context.Context, place *admission.Place, rollback *round, timeout time.Duration) {
	if e.isCongested(timeout) {
		timeout = timeouts.LongRound.Of(timeout)
	}
	undone := place.Abandon(ctx)
	timer := time.AfterFunc(timeout, undone)
	rollback.afterDecision(func() {
		timer.Stop()
		undone()
	})
}

// recordCongestion records whether the latest answer to an acquire has shown congestion.
func (e *Engine) recordCongestion(congested bool) {
	if congested {
		e.congestedAt.Store(new(time.Now()))
	} else if e.congestedAt.Load() != nil {
		e.congestedAt.Store(nil)
	}
}

// isCongested reports whether the latest answer has shown congestion, and is recent enough for a round with
// that timeout.
func (e *Engine) isCongested(timeout time.Duration) bool {
	at := e.congestedAt.Load()
	return at != nil && time.Since(*at) < timeouts.Congestion.Of(timeout)
}
