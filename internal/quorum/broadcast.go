package quorum

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// Broadcast sends op to every node and waits until all have replied, the round times out, or ctx is done. It returns
// the votes and latencies by node; a missing reply is an unknown vote. A broadcast that finds no quorum on stale
// connections is retried once.
func (e *Engine) Broadcast(
	ctx context.Context, op *node.Op, timeout time.Duration,
) (votes []node.Vote, took []time.Duration) {
	res := e.retryIfStale(func() (res Result) {
		res, took = e.broadcastOnce(ctx, timeout, func(int) *node.Op { return op })
		return res
	})
	return res.Votes, took
}

// broadcastOnce is one round of Broadcast, with an operation for each node. The result always has the votes.
func (e *Engine) broadcastOnce(
	ctx context.Context, timeout time.Duration, op func(i int) *node.Op,
) (res Result, took []time.Duration) {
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

// timedRound is a round that measures the latency of each node.
type timedRound struct {
	*round
	start time.Time
	took  []atomic.Int64 // by node
}

// Reply implements [node.Receiver].
func (r *timedRound) Reply(c *node.Call) {
	r.took[c.Node].Store(int64(time.Since(r.start)))
	r.round.Reply(c)
}
