package quorum

import (
	"context"
	"math/rand/v2"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
)

// chanNode replies from its own goroutine, as a real node does.
type chanNode chan *node.Call

func (s chanNode) Put(c *node.Call) { s <- c }
func (s chanNode) String() string   { return "served" }

func (s chanNode) Listen(string, func(string), func(error)) (stop func()) { return func() {} }

func (s chanNode) Serve(ctx context.Context) error {
	for {
		select {
		case c := <-s:
			c.Send()
			c.Answer(node.Vote{Verdict: node.Granted, Number: 1})
		case <-ctx.Done():
			return nil
		}
	}
}

// forwarder passes the answer of one call to a goroutine that waits for it.
type forwarder chan node.Verdict

func (f forwarder) Reply(c *node.Call) {
	v, _ := c.Vote()
	f <- v.Verdict
}

// BenchmarkFanOut compares counting votes on the nodes' goroutines with an errgroup that starts a goroutine for each
// call. See "Fan-out" in docs/design/algorithm.md.
func BenchmarkFanOut(b *testing.B) {
	for _, n := range []int{3, 5} {
		nodes := make([]node.Node, n)
		for i := range nodes {
			s := make(chanNode, 1024)
			nodetest.Serve(b, s)
			nodes[i] = s
		}
		e := New(nodes, drift.Plain{}, rand.Int64N, 0.01)
		op := &node.Op{Kind: node.Verify}
		name := string(rune('0' + n))
		b.Run("N="+name+"/counted by the node", func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if res := e.startRound(op, nil).wait(context.Background(), time.Minute); !res.Won() {
					b.Fatal(res)
				}
			}
		})
		b.Run("N="+name+"/errgroup", func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if !collect(nodes, op) {
					b.Fatal("lost")
				}
			}
		})
	}
}

// collect is a round with a goroutine for each node. It ends with the decision.
func collect(nodes []node.Node, op *node.Op) bool {
	votes, decided := make(chan node.Verdict, len(nodes)), make(chan struct{})
	calls, answers := make([]node.Call, len(nodes)), make([]forwarder, len(nodes))
	for i, n := range nodes { // in order, before any goroutine runs
		answers[i] = make(forwarder, 1)
		calls[i].Op, calls[i].To = op, answers[i]
		n.Put(&calls[i])
	}
	var g errgroup.Group
	for i := range nodes {
		g.Go(func() error {
			select {
			case v := <-answers[i]:
				votes <- v
			case <-decided:
			}
			return nil
		})
	}
	timer := time.NewTimer(time.Minute)
	defer timer.Stop()
	tally := newTally(len(nodes))
	for tally.outcome() == pending {
		select {
		case v := <-votes:
			tally.add(v)
		case <-timer.C:
			return false
		}
	}
	close(decided)
	return tally.outcome() == won
}
