//go:build unix

package redlock_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestList_SharedDatabase(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 1)
	const fill = `for i = 1, 5000 do redis.call('SET', 'cache:' .. i, i) end return redis.call('HSET', 'lock:hash', 'a', 1)`
	if err := servers[0].DB.Eval(t.Context(), fill, nil).Err(); err != nil {
		t.Fatal(err)
	}
	var log redistest.Log
	for _, prefix := range []string{"unlock", "lock", "l*", "l?ck", "[l]ock", `lo\ck`} {
		c := locktest.Open(t, servers, redlock.WithKeyPrefix(prefix),
			redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
		wantListed(t, c, "")
		wantListed(t, c, "", holdAllKinds(t, locktest.Open(t, servers, redlock.WithKeyPrefix(prefix)))...)
		_ = c.Close()
	}
	if strings.Contains(log.String(), "WRONGTYPE") {
		t.Errorf("a foreign key counted against the master:\n%s", log.String())
	}
}

func TestList_Cluster(t *testing.T) {
	t.Parallel()
	shards, db := redistest.StartCluster(t, 3)
	c := newSingleMaster(t, db)
	all := holdAllKinds(t, c)
	wantListed(t, c, "", all...)

	_, err := newSingleMaster(t, struct{ redis.UniversalClient }{db}).List(t.Context(), "")
	if err == nil || !strings.Contains(err.Error(), "*redis.ClusterClient") {
		t.Errorf("error %v, want a refusal to scan a wrapped cluster", err)
	}

	for _, pattern := range []string{"", "no match"} {
		if _, err := locktest.Open(t, shards[:1]).List(t.Context(), pattern); !errors.Is(err, redlock.ErrNoQuorum) ||
			!strings.Contains(err.Error(), "incomplete") {
			t.Errorf("pattern %q on one shard: error %v, want an incomplete list", pattern, err)
		}
	}

	_ = c.Close()
	for _, key := range []string{"lock:{a}", "lock:{b}", "lock:{c}"} { // one on each shard
		db.Set(t.Context(), key, "holder", 0)
	}
	shards[1].Kill()
	locks, err := newSingleMaster(t, db).List(t.Context(), "")
	locktest.WantErr(t, err, redlock.ErrNoQuorum)
	if len(locks) != 2 {
		t.Errorf("got %q, want the locks of two shards", describeLocks(locks))
	}
}

func TestList_SentinelAndWrappedClient(t *testing.T) {
	t.Parallel()
	addr, _ := redistest.StartSentinel(t, redistest.Start(t, 1)...)
	db := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m0", SentinelAddrs: []string{addr}, DB: 2})
	t.Cleanup(func() { _ = db.Close() })
	c := newSingleMaster(t, db)
	all := holdAllKinds(t, c)
	wantListed(t, c, "", all...)
	wantListed(t, newSingleMaster(t, struct{ *redis.Client }{db}), "", all...)
}

func TestList_NeedsScanPermission(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	s.ACL(t, "locker on >p ~lock:* ~{*}:redlock:* resetchannels &lock:redlock:calls:* +@all -scan -keys -type -ping")
	c := locktest.OpenURLs(t, []string{"redis://locker:p@" + s.Addr})
	all := holdAllKinds(t, c)
	if _, err := c.List(t.Context(), ""); err == nil || !strings.Contains(err.Error(), "+scan") {
		t.Errorf("error %v, want it to name +scan", err)
	}
	s.ACL(t, "locker +scan")
	wantListed(t, c, "", all...)
}

func TestList_HungServerTimesOut(t *testing.T) {
	t.Parallel()
	master := redistest.Start(t, 1)[0]
	sentinel := redistest.StartSentinelServer(t, master)
	master.Freeze()
	sentinel.Freeze()
	db := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m0", SentinelAddrs: []string{sentinel.Addr}})
	t.Cleanup(func() { _ = db.Close() })
	defer sentinel.Thaw()
	for _, db := range []*redis.Client{master.DB, db} {
		_, err := newSingleMaster(t, db, redlock.WithNodeTimeout(locktest.NodeTimeout)).List(t.Context(), "")
		locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(context.DeadlineExceeded, context.Canceled))
	}
}

func TestList_CloseInterruptsScan(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	servers[0].Freeze()
	c := locktest.Open(t, servers, redlock.WithTTL(24*time.Hour), redlock.WithNodeTimeout(time.Hour))
	done := make(chan error, 1)
	go func() {
		_, err := c.List(t.Context(), "")
		done <- err
	}()
	redistest.Eventually(t, "the scan has begun", func() bool { return servers[1].Calls("scan") > 0 })
	_ = c.Close()
	locktest.WantErr(t, <-done, redlock.ErrClosed)
}

// newSingleMaster returns a client whose only master is db.
func newSingleMaster(t *testing.T, db redis.UniversalClient, opts ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	defaults := []redlock.ClientOption{locktest.WithRedisTimeout, redlock.WithLogger(slog.New(slog.DiscardHandler))}
	c, err := redlock.New([]redis.UniversalClient{db}, append(defaults, opts...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}
