package redisnode

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/redis/go-redis/v9"
)

// clientConn is the conn of a user's client. It sends all calls at once, and then has all replies.
type clientConn struct {
	redis.Pipeliner
	ctx     context.Context
	node    *Node
	sent    []noRetryCmd
	replies chan noRetryCmd
}

func (n *Node) newClientConn(ctx context.Context) (conn, error) {
	return &clientConn{Pipeliner: n.client.Pipeline(), ctx: ctx, node: n, replies: make(chan noRetryCmd, maxInflight)}, nil
}

// Send copies the arguments, as a user's hook may keep the command.
func (c *clientConn) Send(name string, args ...any) error {
	cmd := noRetryCmd{redis.NewCmd(c.ctx, append([]any{name}, args...)...)}
	c.sent = append(c.sent, cmd)
	return c.Process(c.ctx, cmd) // only queues the command
}

// Flush runs the commands. The client's own limits and retries may take very long.
func (c *clientConn) Flush() error {
	ctx, cancel := context.WithTimeout(c.ctx, c.node.queue.timeout)
	defer cancel()
	_, err := c.Exec(ctx)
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
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, errNoReply
	}
	return reply, c.node.addRemedy(err)
}

// SetReadDeadline does nothing, as Flush has a limit.
func (c *clientConn) SetReadDeadline(time.Time) error { return nil }

// Close ends Receive. The client belongs to the user, and stays open.
func (c *clientConn) Close() error {
	close(c.replies)
	return nil
}

// noRetryCmd is a Redis noRetryCmd that go-redis does not repeat by itself. If the answer is lost, the noRetryCmd may still have
// run.
type noRetryCmd struct{ *redis.Cmd }

// NoRetry returns true.
func (noRetryCmd) NoRetry() bool { return true }
