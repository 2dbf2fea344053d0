// Package redisnode implements [node.Node] for a Redis master.
//
// A call waits in a sendQueue, whose goroutine maintains the connection, and is then written to a pipelinedConn as a
// Lua script call, batched with its neighbors where possible. Subscriptions and scans bypass the queue.
//
// Below the pipelinedConn is either a nodeConn, which is a dedicated socket, or a clientConn, which sends one pipeline
// at a time through go-redis. A change to sendQueue affects all of these uses:
//
//	queue of                    made by     connection   its own rules
//	a server                    open        nodeConn     heartbeat
//	a master behind Sentinels   open        nodeConn     heartbeat, followMaster
//	a user's wrapper            Wrap        clientConn   observePipeline
//	a whole cluster             Wrap        none         never sends; the router drains it into the queues below
//	a shard of a user's client  wrapShard   clientConn   withRerouting, observePipeline
//	a shard of a cluster URL    openShard   nodeConn     withRerouting, withDialRetries, redirect, distantIdle
//	its redirected calls        openShard   clientConn   observePipeline
//
// A shard of a cluster URL is a Node too, which the engine never sees. Only clusters use the files named cluster*.go.
package redisnode
