package redisnode

import (
	"context"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
)

// shardLocator is a client that knows which master has a key: a *redis.ClusterClient, or a type that embeds one.
type shardLocator interface {
	MasterForKey(ctx context.Context, key string) (*redis.Client, error)
}

// routeByShard moves the queue of a user's client to the parts of the lane, until its context ends. There is one part for each
// master of a cluster, or just one. So a master that does not answer holds up only the calls for its own keys. Calls for
// one name stay in order, as long as its keys stay on one master.
func (n *Node) routeByShard() {
	q := n.queue
	shards := map[string]*sendQueue{}
	var workers sync.WaitGroup
	defer workers.Wait()
	defer q.failAll(unsentVote(errClosed))
	for q.awaitWork() {
		ctx, finish := n.withLoginTimeout(q.ctx) // the client logs in to load the map of slots
		var addr string
		var err error
		for _, c := range q.dequeue(maxQueued) {
			if err == nil { // otherwise the cluster cannot be reached, so do not ask again for each call
				addr, err = n.shardAddr(ctx, c)
			}
			if err != nil {
				c.Answer(*q.unreachableVote(err))
				continue
			}
			shard := shards[addr]
			if shard == nil {
				shard = newSendQueue(q.ctx, q.timeout, n.newClientConn)
				shards[addr] = shard
				workers.Go(shard.run)
			}
			shard.put(c)
		}
		finish()
	}
}

// shardAddr returns the address of the master for this call, or "" if the client is no cluster client.
func (n *Node) shardAddr(ctx context.Context, c *node.Call) (string, error) {
	locator, ok := n.client.(shardLocator)
	if !ok {
		return "", nil
	}
	var key string
	if len(c.Op.Keys) > 0 {
		key = c.Op.Keys[0].Lock
	} else { // the call is not about one lock
		key = c.Op.Guard.Record
	}
	master, err := locator.MasterForKey(ctx, key)
	if err != nil {
		return "", err
	}
	return master.Options().Addr, nil
}
