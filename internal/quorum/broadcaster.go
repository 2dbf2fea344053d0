package quorum

import (
	"context"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// Broadcaster runs a long series of broadcasts. Unlike [Engine.Broadcast], it skips a node that has once failed to
// reply, which therefore costs a single timeout. Its replies also bypass [Engine.OnReply]: the keys may belong to
// another application, so an error says nothing about the node's health.
//
// A Broadcaster is not safe for concurrent use.
type Broadcaster struct {
	engine  *Engine
	timeout time.Duration
	skipped []error // by node: why it is no longer asked
}

// NewBroadcaster returns a [Broadcaster] whose rounds have the given timeout.
func (e *Engine) NewBroadcaster(timeout time.Duration) *Broadcaster {
	return &Broadcaster{engine: e, timeout: timeout, skipped: make([]error, len(e.nodes))}
}

// Broadcast runs ops concurrently, and returns the votes by operation and node.
func (b *Broadcaster) Broadcast(ctx context.Context, ops []*node.Op) [][]node.Vote {
	all := make([][]node.Vote, len(ops))
	var wg sync.WaitGroup
	for i, op := range ops {
		wg.Go(func() { all[i] = b.engine.retryIfStale(func() Result { return b.runRound(ctx, op) }).Votes })
	}
	wg.Wait()
	for _, votes := range all {
		for i, v := range votes {
			if v.Delivery != node.Replied {
				b.skipped[i] = v.Err
			}
		}
	}
	return all
}

func (b *Broadcaster) runRound(ctx context.Context, op *node.Op) Result {
	r := b.engine.newRound()
	r.awaitAll = true
	for i, n := range b.engine.nodes {
		if err := b.skipped[i]; err != nil {
			r.calls[i].Preset(node.Failed(err, true)) // counts as a reply, so that it causes no reconnect
			r.countVote(node.Unknown)
		} else {
			r.send(n, i, op, unobservedRound{r})
		}
	}
	return r.collectVotes(ctx, b.timeout)
}

// unobservedRound is a round whose replies are not reported to the engine.
type unobservedRound struct{ *round }

// Reply implements [node.Receiver].
func (r unobservedRound) Reply(c *node.Call) {
	v, _ := c.Vote()
	r.countVote(v.Verdict)
}
