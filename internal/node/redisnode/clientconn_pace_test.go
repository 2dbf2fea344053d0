package redisnode

import (
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
)

func TestPreparePipeline_LimitsOnlyAfterSlowPipeline(t *testing.T) {
	const acquires = 20 // queued before the extensions
	for name, tt := range map[string]struct {
		conn                         conn
		calls                        int
		took                         time.Duration
		extensions                   int
		wantAcquires, wantExtensions int
	}{
		"slow":             {new(clientConn), 10, timeout, 3, 5, 3},
		"many extensions":  {new(clientConn), 10, timeout, 2 * maxInflight, 5, maxInflight - 5},
		"in time":          {new(clientConn), 10, timeout - 1, 3, acquires, 3},
		"slow but small":   {new(clientConn), minLimitedPipeline - 1, timeout, 3, acquires, 3},
		"steady delay":     {&clientConn{lastPipeline: timeout * 11 / 10}, 10, timeout, 3, acquires, 3},
		"rising delay":     {&clientConn{lastPipeline: timeout}, 10, 2 * timeout, 3, 5, 3},
		"falling delay":    {&clientConn{lastPipeline: 2 * timeout}, 10, timeout, 3, 5, 3},
		"just turned slow": {&clientConn{lastPipeline: timeout - 1}, 10, timeout, 3, 5, 3},
		"dedicated":        {new(nodeConn), 10, timeout, 3, acquires, 3},
	} {
		q := newSendQueue(t.Context(), timeout, nil)
		q.conn = &pipelinedConn{conn: tt.conn}
		for range acquires {
			q.put(call(nil, node.Acquire, "x", "a"))
		}
		for range tt.extensions {
			q.put(call(nil, node.Extend, "y", "b"))
		}
		q.observePipeline(tt.calls, tt.took)
		got := map[node.Kind]int{}
		for _, c := range q.take(q.preparePipeline()) {
			got[c.Op.Kind]++
		}
		if got[node.Acquire] != tt.wantAcquires || got[node.Extend] != tt.wantExtensions {
			t.Errorf("%s: the next pipeline has %v", name, got)
		}
	}
}
