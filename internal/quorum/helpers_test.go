package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
)

const nodeTimeout = 500 * time.Millisecond

// stubNode is a node whose replies and their timing are controlled by the test.
type stubNode struct {
	name string
	hold bool // calls stay queued until the test takes them

	mu    sync.Mutex
	calls []*node.Call
	ops   []*node.Op // by call, because Call.Answer clears Call.Op
	reply func(op *node.Op) node.Vote
}

func (p *stubNode) String() string { return p.name }

func (p *stubNode) Serve(context.Context) error { return nil }

func (p *stubNode) Listen(string, func(string), func(error)) (stop func()) { return func() {} }

func (p *stubNode) Put(c *node.Call) {
	p.mu.Lock()
	p.calls, p.ops = append(p.calls, c), append(p.ops, c.Op)
	reply, hold := p.reply, p.hold
	p.mu.Unlock()
	if !hold && c.Send() && reply != nil {
		c.Answer(reply(c.Op))
	}
}

// answer answers the i-th call.
func (p *stubNode) answer(i int, v node.Vote) {
	p.mu.Lock()
	c := p.calls[i]
	p.mu.Unlock()
	c.Send()
	c.Answer(v)
}

// asked returns the kinds of the operations that were put, in order.
func (p *stubNode) asked() (kinds []node.Kind) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, op := range p.ops {
		kinds = append(kinds, op.Kind)
	}
	return kinds
}

func (p *stubNode) op(i int) node.Op {
	p.mu.Lock()
	defer p.mu.Unlock()
	return *p.ops[i]
}

func newStubEngine(n int) (ps []*stubNode, e *quorum.Engine) {
	nodes := make([]node.Node, n)
	for i := range nodes {
		p := &stubNode{name: fmt.Sprint(i)}
		ps, nodes[i] = append(ps, p), p
	}
	return ps, quorum.New(nodes, drift.Plain{}, rand.Int64N, 0.01)
}

func request(t *testing.T, holder string) quorum.Request {
	t.Helper()
	keys, err := node.NewKeys("lock", "x")
	if err != nil {
		t.Fatal(err)
	}
	return quorum.Request{
		Keys: []node.Keys{keys}, Holder: holder, TTL: 10 * time.Second, FenceIdleTTL: time.Hour, Timeout: nodeTimeout,
	}
}

// downAfterAcquire returns the replies of a node that loses its replies to acquires and is otherwise down until up is
// set.
func downAfterAcquire(up *atomic.Bool) func(op *node.Op) node.Vote {
	return func(op *node.Op) node.Vote {
		switch {
		case op.Kind == node.Acquire:
			return node.Unanswered(errors.New("reset"))
		case !up.Load():
			return node.NotSent(errors.New("refused"))
		default:
			return missing()
		}
	}
}

func granted(number int64) node.Vote { return node.Vote{Verdict: node.Granted, Number: number} }
func held(by string) node.Vote {
	return node.Vote{Verdict: node.Refused, Reason: node.Held, Holder: by, TTL: time.Second}
}
func missing() node.Vote { return node.Vote{Verdict: node.Refused, Reason: node.Missing} }

// attempt is an Acquire running in the background.
type attempt struct {
	claim *quorum.Claim
	res   quorum.Result
	done  bool
	after time.Duration
}

func acquire(ctx context.Context, e *quorum.Engine, req quorum.Request) *attempt {
	a := &attempt{}
	start := time.Now()
	go func() {
		a.claim, a.res = e.Acquire(ctx, req)
		a.after, a.done = time.Since(start), true
	}()
	synctest.Wait()
	return a
}

// replyAndDrain replies to all outstanding calls, so that nothing is retried, and drains the engine.
func replyAndDrain(ps []*stubNode, e *quorum.Engine) {
	for _, p := range ps {
		p.mu.Lock()
		p.hold, p.reply = false, func(*node.Op) node.Vote { return missing() }
		open := slices.Clone(p.calls)
		p.mu.Unlock()
		for _, c := range open {
			if _, ok := c.Vote(); !ok {
				c.Send()
				c.Answer(missing())
			}
		}
	}
	e.Drain(context.Background())
}

// newMemEngine returns an engine over in-memory nodes.
func newMemEngine(n int) (ms []*memnode.Node, e *quorum.Engine) {
	var nodes []node.Node
	for i := range n {
		m := memnode.New(fmt.Sprint(i), nodeTimeout)
		ms, nodes = append(ms, m), append(nodes, m)
	}
	return ms, quorum.New(nodes, drift.Plain{}, rand.Int64N, 0.01)
}

// ask runs an operation without the engine.
func ask(m *memnode.Node, op *node.Op) node.Vote { return nodetest.Ask(m, op) }
