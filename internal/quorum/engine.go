package quorum

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
)

// Engine runs rounds on a fixed set of nodes. Its methods are safe for concurrent use.
type Engine struct {
	nodes          []node.Node
	releaseRetries []releaseRetryQueue // by node
	acquires       *admission          // for acquires
	releases       limiter             // for releases, so that they do not wait behind acquires
	heartbeats     *admission          // for heartbeats of waiters
	dequeues       []limiter           // by node: for removals of tickets
	clock          drift.Clock
	rand           drift.Rand
	driftFactor    float64
	timers         sync.Pool                             // *time.Timer, stopped; every round takes one
	guard          *node.RestartGuard                    // nil: every node may vote
	checkTimeout   time.Duration                         // for asking the nodes what they remember
	onReply        func(i int, k node.Kind, v node.Vote) // may be nil

	workers     errgroup.Group // one for each node
	stopWorkers context.CancelFunc

	unresponsive []atomic.Bool // by node: its last call timed out or could not be sent

	mu       sync.Mutex
	inflight int // operations under way and withdrawals without an answer; one more until Drain
	closed   bool
	drained  chan struct{} // closed when closed is set
	resolved chan struct{} // closed when Recall is done; nil if it is not running

	draining chan struct{} // closed by Drain, so that nobody waits at a gate any more
}

// New returns an engine over nodes. For factor see drift.Validity.
func New(nodes []node.Node, clock drift.Clock, rand drift.Rand, factor float64) *Engine {
	draining := make(chan struct{})
	e := &Engine{
		nodes: nodes, clock: clock, rand: rand, driftFactor: factor, releaseRetries: make([]releaseRetryQueue, len(nodes)), inflight: 1,
		acquires: newAdmission(draining), releases: newLimiter(draining), heartbeats: newAdmission(draining), draining: draining, drained: make(chan struct{}),
		unresponsive: make([]atomic.Bool, len(nodes)),
	}
	for range nodes {
		e.dequeues = append(e.dequeues, newLimiter(draining))
	}
	return e
}

// Start starts one worker for each node. Call it once, before the first operation.
func (e *Engine) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	e.stopWorkers = cancel
	for _, n := range e.nodes {
		e.workers.Go(func() error { return n.Serve(ctx) })
	}
}

// Stop stops the workers, which close their connections, and waits for them. Call [Engine.Drain] first.
func (e *Engine) Stop() error {
	e.stopWorkers()
	return e.workers.Wait()
}

// OnReply calls f with every answer of a node, and with the node's index. f must not block. Call OnReply before the first
// operation.
func (e *Engine) OnReply(f func(i int, k node.Kind, v node.Vote)) { e.onReply = f }

// observeReply returns the observeReply of a node, and tells the watcher.
func (e *Engine) observeReply(c *node.Call) node.Vote {
	v, _ := c.Vote()
	e.unresponsive[c.Node].Store(v.Delivery != node.Replied)
	if e.onReply != nil {
		e.onReply(c.Node, c.Op.Kind, v)
	}
	return v
}

// Nodes returns the engine's nodes. Votes are in the same order.
func (e *Engine) Nodes() []node.Node { return e.nodes }

// BeginOp begins an operation, and Leave ends it. Drain waits for it, and so for its withdrawals too. If BeginOp returns
// false, the engine has ended. Then the operation must not begin, and Leave must not be called.
func (e *Engine) BeginOp() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.closed {
		return false
	}
	e.inflight++
	return true
}

// EndOp ends an operation.
func (e *Engine) EndOp() { e.addInflight(-1) }

// addInflight changes the number of operations under way. At 0, the engine ends.
func (e *Engine) addInflight(n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.inflight += n
	if e.inflight == 0 {
		e.closeLocked()
	}
}

// Drain waits until nothing is under way, or until ctx ends. It repeats withdrawals without an answer, but not for
// long. After that, no operation can begin.
func (e *Engine) Drain(ctx context.Context) {
	for i := range e.releaseRetries {
		e.releaseRetries[i].close()
	}
	close(e.draining)
	e.EndOp()
	select {
	case <-e.drained:
	case <-ctx.Done():
		e.mu.Lock()
		e.closeLocked()
		e.mu.Unlock()
	}
}

// closeLocked ends the engine. The caller holds mu.
func (e *Engine) closeLocked() {
	if !e.closed {
		e.closed = true
		close(e.drained)
	}
}

func (e *Engine) isClosed() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.closed
}

// MaxValidity returns how long a lease of ttl is valid, from the start of its round.
func (e *Engine) MaxValidity(ttl time.Duration) time.Duration {
	return drift.Validity(ttl, 0, e.driftFactor)
}

// getTimer returns a getTimer that fires after d.
func (e *Engine) getTimer(d time.Duration) *time.Timer {
	if t, ok := e.timers.Get().(*time.Timer); ok {
		t.Reset(d)
		return t
	}
	return time.NewTimer(d)
}

// putTimer takes a timer back.
func (e *Engine) putTimer(t *time.Timer) {
	t.Stop()
	e.timers.Put(t)
}

// remainingValidity returns how long a lease of ttl is still valid if its round began at start.
func (e *Engine) remainingValidity(ttl time.Duration, start drift.Instant) time.Duration {
	return drift.Validity(ttl, e.clock.Since(start), e.driftFactor)
}
