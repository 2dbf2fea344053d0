// Package memnode is a node.Node in memory, which runs the same scripts as a Redis master. It is for unit tests without
// Redis, for the demo, and for the simulation of faults.
//
// It behaves like a Redis master at the other end of a connection. Operations arrive and are answered in order. Keys
// expire in steps of a millisecond. A master that was frozen executes late what was sent to it.
package memnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
)

var (
	errStopped  = errors.New("connection refused")
	errConnLost = errors.New("connection reset")
	errClosed   = errors.New("the client is closed")
)

// Node is one client's connection to a master. Its methods are safe for concurrent use.
type Node struct {
	*Master
	timeout time.Duration

	// Guarded by the master's mu:
	closed bool
	inbox  []*inflightCall // on the way to the master, in order
	outbox []*inflightCall // answers on the way back, in order
	timer  *time.Timer
}

// inflightCall is a call under way.
type inflightCall struct {
	call    *node.Call
	op      *node.Op  // that of the call, which forgets its own when it is answered
	at      time.Time // when it arrives
	vote    node.Vote // on the way back
	timeout *time.Timer
	once    sync.Once // for the caller, who is told the answer or that the time is up
}

// New returns a connection to a new master: see NewMaster and Connect.
func New(name string, timeout time.Duration) *Node { return NewMaster(name).Connect(timeout) }

// Connect returns a connection to the master. limit is how long a caller waits for its answer. After that, the call
// counts as unanswered, whatever becomes of it.
func (m *Master) Connect(timeout time.Duration) *Node {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := &Node{Master: m, timeout: timeout}
	m.nodes[n] = true
	return n
}

// Put sends the call. If there is no delay and nothing is under way, the call is answered before Put returns.
func (n *Node) Put(c *node.Call) {
	n.mu.Lock()
	if err := n.unreachable(); err != nil {
		n.mu.Unlock()
		c.Answer(node.NotSent(err))
		return
	}
	if !c.Send() {
		n.mu.Unlock()
		return
	}
	if n.delay == 0 && !n.frozen && len(n.inbox)+len(n.outbox) == 0 {
		v := n.run(c.Op)
		n.mu.Unlock()
		c.Answer(v)
		return
	}
	m := &inflightCall{call: c, op: c.Op}
	m.timeout = time.AfterFunc(n.timeout, func() {
		m.answer(node.Unanswered(fmt.Errorf("no answer within %v", n.timeout)))
	})
	n.inbox = appendInOrder(n.inbox, m, time.Now().Add(n.delay/2))
	n.scheduleDelivery()
	n.mu.Unlock()
}

// RunBatch executes as many of ops as fit into one script call, at least one, and returns their votes. It ignores
// Delay and Freeze.
func (n *Node) RunBatch(ops []*node.Op) []node.Vote {
	n.mu.Lock()
	defer n.mu.Unlock()
	if err := n.unreachable(); err != nil {
		return []node.Vote{node.NotSent(err)}
	}
	return n.runBatch(script.NextBatch(ops))
}

// appendInOrder adds m. It does not arrive before the messages ahead of it.
func appendInOrder(box []*inflightCall, m *inflightCall, at time.Time) []*inflightCall {
	if len(box) > 0 && at.Before(box[len(box)-1].at) {
		at = box[len(box)-1].at
	}
	m.at = at
	return append(box, m)
}

// scheduleDelivery sets the timer for the next arrival. The caller holds mu.
func (n *Node) scheduleDelivery() {
	var next time.Time
	if len(n.outbox) > 0 {
		next = n.outbox[0].at
	}
	if len(n.inbox) > 0 && !n.frozen && (next.IsZero() || n.inbox[0].at.Before(next)) {
		next = n.inbox[0].at
	}
	if next.IsZero() {
		return
	}
	switch wait := time.Until(next); {
	case wait <= 0:
		go n.deliver()
	case n.timer == nil:
		n.timer = time.AfterFunc(wait, n.deliver)
	default:
		n.timer.Reset(wait)
	}
}

// deliver runs what has arrived at the master, and hands out the answers that have come back.
func (n *Node) deliver() {
	n.mu.Lock()
	now := time.Now()
	for len(n.inbox) > 0 && !n.frozen && !n.inbox[0].at.After(now) {
		m := n.inbox[0]
		n.inbox = n.inbox[1:]
		m.vote = n.run(m.op)
		n.outbox = appendInOrder(n.outbox, m, now.Add(n.delay-n.delay/2))
	}
	var replied []*inflightCall
	for len(n.outbox) > 0 && !n.outbox[0].at.After(now) {
		replied = append(replied, n.outbox[0])
		n.outbox = n.outbox[1:]
	}
	n.scheduleDelivery()
	n.mu.Unlock()
	for _, m := range replied {
		m.complete(m.vote)
	}
}

// complete answers the call, unless it is too late.
func (m *inflightCall) complete(v node.Vote) {
	m.timeout.Stop()
	m.answer(v)
}

func (m *inflightCall) answer(v node.Vote) { m.once.Do(func() { m.call.Answer(v) }) }

// Serve returns at once, as Put does the work. So nothing goes on in a synctest bubble if a test forgets to end it.
// When ctx ends, the connection ends.
func (n *Node) Serve(ctx context.Context) error {
	context.AfterFunc(ctx, n.close)
	return nil
}

// close ends the connection. Everything under way is lost, and nobody listens over it any more. The master goes on.
func (n *Node) close() {
	n.mu.Lock()
	n.closed = true
	delete(n.nodes, n)
	lost := n.takeInflight()
	var subs []*subscription
	for s := range n.subscriptions {
		if s.node == n {
			subs = append(subs, s)
			delete(n.subscriptions, s)
		}
	}
	n.mu.Unlock()
	answerLost(lost)
	for _, s := range subs {
		s.quit()
		<-s.done
	}
}

// unreachable returns why nothing can be sent, or nil if it can. The caller holds mu.
func (n *Node) unreachable() error {
	if n.closed {
		return errClosed
	}
	return n.down
}

// takeInflight takes back everything under way, for answerLost. The caller holds mu.
func (n *Node) takeInflight() []*inflightCall {
	lost := slices.Concat(n.inbox, n.outbox)
	n.inbox, n.outbox = nil, nil
	return lost
}

// answerLost answers the calls that were under way when their connection ended.
func answerLost(lost []*inflightCall) {
	for _, m := range lost {
		m.complete(node.Unanswered(errConnLost))
	}
}
