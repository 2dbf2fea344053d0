package redisnode

import (
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
)

const (
	// minLimitedPipeline is the smallest pipeline whose size may be the reason that it is slow.
	minLimitedPipeline = 4
	// steadyJitter is the share by which a steady delay may vary, as a divisor.
	steadyJitter = 4
)

// observePipeline halves the next pipeline of a clientConn if this one has taken a whole node timeout. That concerns a
// wrapped client, and the redirected calls of a cluster URL.
//
// A clientConn sends one pipeline at a time, and returns its replies together. An extension therefore waits for the
// pipeline in flight and for all of its own, which under overload can take longer than its lease has left.
//
// A steady delay is taken for latency, under which smaller pipelines would only serve fewer calls.
func (q *sendQueue) observePipeline(calls int, took time.Duration) {
	c, isWrapped := q.conn.conn.(*clientConn)
	if !isWrapped {
		return
	}
	mayBeTooLarge := took >= q.timeout && calls >= minLimitedPipeline
	isSteady := c.lastPipeline >= q.timeout && (took-c.lastPipeline).Abs() < took/steadyJitter
	q.pipelineLimit, c.lastPipeline = 0, took
	if mayBeTooLarge && !isSteady {
		q.pipelineLimit = calls / 2
	}
}

// preparePipeline returns how many calls the next pipeline may have. If it is limited, the extensions do not count, and
// go first. They neither set nor remove a lock, so they may overtake any call.
func (q *sendQueue) preparePipeline() int {
	if q.pipelineLimit == 0 {
		return maxInflight
	}
	room := maxInflight - q.pipelineLimit // or many extensions would starve the other calls
	extensions := q.takeFunc(func(c *node.Call) bool {
		if c.Op.Kind != node.Extend {
			return false
		}
		room--
		return room >= 0
	})
	q.mu.Lock()
	defer q.mu.Unlock()
	q.calls = slices.Insert(q.calls, 0, extensions...)
	return len(extensions) + q.pipelineLimit
}
