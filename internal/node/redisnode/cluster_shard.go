package redisnode

import (
	"context"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/internal/timeouts"
)

// shard is a server of a cluster that has had calls. Its fields are guarded by router.mu.
type shard struct {
	queue    *sendQueue
	stop     context.CancelFunc
	lastKey  string
	lastCall time.Time
}

// A shardFunc returns a queue for server, which the router's workers drain until ctx is done.
type shardFunc func(ctx context.Context, r *router, server *redis.Client) *sendQueue

// wrapShard sends the calls through the cluster client, one pipeline at a time.
func wrapShard(ctx context.Context, r *router, server *redis.Client) *sendQueue {
	q := newSendQueue(ctx, r.node.queue.timeout, nil)
	q.login = r.withRerouting(q, server, r.node.clientLogin(q, server))
	r.workers.Go(q.run)
	return q
}

// withRerouting makes the calls in q follow a new slot map while login is slow, and before they fail with it. The server
// may have been replaced long ago, and a dead one sends no redirect.
func (r *router) withRerouting(q *sendQueue, server *redis.Client, login loginFunc) loginFunc {
	return func(ctx context.Context) (conn, error) {
		loginEnded, reloadsEnded := make(chan struct{}), make(chan struct{})
		reloads := time.AfterFunc(timeouts.SlowLogin.Of(q.timeout), func() {
			defer close(reloadsEnded)
			for again := true; again; again = await.Sleep(q.timeout, loginEnded, nil) {
				r.reloadSlots(ctx)
				r.reroute(q, server)
			}
		})
		c, err := login(ctx)
		close(loginEnded)
		wasQuick := reloads.Stop()
		if err == nil || isServerError(err) {
			return c, err
		}
		if wasQuick {
			reloads.Reset(0)
		}
		await.Sleep(timeouts.SlotMap.Of(q.timeout), reloadsEnded, ctx.Done())
		r.reroute(q, server) // another reload may have been faster
		return nil, err
	}
}

// reloadSlots waits for a new slot map. If there is none, the old one stays in use.
func (r *router) reloadSlots(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, maxLoginTimeout)
	defer cancel()
	_, _ = reloadMasters(ctx, r.cluster)
}
