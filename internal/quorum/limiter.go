package quorum

import (
	"context"
	"errors"
)

// maxInflight is how many operations of each kind may be under way: acquires, releases, heartbeats of waiters, and removals
// of tickets. More would only fill the nodes' queues, and it would look as if the nodes did not answer.
const maxInflight = 512

// limiter lets a crowd of callers in. The others wait until there is room, or until the limiter is closed.
type limiter struct {
	slots  chan struct{}
	closed <-chan struct{}
}

func newLimiter(closed <-chan struct{}) limiter {
	return limiter{make(chan struct{}, maxInflight), closed}
}

// enter waits for room, which leave gives back. It returns false if ctx ends or the gate is closed first.
func (l limiter) enter(ctx context.Context) bool {
	select {
	case l.slots <- struct{}{}:
		return true
	case <-l.closed:
	case <-ctx.Done():
	}
	return false
}

// tryEnter is enter for callers that cannot wait.
func (l limiter) tryEnter() bool {
	select {
	case l.slots <- struct{}{}:
		return true
	default:
		return false
	}
}

func (l limiter) leave() { <-l.slots }

// notAdmitted returns the result of an operation that did not get through its gate.
func (e *Engine) notAdmitted() Result {
	r := e.newRound()
	r.forceDecision(errors.New("not asked, as too many operations were under way: lock less at a time, or wait longer"))
	res := r.result()
	res.Interrupted = true
	return res
}
