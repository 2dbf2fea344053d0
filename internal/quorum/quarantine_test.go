package quorum_test

import (
	"context"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/quorum"
)

// slowResolveNode delays the Check that ends its quarantine, and cancels the caller at that moment.
type slowResolveNode struct {
	*memnode.Node
	giveUp func()
}

func (n slowResolveNode) Put(c *node.Call) {
	if c.Op.Expected == "" {
		n.Node.Put(c)
		return
	}
	n.giveUp()
	time.AfterFunc(time.Millisecond, func() { n.Node.Put(c) })
}

func TestQuarantine_ResolvesDespiteCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, giveUp := context.WithCancel(t.Context())
		nodes := []node.Node{
			memnode.New("a", nodeTimeout),
			slowResolveNode{
				memnode.New("b", nodeTimeout), giveUp},
			slowResolveNode{
				memnode.New("c", nodeTimeout), giveUp},
		}
		e := quorum.New(nodes, drift.Plain{}, rand.Int64N, 0.01)
		e.SetRestartGuard(node.NewRestartGuard("lock", time.Minute, 0), nodeTimeout)
		if _, res := e.Acquire(ctx, request(t, "a")); res.Decision != quorum.Interrupted {
			t.Fatalf("new masters have voted: %+v", res)
		}
		time.Sleep(nodeTimeout)
		if _, res := e.Acquire(t.Context(), request(t, "b")); !res.Won() {
			t.Errorf("the next caller: %+v", res.Votes)
		}
	})
}
