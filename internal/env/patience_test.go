package env

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestNewClient_WaitsLongerForSlowShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var server redistest.SlowServer
		slots := []redis.ClusterSlot{
			{Start: 0, End: 8000, Nodes: []redis.ClusterNode{{Addr: "127.0.0.1:1"}}},
			{Start: 8001, End: 16383, Nodes: []redis.ClusterNode{{Addr: "127.0.0.1:2"}}},
		}
		cluster, _ := Master{Cluster: &redis.ClusterOptions{
			Dialer:       server.Dial,
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return slots, nil },
		}}.NewClient(time.Second).(*redis.ClusterClient)
		defer time.Sleep(time.Hour) // for the goroutines of go-redis and the server
		defer cluster.Close()
		ping := func(key string, delay time.Duration) error {
			shard, err := cluster.MasterForKey(t.Context(), key)
			if err != nil {
				t.Fatal(err)
			}
			server.SetDelay(delay)
			return shard.Ping(t.Context()).Err()
		}
		for _, delay := range []time.Duration{900 * time.Millisecond, 3 * time.Second} {
			if err := ping("a", delay); err != nil {
				t.Errorf("a reply after %v: %v", delay, err)
			}
		}
		if ping("b", 3*time.Second) == nil {
			t.Error("the timeout of the other shard was extended too")
		}
	})
}
