package redisnode

import (
	"fmt"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// nameOn returns a lock name that hashes to shard s.
func nameOn(t *testing.T, cluster *redis.ClusterClient, s *redistest.Server) string {
	t.Helper()
	for i := 0; ; i++ {
		name := fmt.Sprint(i)
		master, err := cluster.MasterForKey(t.Context(), "lock:"+name)
		if err != nil {
			t.Fatal(err)
		}
		if master.Options().Addr == s.Addr {
			return name
		}
	}
}

func TestCluster_IsolatesFrozenShard(t *testing.T) {
	servers, cluster := redistest.StartCluster(t, 2)
	healthy, frozen := nameOn(t, cluster, servers[0]), nameOn(t, cluster, servers[1])
	n := serve(t, Wrap("cluster", cluster, timeout))
	late, a := newVoteRecorder(), newVoteRecorder()
	servers[1].Freeze()
	defer servers[1].Thaw()
	for range 3 {
		n.Put(call(late, node.Acquire, frozen, "a"))
		n.Put(call(a, node.Acquire, healthy, "a"))
		n.Put(call(a, node.Release, healthy, "a"))
		for range 2 {
			if v := a.next(t); v.Verdict != node.Granted {
				t.Fatalf("%+v", v)
			}
		}
	}
	if len(late.each) > 0 {
		t.Error("the frozen master has answered, or its calls failed early")
	}
	servers[1].Thaw()
	late.next(t)
	redistest.Eventually(t, "it votes again", func() bool {
		n.Put(call(a, node.Verify, frozen, "a"))
		return a.next(t).Err == nil
	})
}

// In a cluster, PUBLISH counts only local subscribers, so a result of 0 does not mean that the message was lost.
func TestCluster_WakesOneWaiter(t *testing.T) {
	clustered, _ := redistest.StartCluster(t, 1)
	for s, want := range map[*redistest.Server]int{clustered[0]: 1, redistest.Start(t, 1)[0]: 3} {
		n := openNode(t, s)
		a := newVoteRecorder()
		n.Put(call(a, node.Acquire, "x", "a"))
		a.next(t)
		for _, waiter := range []string{"b", "c", "d"} {
			join := call(a, node.Enqueue, "x", waiter)
			join.Op.Ticket = &node.Ticket{Waiter: waiter, Channel: "lock:redlock:calls:" + waiter}
			n.Put(join)
			a.next(t)
		}
		n.Put(call(a, node.Release, "x", "a"))
		if v := a.next(t); v.Verdict != node.Granted {
			t.Errorf("%+v", v)
		}
		if called := s.Calls("publish"); called != want {
			t.Errorf("%d waiters were woken, want %d", called, want)
		}
	}
}
