package quorum

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// Broadcast asks every node and waits for all of them, but no longer than a round with this limit, or until ctx ends. It
// returns the answers and how long each took, by node. Nodes that have not answered are unknown. A survey that finds no
// quorum on stale connections is repeated once.
func (e *Engine) Broadcast(ctx context.Context, op *node.Op, timeout time.Duration) (votes []node.Vote, took []time.Duration) {
	same := func(int) *node.Op { return op }
	res, took := e.broadcastOnce(ctx, timeout, same)
	if e.Reconnect(res) {
		if again, tookAgain := e.broadcastOnce(ctx, timeout, same); !again.Interrupted {
			res, took = again, tookAgain
		}
	}
	return res.Votes, took
}

// broadcastOnce is one round of Survey, with an operation for each node. The result always has the votes.
func (e *Engine) broadcastOnce(ctx context.Context, timeout time.Duration, op func(i int) *node.Op) (res Result, took []time.Duration) {
	r := &timedRound{round: e.newRound(), start: time.Now(), took: make([]atomic.Int64, len(e.nodes))}
	r.awaitAll = true
	for i, n := range e.nodes {
		r.send(n, i, op(i), r)
	}
	res = r.collectVotes(ctx, timeout)
	took = make([]time.Duration, len(e.nodes))
	for i := range took {
		took[i] = time.Duration(r.took[i].Load())
	}
	return res, took
}

// collectVotes waits for the round and drops its unsent calls. The result has the votes even if the round was won.
func (r *round) collectVotes(ctx context.Context, timeout time.Duration) Result {
	res := r.wait(ctx, timeout)
	r.dropQueued()
	r.mu.Lock()
	defer r.mu.Unlock()
	res.Votes = r.votes(r.noReplyErr)
	return res
}

// timedRound is a round that also measures how long each node takes.
type timedRound struct {
	*round
	start time.Time
	took  []atomic.Int64 // by node
}

// Reply notes how long the node took.
func (r *timedRound) Reply(c *node.Call) {
	r.took[c.Node].Store(int64(time.Since(r.start)))
	r.round.Reply(c)
}
