package redlock_test

import (
	"context"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// A replica that was promoted before the lease had reached it.
func TestAPromotedReplicaThatLagsGrantsNothingTwice(t *testing.T) {
	t.Parallel()
	for _, guarded := range []bool{true, false} {
		t.Run(strconv.FormatBool(guarded), func(t *testing.T) {
			t.Parallel()
			ttl := 2 * time.Second // rivals try for so long in vain
			if !guarded {
				ttl = time.Minute // one of them gets in long before
			}
			servers := redistest.Start(t, 4, "--repl-diskless-sync-delay", "0")
			masters, replica := servers[:3], servers[3]
			var second atomic.Pointer[redistest.Server] // who is found at the second address
			second.Store(masters[1])
			open := func() *redlock.Client {
				var clients []*redis.Client
				for i, m := range masters {
					opt := &redis.Options{Addr: m.Addr}
					if i == 1 {
						opt.Dialer = func(ctx context.Context, network, _ string) (net.Conn, error) {
							return (&net.Dialer{}).DialContext(ctx, network, second.Load().Addr)
						}
					}
					clients = append(clients, redis.NewClient(opt))
				}
				c, err := redlock.New(clients, redlock.WithRestartGuard(guarded), redlock.WithTTL(ttl), redlock.WithMaxTTL(ttl), redlock.WithNodeTimeout(min(slowest, ttl/2)))
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() {
					_ = c.Close()
					for _, client := range clients {
						_ = client.Close()
					}
				})
				return c
			}
			c, rival := open(), open()
			warmUp(t, c, masters)
			_ = mustAcquire(t, rival.Mutex("warm")).Release(t.Context())
			host, port, _ := net.SplitHostPort(masters[1].Addr)
			replica.DB.ReplicaOf(t.Context(), host, port)
			redistest.Eventually(t, "the replica is in step", func() bool {
				return strings.Contains(replica.DB.Info(t.Context(), "replication").Val(), "master_link_status:up")
			})
			replica.DB.ReplicaOf(t.Context(), "NO", "ONE")

			l := acquireEverywhere(t, c.Mutex("a"), masters)
			masters[2].DB.Del(t.Context(), "lock:a")
			second.Store(replica)
			masters[1].Kill()
			var beside *redlock.Lease
			for beside == nil && l.Validity() > 0 {
				beside, _ = rival.Mutex("a").TryAcquire(t.Context())
				time.Sleep(time.Millisecond)
			}
			if twice := l.Validity() > 0; twice == guarded {
				t.Errorf("with the guard %v, granted twice is %v", guarded, twice)
			}
			_ = mustAcquire(t, rival.Mutex("b")).Release(t.Context())
		})
	}
}

func TestAUserWithoutTheRightToInfoLocksWithoutTheGuard(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	urls := redistest.URLs(servers)
	for i, s := range servers {
		s.ACL(t, "poor on >p ~* &* +@all -info")
		urls[i] = "redis://poor:p@" + s.Addr
	}
	var log lines
	c := openURLs(t, urls, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	for range 3 {
		l, err := c.Mutex("a").TryAcquire(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		wantErr(t, l.Extend(t.Context(), 20*time.Second), nil)
		mustRelease(t, l)
	}
	redistest.Eventually(t, "the log says so", func() bool { return strings.Count(log.String(), "the restart guard is off") == 1 })
}
