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

// maxQueue limits how many calls wait for a node. Beyond it, only releases and removals of tickets are accepted.
const maxQueue = 4096

var (
	errClosed   = errors.New("the client is closed")
	errNoAnswer = errors.New("the master does not answer: check that it runs and that no firewall blocks it")
)

// lane sends calls to one node, in the order in which they were put. One goroutine sends all that wait, without waiting
// for answers. So a frozen node costs only a few goroutines and a limited queue.
//
// While there is no connection, the calls stay in the queue. So if the node is down, its calls were never sent, and none
// is in doubt. Then the lane tries to reach the node in the background. Calls fail at once, so that nobody waits for it.
type lane struct {
	login    func(ctx context.Context) (conn, error)
	stalled  func() error    // says what a slow login is waiting for
	limit    time.Duration   // the longest that an answer may take
	idle     time.Duration   // how long after the last call a connection is still used
	life     time.Duration   // the longest that it is used; 0: no limit
	failover bool            // a Sentinel names the master: followMaster replaces connections, not idle and life
	ctx      context.Context // ends with the lane
	cancel   context.CancelFunc
	poke     chan struct{}

	mu      sync.Mutex
	queue   []*node.Call
	down    *node.Vote // the answer to every call while the node is down
	lastPut time.Time  // when the last call came while the node was down
	recheck bool       // the next calls must not depend on an earlier connection attempt or an unanswered connection

	// Only for the goroutine:
	wire    *wire         // nil: there is no connection
	pending *pendingLogin // nil: no login is in flight
	born    time.Time     // when the login of wire began
	failed  time.Time     // when the last login failed
	sent    time.Time     // when the last call was sent over it
	used    bool          // it has carried calls
	batch   []*node.Call  // its memory is used again
}

func newLane(ctx context.Context, limit time.Duration, login func(ctx context.Context) (conn, error)) *lane {
	l := &lane{login: login, stalled: func() error { return errNoAnswer }, limit: limit, idle: maxIdle, poke: make(chan struct{}, 1)}
	l.ctx, l.cancel = context.WithCancel(ctx)
	return l
}

func (l *lane) put(c *node.Call) {
	if refusal := l.enqueue(c); refusal != nil {
		c.Answer(*refusal)
		return
	}
	l.wake()
}

func (l *lane) wake() {
	select {
	case l.poke <- struct{}{}:
	default: // it has been woken already
	}
}

// enqueue puts a call into the queue. If it cannot, it returns the answer to the call.
func (l *lane) enqueue(c *node.Call) *node.Vote {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ctx.Err() != nil {
		return unsent(errClosed)
	}
	if l.down != nil {
		l.lastPut = time.Now()
		if !l.down.Permanent {
			c.MarkReused()
		}
		return l.down
	}
	if len(l.queue) >= maxQueue && c.Op.Kind != node.Release && c.Op.Kind != node.Dequeue {
		return unsent(node.ErrQueueFull)
	}
	l.queue = append(l.queue, c)
	return nil
}

// run serves the node until the lane's context ends.
func (l *lane) run() {
	defer l.fail(unsent(errClosed))
	defer l.discardLogin()
	defer l.disconnect()
	for l.rest() {
		switch {
		case l.wire == nil:
			l.connect()
		case l.pending.finished():
			_ = l.finishLogin() // only a replacement, so no call fails with it
		case l.isExpired():
			l.disconnect()
		case l.wire.spent.Load():
			l.replaceBroken()
		case l.wire.stale.Load():
			l.wire.sendAgain()
		case l.failover && l.followMaster():
		default:
			if len(l.batch) > 1 || len(l.wire.flight) > 1 { // otherwise the last caller was alone, and this one may be too
				l.gather()
			}
			l.send(false)
		}
	}
}

// rest waits until there is something to do. It returns false if the lane's context has ended.
func (l *lane) rest() bool {
	for l.ctx.Err() == nil && !l.wanted() {
		select {
		case <-l.poke:
		case <-l.ctx.Done():
		}
	}
	return l.ctx.Err() == nil
}

// gather lets other goroutines put their calls, for as long as the queue grows. So batches are larger under load, and a
// caller that is alone does not wait.
func (l *lane) gather() {
	for before, grows := 0, true; grows; {
		runtime.Gosched()
		l.mu.Lock()
		n := len(l.queue)
		l.mu.Unlock()
		grows = n > before && n < maxFlight
		before = n
	}
}

// wanted reports whether there is something to do. It is so if calls wait, or if the node is down and was asked for
// lately. If nobody has asked for it lately, it no longer counts as down: the next call waits for a new attempt.
func (l *lane) wanted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.down != nil && time.Since(l.lastPut) > reconnectWindow {
		l.down = nil
	}
	return l.down != nil || len(l.queue) > 0 || l.pending.finished() || l.wire != nil && (l.wire.spent.Load() || l.wire.stale.Load())
}

// fail answers the queued calls, and all later ones until the node is reached.
func (l *lane) fail(v *node.Vote) {
	l.mu.Lock()
	queue := l.markDown(v)
	l.mu.Unlock()
	answer(queue, v)
}

// markDown marks the node as down, and returns the calls that must be answered with v. The caller holds mu.
func (l *lane) markDown(v *node.Vote) (queue []*node.Call) {
	if l.down == nil {
		l.lastPut = time.Now()
	}
	queue = l.queue
	l.queue, l.down = nil, v
	return queue
}

func answer(calls []*node.Call, v *node.Vote) {
	for _, c := range calls {
		c.Answer(*v)
	}
}

// send sends the next calls, except those that were dropped. fresh means that they have waited for this connection.
func (l *lane) send(fresh bool) {
	room := l.wire.room()
	queued, recheck := l.takeRecheck()
	if recheck {
		l.wire.pending.Wait() // the calls in flight show whether the connection works
	}
	if !fresh && l.wire.spent.Load() {
		return
	}
	batch := slices.DeleteFunc(l.next(min(room, queued)), func(c *node.Call) bool {
		if !fresh {
			c.MarkReused()
		}
		if fresh || recheck || l.pending != nil { // it may have waited, so its round allows more time
			return !c.SendFirst()
		}
		return !c.Send()
	})
	if len(batch) > 0 {
		l.sent, l.used = time.Now(), true
		l.wire.send(batch, false)
		clear(batch) // otherwise answered calls would stay in memory
	}
}

// next removes up to n calls from the queue. The result is valid until the next call.
func (l *lane) next(n int) []*node.Call {
	l.mu.Lock()
	defer l.mu.Unlock()
	n = min(n, len(l.queue))
	l.batch = append(l.batch[:0], l.queue[:n]...)
	rest := copy(l.queue, l.queue[n:])
	clear(l.queue[rest:])
	l.queue = l.queue[:rest]
	return l.batch
}

// unreached returns the answer to calls that could not be sent because there is no connection.
func (l *lane) unreached(err error) *node.Vote {
	v := unsent(l.own(err))
	_, v.Permanent = fromServer(err)
	return v
}

// own makes sure that only the caller's context can be the reason for context.DeadlineExceeded and context.Canceled.
// Otherwise the errors of the lane's own limits, and of a dial that took too long, would match these too.
func (l *lane) own(err error) error {
	switch {
	case l.ctx.Err() != nil:
		return errClosed
	case errors.Is(err, context.DeadlineExceeded) && err.Error() == context.DeadlineExceeded.Error(): // this text helps nobody
		return errNoAnswer
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return errors.New(err.Error())
	default:
		return err
	}
}

func unsent(err error) *node.Vote {
	v := node.NotSent(err)
	return &v
}
