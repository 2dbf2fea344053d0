package quorum

import (
	"container/list"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// window bounds the operations in flight. A node serves its clients in order, and cannot tell that a caller has given
// up. The surplus of an overload must therefore wait here, where giving up costs nothing, and where it delays no
// extension or release. See "Backpressure" in docs/algorithm.md.
type window struct {
	mu sync.Mutex
	windowSize
	inflight int

	// New callers and those with a ticket take turns, or a ticket could expire behind new callers (I8).
	queues [2]list.List // of *entrant
	turn   int          // the index of the queue that was served last

	gaveUpAt time.Time     // when a caller last gave up, while it waited or was in flight
	patience time.Duration // how long callers without a deadline wait before they are canceled

	votedAt  time.Time   // when a majority last voted
	outageAt time.Time   // when an attempt last timed out, if no majority has voted since it began
	outage   []node.Vote // of that attempt
}

// caller is what a window knows about the caller of an operation.
type caller struct {
	arrived   time.Time
	deadline  time.Time     // zero if there is none
	timeout   time.Duration // of its rounds
	hasTicket bool          // the nodes have seen its ticket
	fifo      *lockShare    // of a FIFO lock; otherwise nil
}

// entrant is a caller that waits for a place.
type entrant struct {
	caller
	element *list.Element // nil once it has left its queue
	verdict chan verdict
}

// verdict ends the wait for a place. The zero verdict turns the caller away.
type verdict struct {
	place
	isSlow bool        // recent round trips have exceeded the target
	outage []node.Vote // if not nil, the attempts ahead of the caller have found an outage
}

// place is what an admitted operation keeps for its measurement. Every lease retains one, so it is small.
type place struct {
	window       *window // nil if the caller has no place
	budgetMillis int32   // how long its caller is expected to wait in all; at most an hour
	inflight     int32   // at its admission
}

// tryEnter takes a place if one is free and nobody waits.
func (w *window) tryEnter(c caller) verdict {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advance(c.arrived)
	if w.inflight >= w.size { // otherwise the queues are empty
		return verdict{}
	}
	return w.take(c, c.arrived)
}

// enter waits for a verdict, or until ctx is done or closed is closed.
func (w *window) enter(ctx context.Context, c caller, closed <-chan struct{}) verdict {
	e := &entrant{caller: c, verdict: make(chan verdict, 1)}
	w.enqueue(e)
	select {
	case v := <-e.verdict:
		return v
	case <-ctx.Done():
	case <-closed:
	}
	w.mu.Lock()
	if e.element != nil {
		w.decide(e, verdict{})
	}
	w.mu.Unlock()
	v := <-e.verdict
	if v.window != nil { // it has come too late
		w.leave(0)
	}
	return verdict{}
}

func (w *window) enqueue(e *entrant) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.outageAt.After(e.arrived) { // it has waited at the limit of its lock
		e.verdict <- verdict{outage: w.outage}
		return
	}
	w.advance(time.Now())
	e.element = w.queueOf(e).PushBack(e)
	w.admit()
}

// leave frees a place after delay and the pause.
func (w *window) leave(delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if delay += w.pause; delay == 0 {
		w.free()
		return
	}
	time.AfterFunc(delay, func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		w.free()
	})
}

// recordGiveUp notes that ctx has ended the call of c, and returns the current round trip.
func (w *window) recordGiveUp(ctx context.Context, c caller) (roundTrip time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gaveUpAt = time.Now()
	if errors.Is(ctx.Err(), context.Canceled) { // a decaying maximum, as some are canceled early
		w.patience = max(w.gaveUpAt.Sub(c.arrived), w.patience-w.patience/8)
	}
	return w.average
}

// recordVotes notes that a majority has voted on an operation that was sent at that time.
func (w *window) recordVotes(p place, sent time.Time, timeout time.Duration) {
	now := time.Now()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.advance(now)
	w.votedAt, w.outageAt = now, time.Time{}
	budget := time.Duration(p.budgetMillis) * time.Millisecond
	w.observe(sample{now.Sub(sent), timeout, budget, max(int(p.inflight), w.inflight)}, w.hasWaiters())
	w.admit()
}

