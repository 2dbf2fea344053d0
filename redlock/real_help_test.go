package redlock_test

import (
	"context"
	"errors"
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
const slowest = 4 * time.Second

var unhurried = redlock.WithNodeTimeout(slowest)

// openReal opens a client over servers, closed with the test.
func openReal(t testing.TB, servers []*redistest.Server, opts ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	return openURLs(t, redistest.URLs(servers), opts...)
}

func openURLs(t testing.TB, urls []string, opts ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	c, err := redlock.Open(urls, append([]redlock.ClientOption{unhurried, redlock.WithLogger(slog.New(slog.DiscardHandler))}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// openSkewed opens a client whose wall clock is off.
func openSkewed(t testing.TB, servers []*redistest.Server, off time.Duration, opts ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	return openOver(t, servers, skewed(off), redis.Options{}, opts...)
}

// openOver opens a client with a clock of its own, and with these options for its connections.
func openOver(t testing.TB, servers []*redistest.Server, clock drift.Clock, conn redis.Options, opts ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	nodes := make([]node.Node, len(servers))
	var fleet redisnode.ServerRegistry
	for i, s := range servers {
		conn.Addr = s.Addr
		nodes[i] = fleet.Open(s.Addr, &conn, slowest)
	}
	c, err := bridge.Redlock.New(nodes, clock, append([]redlock.ClientOption{unhurried}, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// skewed is a clock that runs right and shows a time that is off.
type skewed time.Duration

func (s skewed) Now() drift.Instant { return drift.Instant{Wall: time.Now().Add(time.Duration(s))} }
func (s skewed) Since(start drift.Instant) time.Duration {
	return time.Now().Add(time.Duration(s)).Sub(start.Wall)
}

func mustAcquire(t testing.TB, l redlock.Locker) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

func mustRelease(t testing.TB, l *redlock.Lease) {
	t.Helper()
	if err := l.Release(context.Background()); err != nil {
		t.Fatal(err)
	}
}

// warmUp lets the client meet every node.
func warmUp(t testing.TB, c *redlock.Client, servers []*redistest.Server) {
	t.Helper()
	_ = acquireEverywhere(t, c.Mutex("warm"), servers).Release(t.Context())
	for _, s := range servers {
		redistest.Eventually(t, s.Addr+" is free", func() bool { return len(s.Keys("lock:warm")) == 0 })
	}
}

// acquireEverywhere returns a lease that all these masters have granted: an acquire returns as soon as most have, and what a
// test does to a master then may come before the lock. One that was too slow is given another try.
func acquireEverywhere(t testing.TB, m *redlock.Mutex, servers []*redistest.Server) (l *redlock.Lease) {
	t.Helper()
	redistest.Eventually(t, "all masters vote", func() bool {
		l = mustAcquire(t, m)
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

// wantNothingLeft waits until there is nothing on the servers that a lock or a waiter left.
func wantNothingLeft(t testing.TB, servers []*redistest.Server) {
	t.Helper()
	redistest.Eventually(t, "nothing is left", func() bool { return len(locksLeft(servers)) == 0 })
}

// wantNoLocks waits until no lock is on the servers. What was sent in vain may have left a mark for a TTL.
func wantNoLocks(t testing.TB, servers []*redistest.Server) {
	t.Helper()
	for _, s := range servers {
		redistest.Eventually(t, s.Addr+" has no locks", func() bool { return len(s.Keys("lock:*")) == 0 })
	}
}

// locksLeft returns what is left of locks on the servers, fencing counters and the servers' records apart.
func locksLeft(servers []*redistest.Server) (left []string) {
	for _, s := range servers {
		for _, key := range s.Keys("*") {
			if !isFence(key) && !isRecord(key) {
				left = append(left, s.Addr+" "+key)
			}
		}
	}
	return left
}

func isFence(key string) bool { return strings.HasSuffix(key, ":redlock:fence") }

// isRecord reports whether the key is that of a master's record of itself, which stays for ever.
func isRecord(key string) bool { return strings.Contains(key, ":redlock:node") }

func wantErr(t testing.TB, err, want error, not ...error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("error %v, want %v", err, want)
	}
	for _, n := range not {
		if errors.Is(err, n) {
			t.Fatalf("error %v must not match %v", err, n)
		}
	}
}
