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
	"github.com/redquorum/locks/internal/timeouts"
)

// router distributes the calls of a cluster over its shards, by the slot map of go-redis. Each shard has its own queue,
// so that an unresponsive one delays only its own keys. See "Clusters" in docs/design/algorithm.md.
type router struct {
	node     *Node
	cluster  clusterClient
	newShard shardFunc
	workers  sync.WaitGroup

	mu         sync.Mutex
	shards     map[*redis.Client]*shard // by server
	order      holderOrder
	isSweepDue bool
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
		calls := q.take(maxQueued)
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
	began := time.Now()
	for _, c := range calls {
		server, err := r.cluster.MasterForKey(ctx, slotKey(c.Op))
		if err == nil {
			r.node.hasSlotMap.Store(true)
			if time.Since(began) > q.timeout { // the first map may have left its round too little time for the login
				c.AllowRetry()
			}
			r.route(c, server)
			continue
		}
		// Either this shard is down, or there is no slot map. With ctx canceled, the remaining lookups succeed if there
		// is one, and do not each try to load it.
		finish()
		if r.node.hasSlotMap.Load() || isEmptyMap(err) { // otherwise the next lookup loads it
			r.node.reloadSlotsAfter(err)
		}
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
		ctx, stop := context.WithCancel(r.node.queue.ctx)
		s = &shard{queue: r.newShard(ctx, r, server), stop: stop}
		r.shards[server] = s
	}
	s.lastKey, s.lastCall = slotKey(c.Op), time.Now()
	r.scheduleSweep()
	if c.Op.Kind == node.Probe {
		r.workers.Go(func() { probeCluster(r.cluster, s.queue, c) })
	} else {
		r.order.queueFor(c, s.queue).put(c)
	}
}

// scheduleSweep makes sure that a sweep follows. The caller holds mu.
func (r *router) scheduleSweep() {
	if r.isSweepDue {
		return
	}
	r.isSweepDue = true
	idle := timeouts.IdleShard.Of(r.node.queue.timeout)
	r.workers.Go(func() {
		if await.Sleep(idle, r.node.queue.ctx.Done(), nil) {
			r.sweep(idle)
		}
	})
}

// sweep stops the shards that have lost the slot of their last call and have been idle since, as their servers may have
// left the cluster. If a server still has other slots, its next call starts a new shard.
func (r *router) sweep(idle time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.isSweepDue = false
	for server, s := range r.shards {
		if time.Since(s.lastCall) < idle {
			r.scheduleSweep()
		} else if r.hasMoved(s.lastKey, server) {
			s.stop()
			delete(r.shards, server)
		}
	}
}

// hasMoved reports whether the slot map names another server for key. It does no I/O, as there is a map.
func (r *router) hasMoved(key string, server *redis.Client) bool {
	owner, err := r.cluster.MasterForKey(r.node.queue.ctx, key)
	return err == nil && owner != server
}

// reroute routes the unsent calls in q anew if the slot map no longer names server for them.
func (r *router) reroute(q *sendQueue, server *redis.Client) {
	hasMoved := func(c *node.Call) bool { return r.hasMoved(slotKey(c.Op), server) }
	for _, c := range q.takeFunc(hasMoved) {
		r.node.Put(c)
	}
}

// redirect moves a call that its shard has not run to the queue q, unless that would break the order of its holder.
func (r *router) redirect(c *node.Call, reply error, q *sendQueue) {
	if FaultOf(reply) == Moved { // the map does not change until a migration ends
		r.cluster.ReloadState(q.ctx)
	}
	c.AllowRetry()
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.order.tryMove(c, q) {
		c.Answer(node.NotSent(fmt.Errorf("%w: %w", node.ErrTryAgain, reply)))
		return
	}
	c.Requeue()
	q.put(c)
}
