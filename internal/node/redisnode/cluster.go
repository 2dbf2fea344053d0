package redisnode

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
)

// clusterClient is a *redis.ClusterClient, or a type that embeds one.
type clusterClient interface {
	MasterForKey(ctx context.Context, key string) (*redis.Client, error)
	ForEachMaster(ctx context.Context, f func(ctx context.Context, shard *redis.Client) error) error
	ReloadState(ctx context.Context)
}

// routeByShard distributes the calls of a wrapped client over one sendQueue per shard until the node is closed, so that
// an unresponsive shard delays only its own keys. Calls for one name stay in order unless its slot moves to another
// server. A client that is not a cluster client has a single shard.
func (n *Node) routeByShard() {
	r := &shardRouter{node: n, queues: map[*redis.Client]*sendQueue{}}
	r.cluster, _ = n.client.(clusterClient)
	defer r.workers.Wait()
	defer n.queue.failAll(unsentVote(errClosed))
	for n.queue.awaitWork() {
		calls := n.queue.dequeue(maxQueued)
		if _, recheck := n.queue.takeRecheck(); recheck {
			for _, q := range r.queues {
				q.reconnect()
			}
		}
		ctx, finish := n.queue.withLoginTimeout(n.queue.ctx) // loading the slot map requires a login
		for i, c := range calls {
			if err := r.route(ctx, c); err != nil {
				answerAll(calls[i:], n.queue.unreachableVote(err)) // their lookups would fail too
				break
			}
		}
		finish()
	}
}

// shardRouter is the state of routeByShard.
type shardRouter struct {
	node    *Node
	cluster clusterClient                // nil if the wrapped client is not one
	queues  map[*redis.Client]*sendQueue // by shard; without a cluster, the only key is nil
	workers sync.WaitGroup
}

// route passes c to the queue of its shard.
func (r *shardRouter) route(ctx context.Context, c *node.Call) (err error) {
	var shard *redis.Client
	server := r.node.client
	if r.cluster != nil {
		if shard, err = r.cluster.MasterForKey(ctx, routingKey(c.Op)); err != nil {
			return err
		}
		server = shard
	}
	q := r.queues[shard]
	if q == nil {
		q = r.node.newShardQueue(server)
		r.queues[shard] = q
		r.workers.Go(q.run)
	}
	if r.cluster != nil && c.Op.Kind == node.Probe {
		r.workers.Go(func() { probeCluster(r.cluster, q, c) })
	} else {
		q.put(c)
	}
	return nil
}

// routingKey returns the key by which a cluster routes op.
func routingKey(op *node.Op) string {
	if len(op.Keys) == 0 { // a node-level operation
		return op.Guard.Record
	}
	return op.Keys[0].Lock
}

// newShardQueue returns a queue for the calls that the wrapped client sends to shard.
func (n *Node) newShardQueue(shard redis.Cmdable) *sendQueue {
	q := newSendQueue(n.queue.ctx, n.queue.timeout, nil)
	q.login = func(context.Context) (conn, error) { return n.newClientConn(q, shard) }
	return q
}

// reloadSlotsAfter makes a cluster client fetch its slot map in the background if err is a network error. On its own,
// go-redis may wait for a MOVED reply, which a dead shard never sends, or for up to a minute.
func (n *Node) reloadSlotsAfter(err error) {
	if cluster, ok := n.client.(clusterClient); ok && err != nil && !isServerError(err) && n.queue.ctx.Err() == nil {
		cluster.ReloadState(n.queue.ctx)
	}
}

// reloadSlotsUntil asks for the slot map after each node timeout until ctx is done.
func (n *Node) reloadSlotsUntil(ctx context.Context) {
	for {
		select {
		case <-time.After(n.queue.timeout):
			n.reloadSlotsAfter(errNoReply)
		case <-ctx.Done():
			return
		}
	}
}

// probeCluster answers a probe for the whole cluster, since locks live on all of its shards. The reply is that of the
// shard behind q, with the least safe settings of any shard. If a shard does not answer, the probe fails.
func probeCluster(cluster clusterClient, q *sendQueue, c *node.Call) {
	ctx, cancel := context.WithTimeout(q.ctx, 3*q.timeout) // before the round times out, so that it can name the shard
	defer cancel()
	var mu sync.Mutex
	var infos []map[string]string
	err := cluster.ForEachMaster(ctx, func(ctx context.Context, shard *redis.Client) error {
		text, err := shard.Info(ctx).Result()
		if err != nil && !isServerError(err) { // INFO may be denied
			return fmt.Errorf("shard %s: %w", shard.Options().Addr, err)
		}
		info := map[string]string{}
		for line := range strings.Lines(text) {
			name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
			info[name] = value
		}
		mu.Lock()
		defer mu.Unlock()
		infos = append(infos, info)
		return nil
	})
	c.MarkReused() // go-redis may have used old connections
	if err != nil {
		c.Answer(*q.unreachableVote(err))
		return
	}
	q.put(&node.Call{Op: c.Op, To: clusterProbe{c, infos}})
}

// clusterProbe receives one shard's reply to a probe, and passes it on as that of the cluster.
type clusterProbe struct {
	call  *node.Call
	infos []map[string]string // of all shards
}

// Reply implements [node.Receiver].
func (p clusterProbe) Reply(c *node.Call) {
	v, _ := c.Vote()
	if v.Server == nil {
		p.call.Answer(v)
		return
	}
	info := v.Server.Info
	for _, shard := range p.infos {
		if info["maxmemory_policy"] == "noeviction" {
			info["maxmemory_policy"] = shard["maxmemory_policy"]
		}
		if info["aof_enabled"] == "1" {
			info["aof_enabled"] = shard["aof_enabled"]
		}
		replicas := cmp.Or(shard["connected_slaves"], "0")
		if replicas != "0" && shard["min_slaves_good_slaves"] == "" {
			info["connected_slaves"], info["min_slaves_good_slaves"] = replicas, "" // it accepts writes without them
		}
	}
	p.call.Answer(v)
}
