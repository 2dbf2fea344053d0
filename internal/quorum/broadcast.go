package quorum

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// Broadcast sends op to every node and waits until all have replied, the round times out, or ctx is done. It returns
// the votes and latencies by node; a missing reply is an unknown vote.
func (e *Engine) Broadcast(
	ctx context.Context, op *node.Op, timeout time.Duration,
) (votes []node.Vote, took []time.Duration) {
	var b *broadcast
	votes = e.retryIfStale(func() Result {
		b = e.newBroadcast()
		return b.run(ctx, timeout, func(int) *node.Op { return op })
	}).Votes
	for i := range b.took {
		took = append(took, time.Duration(b.took[i].Load()))
	}
	return votes, took
}

// Survey broadcasts ops concurrently, as one step of a long series, and returns the votes by operation and node. It
// skips the nodes that have an error in skipped, and adds those that fail to reply, so that each costs the series a
// single timeout.
func (e *Engine) Survey(ctx context.Context, ops []*node.Op, timeout time.Duration, skipped []error) [][]node.Vote {
	all := make([][]node.Vote, len(ops))
	var wg sync.WaitGroup
	for i, op := range ops {
		wg.Go(func() { all[i] = e.AskEach(ctx, func(int) *node.Op { return op }, timeout, skipped) })
	}
	wg.Wait()
	for _, votes := range all {
		for i, v := range votes {
			if v.Delivery != node.Replied {
				skipped[i] = v.Err
			}
		}
	}
	return all
}

// AskEach is one round of a [Engine.Survey], in which node i gets op(i). It does not change skipped.
func (e *Engine) AskEach(ctx context.Context, op func(i int) *node.Op, timeout time.Duration, skipped []error) []node.Vote {
	return e.retryIfStale(func() Result {
		b := e.newBroadcast()
		b.skipped = skipped
		return b.run(ctx, timeout, op)
	}).Votes
}

// broadcast is a round that awaits every node, and measures its latency.
type broadcast struct {
	round
	start   time.Time
	took    []atomic.Int64 // by node
	skipped []error        // by node; nil unless it is part of a survey
}

func (e *Engine) newBroadcast() *broadcast {
	b := &broadcast{round: e.makeRound(), start: time.Now(), took: make([]atomic.Int64, len(e.nodes))}
	b.awaitAll = true
	return b
}

// run sends each node its operation. The result has the votes even if the round was won.
func (b *broadcast) run(ctx context.Context, timeout time.Duration, op func(i int) *node.Op) Result {
	for i, n := range b.engine.nodes {
		if b.skipped != nil && b.skipped[i] != nil {
			b.calls[i].Preset(node.Failed(b.skipped[i], true)) // counts as a reply, so that it causes no reconnect
			b.countVote(node.Unknown)
		} else {
			b.send(n, i, op(i), b)
		}
	}
	res := b.wait(ctx, timeout)
	b.dropQueued()
	res.Votes = b.votes(b.noReplyErr) // which no longer changes, as the round is decided
	return res
}

// Reply implements [node.Receiver].
func (b *broadcast) Reply(c *node.Call) {
	b.took[c.Node].Store(int64(time.Since(b.start)))
	if b.skipped == nil { // a survey may meet another application's keys, so its errors say nothing about the node
		b.engine.observeReply(c)
	}
	v, _ := c.Vote()
	b.countVote(v.Verdict)
}
