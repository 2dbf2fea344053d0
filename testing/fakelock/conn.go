package fakelock

import (
	"context"
	"strings"
	"sync"
	"time"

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

// resubscribeDelay is the longest that a real client waits between attempts to subscribe.
const resubscribeDelay = 5 * time.Second

// Listen reports a restored subscription as late as a real client may. Otherwise a recovery would wake every waiter at
// once.
func (c *conn) Listen(channel string, onMessage func(message string), onState func(err error)) (stop func()) {
	// The node calls back on one goroutine, which stopNode waits for.
	hasFailed, cancel := false, func() {}
	stopNode := c.Node.Listen(channel, onMessage, func(err error) {
		cancel()
		hasFailed = hasFailed || err != nil
		if err == nil && hasFailed {
			cancel = after(resubscribeDelay, func() { onState(nil) })
		} else {
			onState(err)
		}
	})
	return func() {
		stopNode()
		cancel()
	}
}

// after calls f after d. cancel prevents that, or waits for f to return.
func after(d time.Duration, f func()) (cancel func()) {
	done := make(chan struct{})
	timer := time.AfterFunc(d, func() {
		defer close(done)
		f()
	})
	return sync.OnceFunc(func() {
		if !timer.Stop() {
			<-done
		}
	})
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
