package redisnode

import (
	"context"
	"sync"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
)

// shardLocator is a *redis.ClusterClient, or a type that embeds one.
type shardLocator interface {
	MasterForKey(ctx context.Context, key string) (*redis.Client, error)
}

// routeByShard distributes the calls of a wrapped client over one sendQueue per shard until the node is closed, so that
// an unresponsive shard delays only its own keys. Calls for one name stay in order unless its slot migrates. A client
// that is not a cluster client has a single shard.
func (n *Node) routeByShard() {
	q := n.queue
	shards := map[string]*sendQueue{}
	var workers sync.WaitGroup
	defer workers.Wait()
	defer q.failAll(unsentVote(errClosed))
	for q.awaitWork() {
		ctx, finish := n.withLoginTimeout(q.ctx) // loading the slot map requires a login
		var addr string
		var err error
		for _, c := range q.dequeue(maxQueued) {
			if err == nil { // one failed lookup fails the remaining calls too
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

// shardAddr returns the address of the shard that serves c, or "" if the client is not a cluster client.
func (n *Node) shardAddr(ctx context.Context, c *node.Call) (string, error) {
	locator, ok := n.client.(shardLocator)
	if !ok {
		return "", nil
	}
	var key string
	if len(c.Op.Keys) > 0 {
		key = c.Op.Keys[0].Lock
	} else { // a node-level operation
		key = c.Op.Guard.Record
	}
	master, err := locator.MasterForKey(ctx, key)
	if err != nil {
		return "", err
	}
	return master.Options().Addr, nil
}
