//go:build unix

package redlock_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// placeholderConn makes scripts see run_id:0, as some managed services report. The replacement has the same length.
type placeholderConn struct{ net.Conn }

func (c placeholderConn) Write(p []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(p, []byte("info, 'run_id:(%x+)'"), []byte("'run_id:0', ':(%x+)'")))
}

func TestNew_PlaceholderIsNoIdentity(t *testing.T) {
	t.Parallel()
	var masters []*redis.Client
	for _, s := range redistest.Start(t, 3) {
		db := redis.NewClient(&redis.Options{Addr: s.Addr, Dialer: func(ctx context.Context, _, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			return placeholderConn{conn}, err
		}})
		t.Cleanup(func() { _ = db.Close() })
		masters = append(masters, db)
	}
	var log redistest.Log
	c, err := redlock.New(masters, locktest.WithRedisTimeout, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	locktest.WantErr(t, err, nil)
	defer c.Close()
	locktest.Release(t, locktest.Acquire(t, c.Mutex("x")))
	if all, _ := c.Health(t.Context()); slices.ContainsFunc(all, func(h redlock.NodeHealth) bool { return h.Err != nil }) {
		t.Errorf("a master is refused: %+v", all)
	}
	redistest.Eventually(t, "the log says that restarts go undetected", func() bool {
		return strings.Contains(log.String(), "does not report a run_id")
	})
}
