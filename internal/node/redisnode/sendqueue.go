package redisnode

import (
	"context"
	"errors"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// maxQueued limits how many calls wait for a node. Beyond it, only releases and removals of tickets are accepted.
const maxQueued = 4096

// sendQueue sends calls to one node, in the order in which they were put. One goroutine sends all that wait, without waiting
// for answers. So a frozen node costs only a few goroutines and a limited queue.
//
// While there is no connection, the calls stay in the queue. So if the node is down, its calls were never sent, and none
// is in doubt. Then the sendQueue tries to reach the node in the background. Calls fail at once, so that nobody waits for it.
type sendQueue struct {
	login       func(ctx context.Context) (conn, error)
	stallError  func() error    // says what a slow login is waiting for
	timeout     time.Duration   // the longest that an answer may take
	maxIdle     time.Duration   // how long after the last call a connection is still used
	maxLifetime time.Duration   // the longest that it is used; 0: no limit
	failover    bool            // a Sentinel names the master: followMaster replaces connections, not idle and life
	ctx         context.Context // ends with the lane
	cancel      context.CancelFunc
	wakeup      chan struct{}

	mu      sync.Mutex
	calls   []*node.Call
	down    *node.Vote // the answer to every call while the node is down
	lastPut time.Time  // when the last call came while the node was down
	recheck bool       // the next calls must not depend on an earlier connection attempt or an unanswered connection

	// Only for the goroutine:
	conn          *pipelinedConn // nil: there is no connection
	pendingLogin  *pendingLogin  // nil: no login is in flight
	dialedAt      time.Time      // when the login of wire began
	loginFailedAt time.Time      // when the last login failed
	lastSend      time.Time      // when the last call was sent over it
	used          bool           // it has carried calls
	batch         []*node.Call   // its memory is used again
}

func newSendQueue(ctx context.Context, timeout time.Duration, login func(ctx context.Context) (conn, error)) *sendQueue {
	q := &sendQueue{login: login, stallError: func() error { return errNoReply }, timeout: timeout, maxIdle: maxIdle, wakeup: make(chan struct{}, 1)}
	q.ctx, q.cancel = context.WithCancel(ctx)
	return q
}

func (q *sendQueue) put(c *node.Call) {
	if rejection := q.enqueue(c); rejection != nil {
		c.Answer(*rejection)
		return
	}
	q.wake()
}

func (q *sendQueue) wake() {
	select {
	case q.wakeup <- struct{}{}:
	default: // it has been woken already
	}
}

// enqueue puts a call into the queue. If it cannot, it returns the answer to the call.
func (q *sendQueue) enqueue(c *node.Call) *node.Vote {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.ctx.Err() != nil {
		return unsentVote(errClosed)
	}
	if q.down != nil {
		q.lastPut = time.Now()
		if !q.down.Permanent {
			c.MarkReused()
		}
		return q.down
	}
	if len(q.calls) >= maxQueued && c.Op.Kind != node.Release && c.Op.Kind != node.Dequeue {
		return unsentVote(node.ErrQueueFull)
	}
	q.calls = append(q.calls, c)
	return nil
}

// run serves the node until the lane's context ends.
func (q *sendQueue) run() {
	defer q.failAll(unsentVote(errClosed))
	defer q.discardLogin()
	defer q.disconnect()
	for q.awaitWork() {
		switch {
		case q.conn == nil:
			q.connect()
		case q.pendingLogin.finished():
			_ = q.finishLogin() // only a replacement, so no call fails with it
		case q.isExpired():
			q.disconnect()
		case q.conn.broken.Load():
			q.replaceBroken()
		case q.conn.needsResend.Load():
			q.conn.flushResends()
		case q.failover && q.followMaster():
		default:
			if len(q.batch) > 1 || len(q.conn.inflight) > 1 { // otherwise the last caller was alone, and this one may be too
				q.yieldToCallers()
			}
			q.sendQueued(false)
		}
	}
}

// awaitWork waits until there is something to do. It returns false if the lane's context has ended.
func (q *sendQueue) awaitWork() bool {
	for q.ctx.Err() == nil && !q.hasWork() {
		select {
		case <-q.wakeup:
		case <-q.ctx.Done():
		}
	}
	return q.ctx.Err() == nil
}

// yieldToCallers lets other goroutines put their calls, for as long as the queue grows. So batches are larger under load, and a
// caller that is alone does not wait.
func (q *sendQueue) yieldToCallers() {
	for before, grows := 0, true; grows; {
		runtime.Gosched()
		q.mu.Lock()
		n := len(q.calls)
		q.mu.Unlock()
		grows = n > before && n < maxInflight
		before = n
	}
}

// hasWork reports whether there is something to do. It is so if calls wait, or if the node is down and was asked for
// lately. If nobody has asked for it lately, it no longer counts as down: the next call waits for a new attempt.
func (q *sendQueue) hasWork() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.down != nil && time.Since(q.lastPut) > reconnectWindow {
		q.down = nil
	}
	return q.down != nil || len(q.calls) > 0 || q.pendingLogin.finished() || q.conn != nil && (q.conn.broken.Load() || q.conn.needsResend.Load())
}

