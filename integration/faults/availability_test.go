package faults_test

import (
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// compete checks that exactly one of two simultaneous tries gets a free lock, and that the other is told so (I9).
func compete(t *testing.T, name string, first, second lock, a, b *redlock.Client) {
	t.Helper()
	if second == nil {
		second = first
	}
	var winners atomic.Int32
	var tries sync.WaitGroup
	for _, l := range []redlock.Locker{first(a, name), second(b, name)} {
		tries.Go(func() {
			switch _, err := l.TryAcquire(t.Context()); {
			case err == nil:
				winners.Add(1)
			case !errors.Is(err, redlock.ErrNotAcquired), errors.Is(err, redlock.ErrUndecided):
				t.Error(err)
			}
		})
	}
	tries.Wait()
	if n := winners.Load(); n != 1 {
		t.Errorf("%s: %d winners", name, n)
	}
}

// openFailover returns a lock client for the named masters, with default FailoverOptions.
func openFailover(t *testing.T, names []string, sentinels ...*redistest.Server) *redlock.Client {
	t.Helper()
	var clients []*redis.Client
	for _, name := range names {
		opt := &redis.FailoverOptions{MasterName: name}
		for _, s := range sentinels {
			opt.SentinelAddrs = append(opt.SentinelAddrs, s.Addr)
		}
		c := redis.NewFailoverClient(opt)
		t.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	c, err := redlock.New(clients, redlock.WithTTL(longest), redlock.WithNodeTimeout(3*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestSentinel_FailedMinorityCostsNothing(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{"m0"}, {"m0", "m1", "m2"}} {
		t.Run(strings.Join(names, ","), func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, len(names))
			sentinels := make([]*redistest.Server, 3)
			for i := range sentinels {
				sentinels[i] = redistest.StartSentinelServer(t, servers...)
			}
			c := openFailover(t, names, sentinels...)
			held := acquire(t, c.Mutex("held", redlock.WithAutoExtend(true)))
			check := func() {
				for end := time.Now().Add(3 * redisnode.FailoverLag / 2); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
					if got := look(t.Context(), c.Mutex("new"), held); got != works {
						t.Error(got)
					}
				}
			}
			for _, s := range sentinels { // go-redis does not tell which one it uses
				s.Freeze()
				check()
				s.Thaw()
			}
			sentinels[0].Kill()
			check()
		})
	}
}

// A client whose Sentinel hangs stays on a master that was replaced. With min-replicas-to-write, that master refuses it.
func TestSentinel_ReplacedMasterGrantsNothing(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	old := redistest.Start(t, 1, "--repl-diskless-sync-delay", "0", "--min-replicas-to-write", "1")[0]
	if strings.Contains(old.DB.Info(ctx, "server").Val(), "redis_version:6.") {
		t.Skip("Redis 6 does not apply min-replicas-to-write to scripts")
	}
	host, port, _ := net.SplitHostPort(old.Addr)
	replica := redistest.Start(t, 1, "--replicaof", host, port)[0]
	redistest.Eventually(t, "the replica is online", func() bool { return old.DB.Set(ctx, "x", "", 0).Err() == nil })
	hung, healthy := redistest.StartSentinelServer(t, old), redistest.StartSentinelServer(t, old)
	stale := openFailover(t, []string{"m0"}, hung)
	acquire(t, stale.Mutex("connect"))

	hung.Freeze()
	defer hung.Thaw()
	old.DB.ACLSetUser(ctx, "default", "-replicaof", "-slaveof") // as if the Sentinels could not reach it
	redistest.Eventually(t, "the failover starts", func() bool { return healthy.DB.Do(ctx, "SENTINEL", "FAILOVER", "m0").Err() == nil })
	redistest.Eventually(t, "the replica is promoted", func() bool {
		addr, _ := healthy.DB.Do(ctx, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "m0").StringSlice()
		return strings.Join(addr, ":") == replica.Addr
	})
	acquire(t, openFailover(t, []string{"m0"}, healthy).Mutex("job", redlock.WithAutoExtend(true)))

	_, err := stale.Mutex("job").TryAcquire(ctx)
	if !errors.Is(err, redlock.ErrNoQuorum) || !strings.Contains(err.Error(), "NOREPLICAS") {
		t.Errorf("on the replaced master: %v", err)
	}
	hung.Thaw()
	redistest.Eventually(t, "the client finds the holder on the new master", func() bool {
		_, err := stale.Mutex("job").TryAcquire(ctx)
		return errors.Is(err, redlock.ErrNotAcquired)
	})
}
