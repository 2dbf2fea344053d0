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

var ErrReplyLost = errors.New("answer lost")

// line is what lies between one client and one master.
type Link struct {
	*memnode.Node

	Messages  atomic.Int64 // messages
	mu        sync.Mutex
	log       []SentOp
	injector  Injector
	delayed   []*node.Call // delayed, in order
	deliverMu sync.Mutex   // held while one of them is handed on
}

func (l *Link) Inject(f Injector) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.injector = f
}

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

func (l *Link) Calls() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.log)
}

// Listen counts what is heard.
func (l *Link) Listen(channel string, heard func(message string), state func(err error)) (stop func()) {
	return l.Node.Listen(channel, func(message string) {
		l.Messages.Add(1)
		heard(message)
	}, state)
}

// Serve leaves the master to its other clients. Nothing is sent after ctx has ended.
func (l *Link) Serve(ctx context.Context) error {
	<-ctx.Done()
	l.Inject(Disconnect)
	return nil
}

func (l *Link) Put(c *node.Call) {
	l.mu.Lock()
	l.log = append(l.log, SentOp{*c.Op, time.Now()})
	injector := l.injector
	l.mu.Unlock()
	var f Fault
	if injector != nil {
		f = injector(c.Op)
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
	l.mu.Unlock() // its answer may put a call of its own
	l.Node.Put(c)
}

type SentOp struct {
	Op node.Op
	At time.Time
}

// fault is what a line does to a call instead of handing it on.
type Fault struct {
	Vote      *node.Vote    // answer with it, and don't bother the node
	DropReply bool          // hand it on, and lose the answer
	Delay     time.Duration // send it, and deliver it only then
	Queue     time.Duration // send it only then
	Late      time.Duration // send it, lose the answer, and deliver it only then
}

type Injector func(op *node.Op) Fault

func Reply(v node.Vote) Injector { return func(*node.Op) Fault { return Fault{Vote: &v} } }

func DropReply(*node.Op) Fault { return Fault{DropReply: true} }

// cut is a line that nothing can be sent over.
func Disconnect(*node.Op) Fault {
	v := node.NotSent(ErrReplyLost)
	return Fault{Vote: &v}
}

// latency delays every call by d.
func Latency(d time.Duration) Injector { return func(*node.Op) Fault { return Fault{Delay: d} } }

// only applies f to operations of that kind.
func Only(kind node.Kind, f Injector) Injector {
	return func(op *node.Op) Fault {
		if op.Kind == kind {
			return f(op)
		}
		return Fault{}
	}
}

// telling applies f only to what tells a master how long it must be silent.
func OnlyResolutions(f Injector) Injector {
	return func(op *node.Op) Fault {
		if op.Expected != "" {
			return f(op)
		}
		return Fault{}
	}
}

func InjectAll(clients []*Client, i int, f Injector) {
	for _, c := range clients {
		c.Links[i].Inject(f)
	}
}

// onward hands the answer to a call on to another.
type forwarder struct{ call *node.Call }

func (o forwarder) Reply(c *node.Call) {
	v, _ := c.Vote()
	o.call.Answer(v)
}
