package redisnode

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node/script"
)

// clientConn adapts a wrapped client to conn. Flush runs the buffered commands as one go-redis pipeline and blocks
// until all replies have arrived.
type clientConn struct {
	redis.Pipeliner
	ctx     context.Context
	node    *Node
	sent    []noRetryCmd
	replies chan noRetryCmd
}

// newClientConn returns a connection for the calls that q sends to shard, which is nil without a cluster. It first
// makes go-redis log in there, as that may take longer than a call is allowed to, and so that the calls to a dead shard
// fail at once and are not in doubt.
func (n *Node) newClientConn(q *sendQueue, shard *redis.Client) (conn, error) {
	server := n.client
	if shard != nil {
		server = shard
	}
	ctx, finish := q.withLoginTimeout(q.ctx)
	defer finish()
	go n.reloadSlotsUntil(ctx) // the client's own timeouts may be far longer than a failover
	ping := server.Pipeline()  // which may have a pool of its own
	_ = ping.Process(ctx, noRetryCmd{redis.NewCmd(ctx, "ping")})
	info := ping.Info(ctx, "server")
	if _, err := ping.Exec(ctx); err != nil && !isServerError(err) { // an error reply is left to the calls
		n.reloadSlotsAfter(err)
		return nil, n.addRemedy(err)
	}
	if err := n.registry.registerShard(info.Val(), n, q); err != nil {
		return nil, err
	}
	replies := make(chan noRetryCmd, maxInflight)
	return &clientConn{Pipeliner: n.client.Pipeline(), ctx: q.ctx, node: n, replies: replies}, nil
}

// Send buffers a command.
func (c *clientConn) Send(command *script.Command) {
	cmd := noRetryCmd{redis.NewCmd(c.ctx, command.Words()...)}
	c.sent = append(c.sent, cmd)
	_ = c.Process(c.ctx, cmd) // only queues the command
}

// Flush runs the buffered commands under the node timeout, since the client's own timeouts and retries may take far
// longer.
func (c *clientConn) Flush() error {
	ctx, cancel := context.WithTimeout(c.ctx, c.node.queue.timeout)
	defer cancel()
	_, err := c.Exec(ctx)
	c.node.reloadSlotsAfter(err)
	for _, cmd := range c.sent {
		c.replies <- cmd
	}
	c.sent = nil
	return err
}

// Receive returns the next reply.
func (c *clientConn) Receive() (any, error) {
	cmd, open := <-c.replies
	if !open {
		return nil, errConnLost
	}
	reply, err := cmd.Result()
	if errors.Is(err, redis.Nil) {
		return nil, nil //nolint:nilnil // as redigo does
	}
	return reply, c.node.addRemedy(err)
}

// SetReadDeadline is a no-op: Flush enforces the timeout.
func (c *clientConn) SetReadDeadline(time.Time) error { return nil }

// Close unblocks Receive. It leaves the wrapped client open.
func (c *clientConn) Close() error {
	close(c.replies)
	return nil
}

// noRetryCmd is a command that go-redis must not retry, because it may have run even though its reply was lost.
type noRetryCmd struct{ *redis.Cmd }

// NoRetry opts out of go-redis's retries.
func (noRetryCmd) NoRetry() bool { return true }
