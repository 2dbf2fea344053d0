package redlock_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestClient_NilOrZero(t *testing.T) {
	for _, c := range []*redlock.Client{nil, {}} {
		rw := c.RWMutex("a")
		for name, l := range map[string]redlock.Locker{
			"mutex": c.Mutex("a"), "group": c.Group([]string{"a", "b"}), "semaphore": c.Semaphore("a", 2),
			"reader": rw.Reader(), "writer": rw.Writer(),
		} {
			_, err := l.Acquire(t.Context())
			_, tried := l.TryAcquire(t.Context())
			for _, err := range []error{err, tried} {
				if !errors.Is(err, redlock.ErrInvalid) || !strings.Contains(err.Error(), "not made by Open or New") {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
		locktest.WantErr(t, rw.Downgrade(t.Context(), nil), redlock.ErrInvalid)
		_, err := c.Health(t.Context())
		locktest.WantErr(t, err, redlock.ErrInvalid)
		if nodes := c.Nodes(); nodes != nil {
			t.Errorf("nodes: %q", nodes)
		}
		detach := c.Observe(func(context.Context, redlock.Event) { t.Error("unexpected event") })
		locktest.WantErr(t, c.Close(), nil)
		locktest.WantErr(t, c.Shutdown(t.Context()), nil)
		detach()
	}
}

// Servers close idle connections, which must not affect an infrequent job.
func TestClient_ReconnectsAfterIdleClose(t *testing.T) {
	t.Parallel()
	for _, secure := range []bool{false, true} {
		t.Run(fmt.Sprintf("TLS=%v", secure), func(t *testing.T) {
			t.Parallel()
			s, addr, roots := startTLS(t)
			opt := redis.Options{Addr: addr, TLSConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}
			if !secure {
				opt = redis.Options{Addr: s.Addr}
			}
			user := redis.NewClient(&opt)
			defer user.Close()
			c, err := redlock.New([]*redis.Client{user}, locktest.WithRedisTimeout)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			closed := func() {
				t.Helper()
				logins := s.Calls("hello")
				locktest.WantErr(t, s.DB.Do(t.Context(), "CLIENT", "KILL", "TYPE", "normal").Err(), nil) // all but this one
				redistest.Eventually(t, "the client has noticed", func() bool { return s.Calls("hello") > logins })
			}
			hourly := func(work func()) {
				t.Helper()
				ran, err := redlock.TryDo(t.Context(), c.Mutex("hourly", redlock.WithTTL(time.Minute)), func(context.Context) error {
					work()
					return nil
				})
				if !ran || err != nil {
					t.Errorf("ran %v: %v", ran, err)
				}
			}
			hourly(closed) // the release needs another connection
			closed()
			hourly(func() {}) // and so does the next acquire
		})
	}
}

// A round trip takes a quarter of the node timeout, and connecting takes several.
func TestClient_AwaitsSlowConnection(t *testing.T) {
	t.Parallel()
	_, addr, roots := startTLS(t)
	link := redistest.NewSlowProxy(t, addr)
	user := redis.NewClient(&redis.Options{
		Addr: link.Addr, TLSConfig: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12},
	})
	defer user.Close()
	c, err := redlock.New([]*redis.Client{user}, locktest.WithRedisTimeout, redlock.WithTTL(time.Minute))
	locktest.WantErr(t, err, nil)
	defer c.Close()
	link.Set(locktest.RedisTimeout / 9) // each way: connects within the timeout, but replies after it
	l, err := c.Mutex("far").TryAcquire(t.Context())
	locktest.WantErr(t, err, nil)
	locktest.Release(t, l)
}

func TestClient_RetriesOnFreshConnection(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	var epoch atomic.Int32
	c := locktest.OpenWith(t, redistest.Start(t, 1), drift.System{}, redis.Options{Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		return expiringConn{conn, epoch.Load(), &epoch}, err
	}})
	held := locktest.Acquire(t, c.Mutex("held"))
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

// expiringConn fails on its first write after the epoch changes, like a connection dropped by a load balancer.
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