// failAll answers the queued calls, and all later ones until the node is reached.
func (q *sendQueue) failAll(v *node.Vote) {
	q.mu.Lock()
	queue := q.markDown(v)
	q.mu.Unlock()
	answerAll(queue, v)
}

// markDown marks the node as down, and returns the calls that must be answered with v. The caller holds mu.
func (q *sendQueue) markDown(v *node.Vote) (queue []*node.Call) {
	if q.down == nil {
		q.lastPut = time.Now()
	}
	queue = q.calls
	q.calls, q.down = nil, v
	return queue
}

func answerAll(calls []*node.Call, v *node.Vote) {
	for _, c := range calls {
		c.Answer(*v)
	}
}

// sendQueued sends the next calls, except those that were dropped. fresh means that they have waited for this connection.
func (q *sendQueue) sendQueued(fresh bool) {
	capacity := q.conn.awaitCapacity()
	queued, recheck := q.takeRecheck()
	if recheck {
		q.conn.pending.Wait() // the calls in flight show whether the connection works
	}
	if !fresh && q.conn.broken.Load() {
		return
	}
	batch := slices.DeleteFunc(q.dequeue(min(capacity, queued)), func(c *node.Call) bool {
		if !fresh {
			c.MarkReused()
		}
		if fresh || recheck || q.pendingLogin != nil { // it may have waited, so its round allows more time
			return !c.SendFirst()
		}
		return !c.Send()
	})
	if len(batch) > 0 {
		q.lastSend, q.used = time.Now(), true
		q.conn.send(batch, false)
		clear(batch) // otherwise answered calls would stay in memory
	}
}

// dequeue removes up to n calls from the queue. The result is valid until the dequeue call.
func (q *sendQueue) dequeue(n int) []*node.Call {
	q.mu.Lock()
	defer q.mu.Unlock()
	n = min(n, len(q.calls))
	q.batch = append(q.batch[:0], q.calls[:n]...)
	rest := copy(q.calls, q.calls[n:])
	clear(q.calls[rest:])
	q.calls = q.calls[:rest]
	return q.batch
}

// unreachableVote returns the answer to calls that could not be sent because there is no connection.
func (q *sendQueue) unreachableVote(err error) *node.Vote {
	v := unsentVote(q.maskContextError(err))
	_, v.Permanent = classifyError(err)
	return v
}

// maskContextError makes sure that only the caller's context can be the reason for context.DeadlineExceeded and context.Canceled.
// Otherwise the errors of the lane's maskContextError limits, and of a dial that took too long, would match these too.
func (q *sendQueue) maskContextError(err error) error {
	switch {
	case q.ctx.Err() != nil:
		return errClosed
	case errors.Is(err, context.DeadlineExceeded) && err.Error() == context.DeadlineExceeded.Error(): // this text helps nobody
		return errNoReply
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return errors.New(err.Error())
	default:
		return err
	}
}

func unsentVote(err error) *node.Vote {
	v := node.NotSent(err)
	return &v
}