// recordTimeout notes that an attempt that began at that time has timed out. Unless others have had votes since, that
// is an outage, and the waiting callers share the result. Otherwise they would learn of it one window at a time.
func (w *window) recordTimeout(p place, began time.Time, votes []node.Vote) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.votedAt.After(began) {
		return
	}
	w.shrink(int(p.inflight) / 2)
	w.outageAt, w.outage = time.Now(), slices.Clone(votes)
	for i := range w.queues {
		for q := &w.queues[i]; q.Len() > 0; {
			w.decide(front(q), verdict{outage: w.outage})
		}
	}
}

// The callers of the remaining methods hold mu.

func (w *window) free() {
	w.inflight--
	w.admit()
}

// admit gives the free places to waiting callers.
func (w *window) admit() {
	for w.inflight < w.size && w.hasWaiters() {
		if w.queues[1-w.turn].Len() > 0 {
			w.turn = 1 - w.turn
		}
		w.serve(&w.queues[w.turn], time.Now())
	}
	w.wasExhausted = w.wasExhausted || w.hasWaiters()
}

// serve ends the wait of one caller in q: the first that has time to finish, or else the last.
//
// Under overload the first caller is always about to give up, and would waste its place. It goes to the back of the
// queue, unless others of its FIFO lock would overtake it (I8). In that case only a real deadline turns it away.
func (w *window) serve(q *list.List, now time.Time) {
	for passed := 1; w.isTooLate(front(q).caller, now); passed++ {
		e := front(q)
		isOrdered := e.fifo != nil && e.fifo.users.Load() > 1
		if isOrdered && !e.deadline.IsZero() {
			w.decide(e, verdict{})
			return
		}
		if isOrdered || passed == q.Len() {
			break
		}
		q.MoveToBack(e.element)
	}
	w.decide(front(q), w.take(front(q).caller, now))
}

// isTooLate reports whether c is expected to give up within its node timeout. That is never so unless callers do give up,
// or for one that has outlasted the expectation.
func (w *window) isTooLate(c caller, now time.Time) bool {
	end, known := w.expectedEnd(c, now)
	left, needed := end.Sub(now), min(c.timeout, end.Sub(c.arrived)/4*3)
	return known && w.isShedding(now) && -w.average <= left && left < needed
}

// expectedEnd returns when c will give up. A server cancels a request when its own client gives up, so a caller
// without a deadline is expected to be as patient as those that were recently canceled.
func (w *window) expectedEnd(c caller, now time.Time) (end time.Time, known bool) {
	if !c.deadline.IsZero() {
		return c.deadline, true
	}
	return c.arrived.Add(w.patience), w.patience > 0 && w.isShedding(now)
}

func (w *window) isShedding(now time.Time) bool { return now.Sub(w.gaveUpAt) < minPeriod }

func (w *window) take(c caller, now time.Time) verdict {
	w.inflight++
	w.peak = max(w.peak, w.inflight)
	budget := time.Hour
	if end, known := w.expectedEnd(c, now); known {
		budget = min(max(0, end.Sub(c.arrived)), budget)
	}
	p := place{w, int32(budget.Milliseconds()), int32(w.inflight)} //nolint:gosec // both are bounded
	return verdict{place: p, isSlow: w.wasSlow || w.pause > 0}
}

func (w *window) decide(e *entrant, v verdict) {
	w.queueOf(e).Remove(e.element)
	e.element = nil
	e.verdict <- v
}

func (w *window) hasWaiters() bool { return w.queues[0].Len()+w.queues[1].Len() > 0 }

func (w *window) queueOf(e *entrant) *list.List {
	if e.hasTicket {
		return &w.queues[1]
	}
	return &w.queues[0]
}

func front(q *list.List) *entrant {
	e, _ := q.Front().Value.(*entrant)
	return e
}
