package redlock_test

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// expiringConn fails on its first write after the epoch has changed, like one that a load balancer has forgotten.
type expiringConn struct {
	net.Conn
	born  int32
	epoch *atomic.Int32
}

func (c expiringConn) Write(p []byte) (int, error) {
	if c.epoch.Load() != c.born {
		return 0, syscall.ECONNRESET
	}
	return c.Conn.Write(p)
}

func TestClient_RetriesOnFreshConnection(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	var epoch atomic.Int32
	c := openOver(t, redistest.Start(t, 1), drift.System{}, redis.Options{Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return expiringConn{conn, epoch.Load(), &epoch}, err
	}})
	held := mustAcquire(t, c.Mutex("held"))
	for _, tt := range []struct {
		name string
		call func() error
	}{
		{"TryAcquire", func() error { _, err := c.Mutex("new").TryAcquire(ctx); return err }},
		{"Inspect", func() error { _, err := c.Mutex("held").Inspect(ctx); return err }},
		{"Verify", func() error { return held.Verify(ctx) }},
		{"Extend", func() error { return held.Extend(ctx, ttl) }},
		{"Release", func() error { return held.Release(ctx) }},
	} {
		epoch.Add(1)
		if err := tt.call(); err != nil {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}
