package redlock_test

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// A clusterOpener returns a client for the cluster of c.
type clusterOpener func(c *redis.ClusterClient, opts ...redlock.ClientOption) (*redlock.Client, error)

// openLikeURL stands in for Open, which takes no Dialer.
func openLikeURL(c *redis.ClusterClient, opts ...redlock.ClientOption) (*redlock.Client, error) {
	n := new(redisnode.ServerRegistry).OpenCluster("cluster", c.Options(), defaultTimeout)
	return bridge.Redlock.New([]node.Node{n}, drift.Plain{}, opts...)
}

func openOwnCluster(c *redis.ClusterClient, opts ...redlock.ClientOption) (*redlock.Client, error) {
	return redlock.New([]*redis.ClusterClient{c}, opts...)
}

// runClusterFleet is runFleet with the real transport, for a cluster of one shard.
func runClusterFleet(t *testing.T, shard *redistest.MeteredServer, clients int, open clusterOpener, f func(t *testing.T, fl *fleet)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Hour) }) // for the goroutines of go-redis and the server
		slots := []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: "127.0.0.1:1"}}}}
		fl := &fleet{t: t, rand: rand.New(rand.NewPCG(1, 2))}
		for i := range clients {
			cluster := redis.NewClusterClient(&redis.ClusterOptions{
				Dialer: shard.Dial, ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return slots, nil }, Protocol: 2,
			})
			c, err := open(cluster, redlock.WithLogger(slog.New(slog.DiscardHandler)), locktest.Seeded(i))
			locktest.WantErr(t, err, nil)
			t.Cleanup(func() { _, _ = c.Close(), cluster.Close() })
			fl.clients = append(fl.clients, c)
		}
		defer fl.callers.Wait()
		f(t, fl)
	})
}

func TestCluster_KeepsLeasesInSpike(t *testing.T) {
	locktest.SkipIfShort(t)
	const capacity = 150 // locks per second
	do := withDeadline(time.Second, overloadLocks["mutex"])
	for name, open := range map[string]clusterOpener{"URL": openLikeURL, "own client": openOwnCluster} {
		shard := &redistest.MeteredServer{RoundTrip: 20 * time.Millisecond, Cost: time.Second / (2 * capacity)}
		runClusterFleet(t, shard, 20, open, func(t *testing.T, fl *fleet) {
			lost := fl.hold(40)
			fl.offer(capacity*2/3, 3*time.Second, do)
			fl.offer(capacity*8, time.Second, do)
			fl.offer(capacity*2/3, 10*time.Second, do)
			if lost() > 0 {
				t.Errorf("%s: %d leases are lost", name, lost())
			}
		})
	}
}

func TestCluster_DoTakesTwoRoundTrips(t *testing.T) {
	const roundTrip = 20 * time.Millisecond
	runClusterFleet(t, &redistest.MeteredServer{RoundTrip: roundTrip}, 1, openLikeURL, func(t *testing.T, fl *fleet) {
		locktest.WantTry(t, fl.clients[0].Mutex("first"), nil)
		fl.offer(200, time.Second, func(ctx context.Context, c *redlock.Client, name string, work func(context.Context) error) error {
			locktest.WantElapsed(t, 2*roundTrip, func() { locktest.WantErr(t, redlock.Do(ctx, c.Mutex(name), work), nil) })
			return nil
		})
	})
}

func TestCluster_FirstTryOutlastsSlowMap(t *testing.T) {
	const roundTrip = 300 * time.Millisecond
	open := func(c *redis.ClusterClient, opts ...redlock.ClientOption) (*redlock.Client, error) {
		load := c.Options().ClusterSlots
		c.Options().ClusterSlots = func(ctx context.Context) ([]redis.ClusterSlot, error) {
			time.Sleep(4 * roundTrip) // with a login
			return load(ctx)
		}
		return openLikeURL(c, opts...)
	}
	runClusterFleet(t, &redistest.MeteredServer{RoundTrip: roundTrip}, 1, open, func(t *testing.T, fl *fleet) {
		locktest.WantTry(t, fl.clients[0].Mutex("first"), nil)
	})
}
