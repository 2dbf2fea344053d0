package redisnode

import (
	"context"
	"errors"

	"github.com/redis/go-redis/v9"
)

var errUnfinishedRedirect = errors.New("the redirect could not be followed")

// isUnfinishedRedirect reports whether a cluster client has failed to follow MOVED for a reason that may pass. go-redis
// then keeps that reply in place of the later error, so the command may even have run.
func (c *clientConn) isUnfinishedRedirect(err error, destination string) bool {
	cluster, ok := c.node.client.(interface{ Options() *redis.ClusterOptions })
	if !ok || FaultOf(err) != Moved {
		return false
	}
	// No wait helps if redirects are off, or if the address that MOVED names has just led to the wrong shard.
	return cluster.Options().MaxRedirects > 0 && !redirectsTo(err, destination)
}

// destination returns the address of c's shard if the slot map still sends the buffered commands there, and otherwise "".
// It does not wait for I/O, as there is a map, but a stale one can start a reload.
func (c *clientConn) destination(ctx context.Context) string {
	// For a slot that the map omits, go-redis returns a random master. Only repetition reveals that: with n masters, all
	// lookups return c's shard by chance once in n⁸ calls.
	const lookups = 8
	const firstKey = 3 // after EVAL, the script and the number of keys
	cluster, ok := c.node.client.(clusterClient)
	if !ok || len(c.sent) == 0 {
		return ""
	}
	key, _ := c.sent[0].Args()[firstKey].(string)
	for range lookups {
		if owner, err := cluster.MasterForKey(ctx, key); err != nil || owner != c.shard {
			return ""
		}
	}
	return c.addr
}
