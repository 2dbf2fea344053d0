package redisnode

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/patience"
)

// router distributes the calls of a cluster over its shards, by the slot map of go-redis. Each shard has its own queue,
// so that an unresponsive one delays only its own keys. See "Clusters" in docs/algorithm.md.
type router struct {
	node     *Node
	cluster  clusterClient
	newShard shardFunc
	workers  sync.WaitGroup

	mu     sync.Mutex
	shards map[*redis.Client]*shard // by server
	order  holderOrder
}

func newRouter(n *Node, cluster clusterClient, newShard shardFunc) *router {
	return &router{node: n, cluster: cluster, newShard: newShard, shards: map[*redis.Client]*shard{}, order: holderOrder{}}
}

// run routes the node's calls until it is closed.
func (r *router) run() {
	q := r.node.queue
	defer r.workers.Wait()
	defer q.failQueued()
	for q.awaitWork() {
		calls := q.dequeue(maxQueued)
		_, recheck := q.takeRecheck()
		r.mu.Lock()
		r.order.forgetAnswered()
		if recheck {
			for _, s := range r.shards {
				s.queue.reconnect()
			}
		}
		r.mu.Unlock()
		r.routeAll(calls)
	}
}

// routeAll queues each call for its shard. It fails the calls whose shard it cannot find.
func (r *router) routeAll(calls []*node.Call) {
	q := r.node.queue
	ctx, finish := q.withLoginTimeout(q.ctx) // loading the slot map requires a login
	defer finish()
	var lookupErr error
	for _, c := range calls {
		server, err := r.cluster.MasterForKey(ctx, slotKey(c.Op))
		if err == nil {
			r.node.hasSlotMap.Store(true)
			r.route(c, server)
			continue
		}
		// Either this shard is down, or there is no slot map. With ctx canceled, the remaining lookups succeed if there
		// is one, and do not each try to load it.
		finish()
		if lookupErr == nil || !errors.Is(err, context.Canceled) {
			lookupErr = err
		}
		c.Answer(*q.unreachableVote(lookupErr))
	}
}

// slotKey returns the key whose hash slot op runs in.
func slotKey(op *node.Op) string {
	if len(op.Keys) == 0 { // a node-level operation
		return op.Guard.Record
	}
	return op.Keys[0].Lock
}

func (r *router) route(c *node.Call, server *redis.Client) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := r.shards[server]
	if s == nil {
		s = r.startShard(server)
	}
	s.lastCall = time.Now()
	if c.Op.Kind == node.Probe {
		r.workers.Go(func() { probeCluster(r.cluster, s.queue, c) })
	} else {
		r.order.queueFor(c, s.queue).put(c)
	}
}

// startShard adds the shard of server until it is idle. The caller holds mu.
//
// A connection that has been idle for so long would be replaced anyway, and its server may have left the cluster.
func (r *router) startShard(server *redis.Client) *shard {
	ctx, stop := context.WithCancel(r.node.queue.ctx)
	s := &shard{server: server, queue: r.newShard(ctx, r, server)}
	r.shards[server] = s
	r.workers.Go(func() {
		defer stop()
		for left := r.removeIfIdle(s); left > 0 && await.Sleep(left, ctx.Done(), nil); {
			left = r.removeIfIdle(s)
		}
	})
	return s
}

// removeIfIdle returns how much longer s may be idle, and removes it if that time is up.
func (r *router) removeIfIdle(s *shard) (left time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	limit := max(s.queue.maxIdle, patience.MaxTimeouts*s.queue.timeout) // no round is waiting by then
	if left = limit - time.Since(s.lastCall); left <= 0 {
		delete(r.shards, s.server)
	}
	return left
}

// reroute routes the unsent calls in q anew if the slot map no longer names server for them.
func (r *router) reroute(q *sendQueue, server *redis.Client) {
	hasMoved := func(c *node.Call) bool {
		owner, err := r.cluster.MasterForKey(q.ctx, slotKey(c.Op)) // no I/O, as there is a map
		return err == nil && owner != server
	}
	for _, c := range q.dequeueFunc(hasMoved) {
		r.node.Put(c)
	}
}

// redirect moves a call that its shard has not run to the queue q, unless that would break the order of its holder.
func (r *router) redirect(c *node.Call, reply error, q *sendQueue) {
	if FaultOf(reply) == Moved { // the map does not change until a migration ends
		r.cluster.ReloadState(q.ctx)
	}
	c.MarkReused()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.order.tryMove(c, q) {
		c.Answer(node.NotSent(fmt.Errorf("%w: %w", node.ErrTryAgain, reply)))
		return
	}
	c.Requeue()
	q.put(c)
}
