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

// RedisTimeout is the node timeout for real servers. It is generous because the machine may be busy.
const RedisTimeout = 4 * time.Second

// WithRedisTimeout sets the node timeout to [RedisTimeout].
var WithRedisTimeout = redlock.WithNodeTimeout(RedisTimeout)

// Open returns a client for the servers. It is closed when the test ends.
func Open(t testing.TB, servers []*redistest.Server, opts ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	return OpenURLs(t, redistest.URLs(servers), opts...)
}

// OpenURLs is like [Open] for URLs.
func OpenURLs(t testing.TB, urls []string, opts ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	c, err := redlock.Open(urls, append([]redlock.ClientOption{
		WithRedisTimeout, redlock.WithLogger(slog.New(slog.DiscardHandler)),
	}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// OpenSkewed returns a client whose wall clock is offset by off.
func OpenSkewed(t testing.TB, servers []*redistest.Server, off time.Duration, opts ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	return OpenWith(t, servers, SkewedClock(off), redis.Options{}, opts...)
}

// OpenWith returns a client with the given clock and connection options.
func OpenWith(
	t testing.TB, servers []*redistest.Server, clock drift.Clock, conn redis.Options, opts ...redlock.ClientOption,
) *redlock.Client {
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

// OpenMany returns n clients, each prepared by [WarmUp].
func OpenMany(t *testing.T, n int, servers []*redistest.Server, opts ...redlock.ClientOption) []*redlock.Client {
	t.Helper()
	clients := make([]*redlock.Client, n)
	for i := range clients {
		clients[i] = Open(t, servers, opts...)
		WarmUp(t, clients[i], servers)
	}
	return clients
}

// WarmUp makes the client connect to and initialize every server.
func WarmUp(t testing.TB, c *redlock.Client, servers []*redistest.Server) {
	t.Helper()
	_ = AcquireOnAll(t, c.Mutex("warm"), servers).Release(t.Context())
	for _, s := range servers {
		redistest.Eventually(t, s.Addr+" is free", func() bool { return len(s.Keys("lock:warm")) == 0 })
	}
}

// AcquireOnAll retries until all servers have granted a lease. A plain acquire returns at the quorum, so a fault
// injected next could overtake the remaining grants.
func AcquireOnAll(t testing.TB, m *redlock.Mutex, servers []*redistest.Server) (l *redlock.Lease) {
	t.Helper()
	redistest.Eventually(t, "all masters vote", func() bool {
		l = Acquire(t, m)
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

// WantUsable acquires and releases a lock, and checks that its key appears in db and disappears.
func WantUsable(t *testing.T, c *redlock.Client, db redis.UniversalClient) {
	t.Helper()
	l := Acquire(t, c.Mutex("open"))
	redistest.Eventually(t, "the key exists", func() bool { return db.Exists(t.Context(), "lock:open").Val() == 1 })
	Release(t, l)
	redistest.Eventually(t, "the key is deleted", func() bool { return db.Exists(t.Context(), "lock:open").Val() == 0 })
}

// AwaitNoLeaks waits until [LeakedKeys] is empty.
func AwaitNoLeaks(t testing.TB, servers []*redistest.Server) {
	t.Helper()
	redistest.Eventually(t, "no keys remain", func() bool { return len(LeakedKeys(servers)) == 0 })
}

// AwaitNoLocks waits until the servers store no locks. Tombstones may remain for a TTL.
func AwaitNoLocks(t testing.TB, servers []*redistest.Server) {
	t.Helper()
	for _, s := range servers {
		redistest.Eventually(t, s.Addr+" has no locks", func() bool { return len(s.Keys("lock:*")) == 0 })
	}
}

// LeakedKeys returns the servers' keys other than fencing counters, restart records and rosters.
func LeakedKeys(servers []*redistest.Server) (left []string) {
	for _, s := range servers {
		for _, key := range s.Keys("*") {
			if !IsCounterKey(key) && !IsRestartKey(key) && !strings.Contains(key, ":redlock:clients") {
				left = append(left, s.Addr+" "+key)
			}
		}
	}
	return left
}
