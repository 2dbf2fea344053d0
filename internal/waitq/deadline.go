package waitq

import (
	"context"
	"time"

	"github.com/redquorum/locks/internal/drift"
)

// If callers with deadlines arrive faster than they are served, the first in the queue is always about to time out, and
// none would get the lock (I9). A caller therefore yields to its client's later callers shortly before its deadline.

// MaxYieldTime bounds how long before its deadline a waiter yields, because one slow round trip inflates the estimate.
const MaxYieldTime = 200 * time.Millisecond

// untilYield returns how much longer the waiter has enough time left for a wake-up and an attempt of several rounds. It
// returns false if ctx has no deadline.
func (w *Waiter) untilYield(ctx context.Context) (time.Duration, bool) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return 0, false
	}
	return time.Until(deadline) - min(4*w.local.roundTrip(), MaxYieldTime), true
}

// yieldTimer returns a channel that fires when the waiter should yield its ticket, or nil if that does not apply.
func (w *Waiter) yieldTimer(ctx context.Context) <-chan time.Time {
	if left, ok := w.untilYield(ctx); ok && w.enqueued && !w.yielded {
		return time.After(drift.TimerDelay(left))
	}
	return nil
}

// hasSuccessor reports whether another caller of this client waits behind this one.
func (w *Waiter) hasSuccessor() bool {
	if w.entry != nil {
		return w.manager.backlogs.hasSuccessor(w.entry)
	}
	return w.manager.local.isShared(w.local)
}

// yieldTicket removes the ticket. The waiter keeps its turn, as it has time to use a wake-up that is in flight.
func (w *Waiter) yieldTicket() {
	w.leaveBacklog()
	w.manager.config.Engine.Dequeue(w.request(w.ticket))
	w.yielded = true
}
