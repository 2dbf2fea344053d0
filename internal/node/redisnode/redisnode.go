// Package redisnode is a node.Node for a real Redis master. Each operation is one Lua script. Calls go through a lane.
package redisnode

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
)

// wrappedShutdownTimeout is how long Serve waits for a user's client, which has limits of its own.
const wrappedShutdownTimeout = 100 * time.Millisecond

// FailoverAddr is the address in the options of a client from redis.NewFailoverClient.
const FailoverAddr = "FailoverClient"

// Node is one Redis master.
type Node struct {
	name            string
	registry        *ServerRegistry
	queue           *sendQueue
	run             func()        // serves the lane
	shutdownTimeout time.Duration // how long Serve waits when ctx has ended

	client redis.UniversalClient // the user's; nil if the node has its own connection
	owned  io.Closer             // from Own; may be nil

	// For a node with its own connection:
	opt         *redis.Options
	dialer      *dialer
	slotMode    atomic.Int32
	hello       helloHook
	credentials credentialStream

	lastLogin atomic.Int64 // how long it took, in ns

	mu         sync.Mutex     // held by Listen and Serve, so that no listener is added while Serve waits for all
	background sync.WaitGroup // listeners and handshakes
}

// Open returns a node with its own connection. It is made from opt, which Open does not change. limit is the longest
// that each step on the network may take: connecting, a handshake, an answer. Open does no I/O.
func (r *ServerRegistry) Open(name string, opt *redis.Options, timeout time.Duration) *Node {
	optCopy := *opt
	n := &Node{name: name, opt: &optCopy, dialer: newDialer(&optCopy, timeout), registry: r, shutdownTimeout: timeout}
	n.credentials.provider = opt.StreamingCredentialsProvider
	n.hello.useTLS = opt.TLSConfig != nil
	n.queue = newSendQueue(context.Background(), timeout, n.login)
	n.queue.stallError, n.queue.failover, n.queue.maxLifetime = n.dialer.stallError, opt.Addr == FailoverAddr, opt.ConnMaxLifetime
	if opt.ConnMaxIdleTime > 0 {
		n.queue.maxIdle = min(n.queue.maxIdle, opt.ConnMaxIdleTime)
	}
	n.run = n.queue.run
	return n
}

// Wrap returns a node that uses a user's client, such as a cluster client, because its options are not enough to make
// such connections. Calls are given up after limit, if the client respects that: a read that has begun has the
// client's own time limit. The node never closes the client. Wrap does no I/O.
func Wrap(name string, client redis.UniversalClient, timeout time.Duration) *Node {
	n := &Node{name: name, registry: new(ServerRegistry), client: client, queue: newSendQueue(context.Background(), timeout, nil), shutdownTimeout: wrappedShutdownTimeout}
	n.run = n.routeByShard
	return n
}

// Wrap is [Wrap] for a node whose errors name the fleet's key prefix.
func (r *ServerRegistry) Wrap(name string, client redis.UniversalClient, timeout time.Duration) *Node {
	n := Wrap(name, client, timeout)
	n.registry = r
	return n
}

// Own makes Serve close client when it ends. Call it before Serve.
func (n *Node) Own(client io.Closer) { n.owned = client }

// String returns the node's name. It is the address if there is one.
func (n *Node) String() string { return n.name }

// Put queues the call.
func (n *Node) Put(c *node.Call) { n.queue.put(c) }

// Reconnect implements node.Reconnector.
func (n *Node) Reconnect() { n.queue.reconnect() }

// Serve runs the lane until ctx ends. Then it ends the listeners that are left. A user's client, dialer or credentials
// provider may hang, so Serve does not wait long for it.
func (n *Node) Serve(ctx context.Context) error {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		n.run()
		n.credentials.close()
		n.background.Wait()
	}()
	<-ctx.Done()
	n.mu.Lock()
	if n.owned != nil {
		n.background.Go(func() { _ = n.owned.Close() }) // may wait for a hung Sentinel
	}
	n.queue.cancel() // this ends the listeners' contexts too
	n.mu.Unlock()
	select {
	case <-ended:
	case <-time.After(n.shutdownTimeout):
	}
	return nil
}

// addBackground registers work that Serve waits for. It reports false if the node is closed.
func (n *Node) addBackground() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.queue.ctx.Err() != nil {
		return false
	}
	n.background.Add(1)
	return true
}
