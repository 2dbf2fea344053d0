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
	nodes  []node.Node
	debts  []debts    // by node
	coming *admission // for acquires
	going  gate       // for releases, so that they do not wait behind acquires
	lining *admission // for heartbeats of waiters
	exits  []gate     // by node: for removals of tickets
	clock  drift.Clock
	chance drift.Rand
	factor float64
	timers sync.Pool                             // *time.Timer, stopped; every round takes one
	guard  *node.RestartGuard                    // nil: every node may vote
	limit  time.Duration                         // for asking the nodes what they remember
	watch  func(i int, k node.Kind, v node.Vote) // may be nil

	workers     errgroup.Group // one for each node
	stopWorkers context.CancelFunc

	unresponsive []atomic.Bool // by node: its last call timed out or could not be sent

	mu      sync.Mutex
	busy    int // operations under way and withdrawals without an answer; one more until Drain
	closed  bool
	drained chan struct{} // closed when closed is set
	looking chan struct{} // closed when Recall is done; nil if it is not running

	draining chan struct{} // closed by Drain, so that nobody waits at a gate any more
}

// New returns an engine over nodes. For factor see drift.Validity.
func New(nodes []node.Node, clock drift.Clock, rand drift.Rand, factor float64) *Engine {
	draining := make(chan struct{})
	e := &Engine{
		nodes: nodes, clock: clock, chance: rand, factor: factor, debts: make([]debts, len(nodes)), busy: 1,
		coming: newAdmission(draining), going: newGate(draining), lining: newAdmission(draining), draining: draining, drained: make(chan struct{}),
		unresponsive: make([]atomic.Bool, len(nodes)),
	}
	for range nodes {
		e.exits = append(e.exits, newGate(draining))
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
func (e *Engine) OnReply(f func(i int, k node.Kind, v node.Vote)) { e.watch = f }

// answer returns the answer of a node, and tells the watcher.
func (e *Engine) answer(c *node.Call) node.Vote {
	v, _ := c.Vote()
	e.unresponsive[c.Node].Store(v.Delivery != node.Replied)
	if e.watch != nil {
		e.watch(c.Node, c.Op.Kind, v)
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
	e.busy++
	return true
}

// EndOp ends an operation.
func (e *Engine) EndOp() { e.add(-1) }

// add changes the number of operations under way. At 0, the engine ends.
func (e *Engine) add(n int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.busy += n
	if e.busy == 0 {
		e.shut()
	}
}

// Drain waits until nothing is under way, or until ctx ends. It repeats withdrawals without an answer, but not for
// long. After that, no operation can begin.
func (e *Engine) Drain(ctx context.Context) {
	for i := range e.debts {
		e.debts[i].close()
	}
	close(e.draining)
	e.EndOp()
	select {
	case <-e.drained:
	case <-ctx.Done():
		e.mu.Lock()
		e.shut()
		e.mu.Unlock()
	}
}

// shut ends the engine. The caller holds mu.
func (e *Engine) shut() {
	if !e.closed {
		e.closed = true
		close(e.drained)
	}
}

func (e *Engine) over() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.closed
}

// MaxValidity returns how long a lease of ttl is valid, from the start of its round.
func (e *Engine) MaxValidity(ttl time.Duration) time.Duration {
	return drift.Validity(ttl, 0, e.factor)
}

// timer returns a timer that fires after d.
func (e *Engine) timer(d time.Duration) *time.Timer {
	if t, ok := e.timers.Get().(*time.Timer); ok {
		t.Reset(d)
		return t
	}
	return time.NewTimer(d)
}

// spare takes a timer back.
func (e *Engine) spare(t *time.Timer) {
	t.Stop()
	e.timers.Put(t)
}

// validity returns how long a lease of ttl is still valid if its round began at start.
func (e *Engine) validity(ttl time.Duration, start drift.Instant) time.Duration {
	return drift.Validity(ttl, e.clock.Since(start), e.factor)
}

// put sends op to every node, in order, and returns the round that counts the answers. Nodes marked in done count as
// granted, and are not asked. If one call fails, the others go on.
func (e *Engine) put(op *node.Op, done []bool) *round {
	r := e.newRound()
	for i, n := range e.nodes {
		if done != nil && done[i] {
			r.skip(i)
		} else {
			r.ask(n, i, op, r)
		}
	}
	return r
}
