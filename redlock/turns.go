package redlock

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/quorum"
)

// turns lets callers of one client take turns if they wait for the same lock. So there is only one waiter of this
// client on the masters at a time, however many callers there are. A caller that finds no quorum passes its turn, and
// joins the queue again after a pause. Callers do not take turns if the lock is strictly fair for all clients, or if
// their number of attempts is limited.
type turns struct {
	mu     sync.Mutex
	queues map[turnKey]*queue
}

// turnKey is the same for callers that take turns. They want the same lock, and have the same retry policy and TTL. If
// the masters are too slow for a short TTL, this must not look like an outage to callers with a longer one.
type turnKey struct {
	name  string // for a group its quoted names
	group bool
	ttl   time.Duration
	retry RetryPolicy
}

// queue has the callers for one lock.
type queue struct {
	key     turnKey
	callers int
	turn    chan struct{} // full while one of them has the turn

	mu      sync.Mutex
	last    quorum.Result // the last result that was decided, whoever made the attempt; if there is none, the last one
	taken   quorum.Result // the last result that showed a holder or a waiter ahead
	takenAt time.Time
}

func newQueue(key turnKey) *queue {
	return &queue{key: key, turn: make(chan struct{}, 1), last: quorum.Result{Interrupted: true}} // nothing is decided yet
}

// join adds a caller to the queue for t, and returns the queue and the number of its callers.
func (ts *turns) join(t *target) (q *queue, callers int) {
	if t.inOrder() || t.config.retry.Attempts > 0 {
		return newQueue(turnKey{}), 1
	}
	key := turnKey{t.name, len(t.names) > 1, t.config.ttl, t.config.retry}
	if key.group {
		key.name = fmt.Sprintf("%q", t.names)
	}
	ts.mu.Lock()
	defer ts.mu.Unlock()
	q = ts.queues[key]
	if q == nil {
		q = newQueue(key)
		ts.queues[key] = q
	}
	q.callers++
	return q, q.callers
}

// leave removes a caller from the queue.
func (ts *turns) leave(q *queue) {
	ts.mu.Lock()
	defer ts.mu.Unlock()
	q.callers--
	if q.callers == 0 {
		delete(ts.queues, q.key)
	}
}

// note stores the result of an attempt, but an undecided one does not replace a decided one.
func (q *queue) note(res quorum.Result) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !res.Interrupted || q.last.Interrupted {
		q.last = res
	}
	if !res.Unreachable() && !res.Late && !res.Split() {
		q.taken, q.takenAt = res, time.Now()
	}
}

// result returns the result to report to a caller that has waited since then. Votes often split during a hand-off, so
// a split does not override evidence that the lock was taken during the wait.
func (q *queue) result(since time.Time) quorum.Result {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.last.Split() && !q.takenAt.Before(since) {
		return q.taken
	}
	return q.last
}

// takeTurn waits for the turn, unless the waiter has it. It returns false if ctx has ended or the client is closed.
func (w *waiter) takeTurn(ctx context.Context) bool {
	if !w.hasTurn {
		select {
		case w.queue.turn <- struct{}{}:
			w.hasTurn = true
		case <-ctx.Done():
		case <-w.target.client.closed:
		}
	}
	return w.hasTurn && ctx.Err() == nil && !w.target.client.isClosed()
}

// passTurn lets the next caller try.
func (w *waiter) passTurn() {
	if w.hasTurn {
		<-w.queue.turn
		w.hasTurn = false
	}
}
