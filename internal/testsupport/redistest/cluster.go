package redistest

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"
)

const clusterSlots = 16384

// StartCluster starts a Redis Cluster of n masters with evenly divided slots, and returns them with a client. Failure
// detection is effectively disabled. The servers stop when the test finishes.
func StartCluster(tb testing.TB, n int, args ...string) ([]*Server, *redis.ClusterClient) {
	tb.Helper()
	servers := Start(tb, n, append([]string{"--cluster-enabled", "yes", "--cluster-node-timeout", "3600000"}, args...)...)
	ctx := context.Background()
	for i, s := range servers {
		host, port, _ := net.SplitHostPort(s.Addr)
		if err := s.DB.ClusterAddSlotsRange(ctx, i*clusterSlots/n, (i+1)*clusterSlots/n-1).Err(); err != nil {
			tb.Fatal(err)
		}
		if err := servers[0].DB.ClusterMeet(ctx, host, port).Err(); i > 0 && err != nil {
			tb.Fatal(err)
		}
	}
	for _, s := range servers {
		Eventually(tb, "the cluster is up for "+s.Addr, func() bool {
			info := s.DB.ClusterInfo(ctx).Val() // without full coverage, the state is ok before all slots are known
			return strings.Contains(info, "cluster_state:ok") && strings.Contains(info, fmt.Sprint("cluster_slots_ok:", clusterSlots))
		})
	}
	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: []string{servers[0].Addr}})
	tb.Cleanup(func() { _ = client.Close() })
	return servers, client
}
