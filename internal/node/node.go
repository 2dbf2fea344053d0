// Package node is the interface between the engine and one Redis master.
//
// Each kind of lock is a small state machine on every node. An Op is one step of it. A Call is an Op on its way to one
// node, and a Vote is that node's answer. Package script has a Lua script for each Op. Package redisnode runs it on
// Redis, package memnode in memory. All code above this package is the same for both.
package node

import "context"

// Node is one independent Redis master, or something that behaves like one.
//
// Its methods are safe for concurrent use.
type Node interface {
	// Put sends the call after all that were put before it. It never blocks. Each call is answered exactly once
	// (Call.Answer), unless it is dropped first. The answer may come before Put returns. So the caller must not hold a
	// mutex that its Receiver takes.
	Put(c *Call)
	// Listen calls heard with every message on the channel. It calls state with nil when messages begin to come, and
	// with the reason when they cannot come for now. All calls come from one goroutine, and must not block it. stop
	// ends this, and returns when no call is running any more. So it must not be called from heard or state.
	Listen(channel string, onMessage func(message string), onState func(err error)) (stop func())
	// String returns the node's name for errors and logs. It contains no secret.
	String() string
	// Serve does the work for which the node needs a goroutine, until ctx ends. Then the node ends: it answers all
	// queued calls as unsent, and closes the connections that it has opened. Call Serve once.
	Serve(ctx context.Context) error
}

// Reconnector is a Node whose calls can fail because of a stale connection.
type Reconnector interface {
	// Reconnect makes the next calls wait for a new connection, unless the current one turns out to work. It does not
	// block.
	Reconnect()
}

// Scanner is a [Node] that can enumerate its keys.
type Scanner interface {
	// Scan returns the keys that contain substring and that keep accepts, in no order and possibly more than once. It
	// finds every such key that exists throughout the scan. On failure it returns the keys found so far.
	//
	// Calls passed to [Node.Put] never queue behind a scan. keep may be called concurrently.
	Scan(ctx context.Context, substring string, keep func(key string) bool) ([]string, error)
}
