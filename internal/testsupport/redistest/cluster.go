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

// JoinCluster starts a master without slots, and waits until it and the members know each other.
func JoinCluster(tb testing.TB, members []*Server) *Server {
	tb.Helper()
	ctx, s := tb.Context(), Start(tb, 1, members[0].args...)[0]
	knows := func(a, b *Server) bool {
		return strings.Contains(a.DB.ClusterNodes(ctx).Val(), b.DB.ClusterMyID(ctx).Val())
	}
	for _, member := range members {
		host, port, _ := net.SplitHostPort(member.Addr)
		s.run(tb, "cluster", "meet", host, port)
		Eventually(tb, "the servers know each other", func() bool { return knows(s, member) && knows(member, s) })
	}
	Eventually(tb, "the cluster is up for "+s.Addr, func() bool { return strings.Contains(s.DB.ClusterInfo(ctx).Val(), "cluster_state:ok") })
	return s
}

// MoveSlot migrates the hash slot of key, one key at a time.
func MoveSlot(tb testing.TB, key string, from, to *Server) {
	tb.Helper()
	MoveSlotInSteps(tb, key, from, to, 1)
}

// MoveSlotInSteps is like [MoveSlot] with several keys at a time, as with redis-cli --cluster-pipeline.
func MoveSlotInSteps(tb testing.TB, key string, from, to *Server, keysPerStep int) {
	tb.Helper()
	ctx := tb.Context()
	slot, target := int(from.DB.ClusterKeySlot(ctx, key).Val()), to.DB.ClusterMyID(ctx).Val()
	host, port, _ := net.SplitHostPort(to.Addr)
	to.run(tb, "cluster", "setslot", slot, "importing", from.DB.ClusterMyID(ctx).Val())
	from.run(tb, "cluster", "setslot", slot, "migrating", target)
	Eventually(tb, "the slot is empty", func() bool {
		keys := from.DB.ClusterGetKeysInSlot(ctx, slot, keysPerStep).Val()
		command := []any{"migrate", host, port, "", 0, waitTimeout.Milliseconds(), "keys"}
		for _, key := range keys {
			command = append(command, key)
		}
		if len(keys) > 0 {
			from.run(tb, command...)
		}
		return len(keys) == 0
	})
	to.run(tb, "cluster", "setslot", slot, "node", target)
	from.run(tb, "cluster", "setslot", slot, "node", target)
	// Until then, a message that is still in transit could undo the move.
	Eventually(tb, "the source knows the new epoch", func() bool {
		return epochOf(ctx, from, target) == epochOf(ctx, to, target)
	})
}

// epochOf returns the configuration epoch that s knows for the server with that ID.
func epochOf(ctx context.Context, s *Server, id string) string {
	for line := range strings.Lines(s.DB.ClusterNodes(ctx).Val()) {
		if fields := strings.Fields(line); fields[0] == id {
			return fields[6]
		}
	}
	return ""
}

// FailOver makes successor a replica of master, and then promotes it without a loss of data.
func FailOver(tb testing.TB, master, successor *Server) {
	tb.Helper()
	Replicate(tb, master, successor)
	Promote(tb, master, successor)
}

// Replicate makes a member without slots a replica of master, and waits until it is in sync.
func Replicate(tb testing.TB, master, replica *Server) {
	tb.Helper()
	replica.run(tb, "cluster", "replicate", master.DB.ClusterMyID(tb.Context()).Val())
	replica.AwaitReplication(tb, "master_link_status:up")
	Eventually(tb, "the master knows its replica", func() bool {
		return strings.Contains(master.DB.ClusterNodes(tb.Context()).Val(), "slave "+master.DB.ClusterMyID(tb.Context()).Val())
	})
}

// Promote swaps the roles of master and its replica without a loss of data.
func Promote(tb testing.TB, master, replica *Server) {
	tb.Helper()
	replica.run(tb, "cluster", "failover")
	master.AwaitReplication(tb, "role:slave")
}

// AwaitReplication waits until the server's INFO REPLICATION contains state.
func (s *Server) AwaitReplication(tb testing.TB, state string) {
	tb.Helper()
	Eventually(tb, s.Addr+" reports "+state, func() bool { return strings.Contains(s.DB.Info(tb.Context(), "replication").Val(), state) })
}

func (s *Server) run(tb testing.TB, command ...any) {
	tb.Helper()
	if err := s.DB.Do(tb.Context(), command...).Err(); err != nil {
		tb.Fatalf("%v: %v", command, err)
	}
}
