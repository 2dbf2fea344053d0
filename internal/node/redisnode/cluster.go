package redisnode

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
)

// cluster is a client that knows which master has a key: a *redis.ClusterClient, or a type that embeds one.
type cluster interface {
	MasterForKey(ctx context.Context, key string) (*redis.Client, error)
}

// spread moves the queue of a user's client to the parts of the lane, until its context ends. There is one part for each
// master of a cluster, or just one. So a master that does not answer holds up only the calls for its own keys. Calls for
// one name stay in order, as long as its keys stay on one master.
func (n *Node) spread() {
	l := n.lane
	parts := map[string]*lane{}
	var working sync.WaitGroup
	defer working.Wait()
	defer l.fail(unsent(errClosed))
	for l.rest() {
		ctx, finish := n.withLoginTimeout(l.ctx) // the client logs in to load the map of slots
		var addr string
		var err error
		for _, c := range l.next(maxQueue) {
			if err == nil { // otherwise the cluster cannot be reached, so do not ask again for each call
				addr, err = n.masterOf(ctx, c)
			}
			if err != nil {
				c.Answer(*l.unreached(err))
				continue
			}
			part := parts[addr]
			if part == nil {
				part = newLane(l.ctx, l.limit, n.pipeline)
				parts[addr] = part
				working.Go(part.run)
			}
			part.put(c)
		}
		finish()
	}
}

// masterOf returns the address of the master for this call, or "" if the client is no cluster client.
func (n *Node) masterOf(ctx context.Context, c *node.Call) (string, error) {
	of, is := n.client.(cluster)
	if !is {
		return "", nil
	}
	var key string
	if len(c.Op.Keys) > 0 {
		key = c.Op.Keys[0].Lock
	} else { // the call is not about one lock
		key = c.Op.Guard.Record
	}
	master, err := of.MasterForKey(ctx, key)
	if err != nil {
		return "", err
	}
	return master.Options().Addr, nil
}

// pipeline is the conn of a user's client. It sends all calls at once, and then has all replies.
type pipeline struct {
	redis.Pipeliner
	ctx     context.Context
	node    *Node
	sent    []command
	replies chan command
}

func (n *Node) pipeline(ctx context.Context) (conn, error) {
	return &pipeline{Pipeliner: n.client.Pipeline(), ctx: ctx, node: n, replies: make(chan command, maxFlight)}, nil
}

// Send copies the arguments, as a user's hook may keep the command.
func (p *pipeline) Send(name string, args ...any) error {
	cmd := command{redis.NewCmd(p.ctx, append([]any{name}, args...)...)}
	p.sent = append(p.sent, cmd)
	return p.Process(p.ctx, cmd) // only queues the command
}

// Flush runs the commands. The client's own limits and retries may take very long.
func (p *pipeline) Flush() error {
	ctx, cancel := context.WithTimeout(p.ctx, p.node.lane.limit)
	defer cancel()
	_, err := p.Exec(ctx)
	for _, cmd := range p.sent {
		p.replies <- cmd
	}
	p.sent = nil
	return err
}

// Receive returns the next reply.
func (p *pipeline) Receive() (any, error) {
	cmd, open := <-p.replies
	if !open {
		return nil, errLost
	}
	reply, err := cmd.Result()
	if errors.Is(err, redis.Nil) {
		return nil, nil //nolint:nilnil // as redigo does
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil, errNoAnswer
	}
	return reply, p.node.explain(err)
}

// SetReadDeadline does nothing, as Flush has a limit.
func (p *pipeline) SetReadDeadline(time.Time) error { return nil }

// Close ends Receive. The client belongs to the user, and stays open.
func (p *pipeline) Close() error {
	close(p.replies)
	return nil
}

// command is a Redis command that go-redis does not repeat by itself. If the answer is lost, the command may still have
// run.
type command struct{ *redis.Cmd }

// NoRetry returns true.
func (command) NoRetry() bool { return true }
