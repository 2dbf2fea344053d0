package fakelock

import (
	"context"
	"strings"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
)

// conn is the client's connection to a master. It intercepts requests to apply Hold and Lose.
type conn struct {
	*memnode.Node
	fake *Fake
}

// Scan adds the names passed to Hold, which reach the master only with the first request for them.
func (c *conn) Scan(ctx context.Context, substring string, keep func(key string) bool) ([]string, error) {
	keys, err := c.Node.Scan(ctx, substring, keep)
	if err != nil {
		return keys, err
	}
	for _, key := range c.fake.blockedKeys() {
		if strings.Contains(key, substring) && keep(key) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// Put applies any pending Hold or Lose and forwards the call to the master.
func (c *conn) Put(call *node.Call) {
	switch call.Op.Kind {
	case node.Raise, node.Extend, node.Repair, node.Release, node.Dequeue:
		// Hold does not affect current holders or departing waiters.
	case node.Verify:
		if c.fake.isLosing(node.IDOf(call.Op.Holder)) {
			c.releaseAndVerify(call)
			return
		}
	default:
		call.Op = c.fake.applyHolds(c.Master, call.Op)
	}
	c.Node.Put(call)
}
