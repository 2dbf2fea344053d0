//go:build unix

package redlock_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// placeholderConn shows a run_id of zeros in place of the server's, as some managed services do.
type placeholderConn struct {
	net.Conn
	id []byte
}

func (c placeholderConn) zeros() []byte { return bytes.Repeat([]byte("0"), len(c.id)) }

func (c placeholderConn) Write(p []byte) (int, error) {
	return c.Conn.Write(bytes.ReplaceAll(p, c.zeros(), c.id))
}

func (c placeholderConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	return copy(p, bytes.ReplaceAll(p[:n], c.id, c.zeros())), err
}

func TestNew_PlaceholderIsNoIdentity(t *testing.T) {
	t.Parallel()
	var masters []*redis.Client
	for _, s := range redistest.Start(t, 3) {
		id := []byte(s.DB.InfoMap(t.Context(), "server").Item("Server", "run_id"))
		db := redis.NewClient(&redis.Options{Addr: s.Addr, Dialer: func(ctx context.Context, _, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			return placeholderConn{conn, id}, err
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

func TestOpen_OneClusterVotesOnce(t *testing.T) {
	t.Parallel()
	shards, _ := redistest.StartCluster(t, 2)
	c := locktest.OpenURLs(t, []string{"redis+cluster://" + shards[0].Addr, "redis+cluster://" + shards[1].Addr})
	for _, name := range []string{"{a}", "{b}"} { // one on each shard
		_, err := c.Mutex(name).TryAcquire(t.Context())
		if !errors.Is(err, redlock.ErrNoQuorum) || !strings.Contains(err.Error(), "same server or cluster") {
			t.Errorf("%s: got %v, want the cause", name, err)
		}
	}
	all, _ := c.Health(t.Context())
	if errors.Is(all[0].Err, redisnode.ErrSameServer) == errors.Is(all[1].Err, redisnode.ErrSameServer) {
		t.Errorf("got %+v, want one duplicate", all)
	}
}
