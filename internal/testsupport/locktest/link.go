package locktest

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
)

// ErrReplyLost is the error of calls that a [Link] fails.
var ErrReplyLost = errors.New("answer lost")

// A Link connects one client to one master. It records calls and injects faults.
type Link struct {
	*memnode.Node

	Subscriptions atomic.Int64 // calls of Listen
	Messages      atomic.Int64 // Pub/Sub messages received

	// Intercept, if set before the first subscription, gets each message and decides what is delivered.
	Intercept func(message string, deliver func(string))

	mu        sync.Mutex
	log       []SentOp
	injector  Injector
	delayed   []*node.Call // FIFO
	deliverMu sync.Mutex   // serializes the delivery of delayed calls

	watcher node.Watcher // may be nil
	loginMu sync.Mutex   // serializes the calls to watcher
	runID   string       // of the process that the link has logged in to, or ""
}

// Inject applies f to later calls. A nil f heals the link.
func (l *Link) Inject(f Injector) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.injector = f
}

// Sent returns the recorded operations of the given kind.
func (l *Link) Sent(kind node.Kind) (found []SentOp) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.log {
		if s.Op.Kind == kind {
			found = append(found, s)
		}
	}
	return found
}

// Calls returns the number of recorded operations.
func (l *Link) Calls() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.log)
}

// Listen subscribes to the channel and counts its messages.
func (l *Link) Listen(channel string, onMessage func(message string), state func(err error)) (stop func()) {
	l.Subscriptions.Add(1)
	return l.Node.Listen(channel, func(message string) {
		l.Messages.Add(1)
		if l.Intercept != nil {
			l.Intercept(message, onMessage)
		} else {
			onMessage(message)
		}
	}, state)
}

// Serve disconnects the link when ctx is done. The master keeps serving other clients.
func (l *Link) Serve(ctx context.Context) error {
	<-ctx.Done()
	l.Inject(Disconnect)
	return nil
}

// Put records the call and delivers it, subject to the injected fault.
func (l *Link) Put(c *node.Call) {
	if l.watcher != nil && l.logIn(false) && l.watcher.HoldsBack(c.Op) {
		c.Answer(node.NotSent(node.ErrGracePeriod))
		return
	}
	l.send(c)
}

func (l *Link) faultOf(op *node.Op) Fault {
	l.mu.Lock()
	injector := l.injector
	l.mu.Unlock()
	if injector == nil {
		return Fault{}
	}
	return injector(op)
}

// Watch implements [node.Watchable].
func (l *Link) Watch(w node.Watcher) { l.watcher = w }

// Heartbeat implements [node.Watchable].
func (l *Link) Heartbeat() { l.logIn(l.watcher.NeedsLogin()) }

// logIn reports whether the master is reachable. If it was not, or has restarted, or if again is set, logIn first
// tells the watcher. That takes no time.
func (l *Link) logIn(again bool) bool {
	l.loginMu.Lock()
	defer l.loginMu.Unlock()
	op, previous := l.watcher.LoginOp(), l.runID
	if l.runID = l.RunID(); l.faultOf(op).Vote != nil {
		l.runID = ""
	}
	if l.runID != "" && (again || l.runID != previous) {
		for _, c := range l.watcher.Connected(l.Run(op).Server.Process) {
			l.send(&node.Call{Op: c.Op, Node: c.Node, To: forwarder{c}})
		}
	}
	return l.runID != ""
}

func (l *Link) send(c *node.Call) {
	l.mu.Lock()
	l.log = append(l.log, SentOp{*c.Op, time.Now()})
	l.mu.Unlock()
	f := l.faultOf(c.Op)
	if f.AllowRetry {
		c.AllowRetry()
	}
	switch {
	case f.Vote != nil:
		if f.Vote.Delivery == node.Unsent || c.Send() {
			c.Answer(*f.Vote)
		}
	case f.DropReply, f.Late > 0:
		if c.Send() {
			l.deliver(&node.Call{Op: c.Op, Node: c.Node}, f.Late)
			time.AfterFunc(NodeTimeout, func() { c.Answer(node.Unanswered(ErrReplyLost)) })
		}
	case f.Queue > 0:
		l.deliver(c, f.Queue)
	case f.Delay > 0:
		if c.Send() {
			l.deliver(&node.Call{Op: c.Op, Node: c.Node, To: forwarder{c}}, f.Delay)
		}
	default:
		l.Node.Put(c)
	}
}

// Reconnect implements [node.Reconnector]. A link has no connection to replace.
func (l *Link) Reconnect() {}

func (l *Link) deliver(c *node.Call, after time.Duration) {
	if after == 0 {
		l.Node.Put(c)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.delayed = append(l.delayed, c)
	time.AfterFunc(after, l.deliverNext)
}

func (l *Link) deliverNext() {
	l.deliverMu.Lock()
	defer l.deliverMu.Unlock()
	l.mu.Lock()
	c := l.delayed[0]
	l.delayed = l.delayed[1:]
	l.mu.Unlock() // the reply may reenter Put
	l.Node.Put(c)
}

// SentOp is an operation recorded by a [Link].
type SentOp struct {
	Op node.Op
	At time.Time
}

// A Fault describes how a [Link] disturbs a call. The zero value delivers it normally.
type Fault struct {
	Vote       *node.Vote    // reply with this vote instead of calling the node
	DropReply  bool          // deliver the call and drop the reply
	Delay      time.Duration // send now, deliver after this time
	Queue      time.Duration // keep the call unsent for this time
	Late       time.Duration // like Delay, but also drop the reply
	AllowRetry bool          // the connection is old, so a failure may mean that it is stale
}

// Injector chooses the fault for an operation.
type Injector func(op *node.Op) Fault

// Reply returns an [Injector] that answers every call with v.
func Reply(v node.Vote) Injector { return func(*node.Op) Fault { return Fault{Vote: &v} } }

// DropReply is an [Injector] that delivers every call and drops its reply.
func DropReply(*node.Op) Fault { return Fault{DropReply: true} }

// Disconnect is an [Injector] that fails every call as unsent.
func Disconnect(*node.Op) Fault {
	v := node.NotSent(ErrReplyLost)
	return Fault{Vote: &v}
}

// Latency delays every call by d.
func Latency(d time.Duration) Injector { return func(*node.Op) Fault { return Fault{Delay: d} } }

// Only restricts f to operations of the given kind.
func Only(kind node.Kind, f Injector) Injector {
	return func(op *node.Op) Fault {
		if op.Kind == kind {
			return f(op)
		}
		return Fault{}
	}
}

// OnlyResolutions restricts f to the operations that resolve a quarantine.
func OnlyResolutions(f Injector) Injector {
	return func(op *node.Op) Fault {
		if op.Resolution.Expected != "" {
			return f(op)
		}
		return Fault{}
	}
}

// InjectAll applies f to each client's link to node i.
func InjectAll(clients []*Client, i int, f Injector) {
	for _, c := range clients {
		c.Links[i].Inject(f)
	}
}

// forwarder passes a reply on to the original call.
type forwarder struct{ call *node.Call }

func (o forwarder) Reply(c *node.Call) {
	v, _ := c.Vote()
	o.call.Answer(v)
}
