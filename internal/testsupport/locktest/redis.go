package locktest

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// slowest is how long a master may take in tests on real servers: a machine may be busy with other things.
const RedisTimeout = 4 * time.Second

var WithRedisTimeout = redlock.WithNodeTimeout(RedisTimeout)

// openReal opens a client over servers, closed with the test.
func Open(t testing.TB, servers []*redistest.Server, opts ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	return OpenURLs(t, redistest.URLs(servers), opts...)
}

func OpenURLs(t testing.TB, urls []string, opts ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	c, err := redlock.Open(urls, append([]redlock.ClientOption{WithRedisTimeout, redlock.WithLogger(slog.New(slog.DiscardHandler))}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// openSkewed opens a client whose wall clock is off.
func OpenSkewed(t testing.TB, servers []*redistest.Server, off time.Duration, opts ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	return OpenWith(t, servers, SkewedClock(off), redis.Options{}, opts...)
}

// openOver opens a client with a clock of its own, and with these options for its connections.
func OpenWith(t testing.TB, servers []*redistest.Server, clock drift.Clock, conn redis.Options, opts ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	nodes := make([]node.Node, len(servers))
	var registry redisnode.ServerRegistry
	for i, s := range servers {
		conn.Addr = s.Addr
		nodes[i] = registry.Open(s.Addr, &conn, RedisTimeout)
	}
	c, err := bridge.Redlock.New(nodes, clock, append([]redlock.ClientOption{WithRedisTimeout}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// openMany opens clients, which know the servers by the time that it returns.
func OpenMany(t *testing.T, n int, servers []*redistest.Server, opts ...redlock.ClientOption) []*redlock.Client {
	t.Helper()
	clients := make([]*redlock.Client, n)
	for i := range clients {
		clients[i] = Open(t, servers, opts...)
		WarmUp(t, clients[i], servers)
	}
	return clients
}

// warmUp lets the client meet every node.
func WarmUp(t testing.TB, c *redlock.Client, servers []*redistest.Server) {
	t.Helper()
	_ = AcquireOnAll(t, c.Mutex("warm"), servers).Release(t.Context())
	for _, s := range servers {
		redistest.Eventually(t, s.Addr+" is free", func() bool { return len(s.Keys("lock:warm")) == 0 })
	}
}

// acquireEverywhere returns a lease that all these masters have granted: an acquire returns as soon as most have, and what a
// test does to a master then may come before the lock. One that was too slow is given another try.
func AcquireOnAll(t testing.TB, m *redlock.Mutex, servers []*redistest.Server) (l *redlock.Lease) {
	t.Helper()
	redistest.Eventually(t, "all masters vote", func() bool {
		l = AcquireBackground(t, m)
		missing := func(s *redistest.Server) bool {
			return !strings.HasPrefix(s.DB.Get(context.Background(), "lock:"+l.Name()).Val(), l.Holder())
		}
		for range 20 {
			if !slices.ContainsFunc(servers, missing) {
				return true
			}
			time.Sleep(5 * time.Millisecond)
		}
		_ = l.Release(context.Background())
		return false
	})
	return l
}

// works takes and releases a lock, and looks for its key in between.
func WantUsable(t *testing.T, c *redlock.Client, db redis.UniversalClient) {
	t.Helper()
	l := AcquireBackground(t, c.Mutex("open"))
	redistest.Eventually(t, "the key is there", func() bool { return db.Exists(t.Context(), "lock:open").Val() == 1 })
	ReleaseBackground(t, l)
	redistest.Eventually(t, "the key is gone", func() bool { return db.Exists(t.Context(), "lock:open").Val() == 0 })
}

// wantNothingLeft waits until there is nothing on the servers that a lock or a waiter left.
func AwaitNoLeaks(t testing.TB, servers []*redistest.Server) {
	t.Helper()
	redistest.Eventually(t, "nothing is left", func() bool { return len(LeakedKeys(servers)) == 0 })
}

// wantNoLocks waits until no lock is on the servers. What was sent in vain may have left a mark for a TTL.
func AwaitNoLocks(t testing.TB, servers []*redistest.Server) {
	t.Helper()
	for _, s := range servers {
		redistest.Eventually(t, s.Addr+" has no locks", func() bool { return len(s.Keys("lock:*")) == 0 })
	}
}

// locksLeft returns what is left of locks on the servers, fencing counters and the servers' records apart.
func LeakedKeys(servers []*redistest.Server) (left []string) {
	for _, s := range servers {
		for _, key := range s.Keys("*") {
			if !IsCounterKey(key) && !IsRestartKey(key) {
				left = append(left, s.Addr+" "+key)
			}
		}
	}
	return left
}
