// Package node defines the interface between the quorum engine and one Redis master.
//
// Each lock is a small state machine on every node. An [Op] is one transition, a [Call] is an Op addressed to one node,
// and a [Vote] is that node's reply. Package script implements each Op in Lua, which package redisnode runs on Redis
// and package memnode in memory. All code above this package is the same for both.
package node

import "context"

// Node is one independent Redis master, or something that behaves like one.
//
// Its methods are safe for concurrent use.
type Node interface {
	// Put queues c behind all earlier calls. It never blocks. Unless c is dropped, the node calls [Call.Answer] exactly
	// once, possibly before Put returns, so the caller must not hold a mutex that the [Receiver] acquires.
	Put(c *Call)
	// Listen subscribes to a pub/sub channel. It calls onMessage for each message, and onState with nil when the
	// subscription becomes active or with the cause when it fails. The callbacks run on one goroutine and must not
	// block. stop unsubscribes and waits for running callbacks, so they must not call it.
	Listen(channel string, onMessage func(message string), onState func(err error)) (stop func())
	// String returns the node's name for errors and logs, without credentials.
	String() string
	// Serve runs the node until ctx is done. It then answers all queued calls as [Unsent] and closes the connections
	// that it opened. Serve must be called once.
	Serve(ctx context.Context) error
}

// Reconnector is a [Node] whose calls can fail because of a stale connection.
type Reconnector interface {
	// Reconnect makes the next calls wait for a new connection, unless the current one turns out to work. It does not
	// block.
	Reconnect()
}

// Cluster is a [Node] that may consist of several servers.
type Cluster interface {
	// ShardOf returns a comparable value that identifies the server of key, or nil if that is unknown. It does no I/O.
	ShardOf(key string) any
}

// Scanner is a [Node] that can enumerate its keys.
type Scanner interface {
	// Scan returns the keys that contain substring and that keep accepts, in no order and possibly more than once. It
	// finds every such key that exists throughout the scan. On failure it returns the keys found so far.
	//
	// Calls passed to [Node.Put] never queue behind a scan. keep may be called concurrently.
	Scan(ctx context.Context, substring string, keep func(key string) bool) ([]string, error)
}
