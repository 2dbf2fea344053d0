package fakelock

import (
	"context"
	"strings"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
)

// conn is the client's connection to a master. Hold and Lose take effect on the master just before the client's next
// request.
type conn struct {
	*memnode.Node
	fake *Fake
}

// Scan adds the names passed to Hold, which reach the master only with the first request for them.
func (l *conn) Scan(ctx context.Context, substring string, keep func(key string) bool) ([]string, error) {
	keys, err := l.Node.Scan(ctx, substring, keep)
	if err != nil {
		return keys, err
	}
	for _, key := range l.fake.blockedKeys() {
		if strings.Contains(key, substring) && keep(key) {
			keys = append(keys, key)
		}
	}
	return keys, nil
}

// Put sends the call.
func (l *conn) Put(c *node.Call) {
	switch c.Op.Kind {
	case node.Raise, node.Extend, node.Repair, node.Release, node.Leave: // only a holder, or a waiter that gives up, asks for these
	case node.Verify:
		if l.fake.isLosing(node.IDOf(c.Op.Holder)) {
			l.releaseAndVerify(c)
			return
		}
	default:
		c.Op = l.fake.applyHolds(l.Master, c.Op)
	}
	l.Node.Put(c)
}
