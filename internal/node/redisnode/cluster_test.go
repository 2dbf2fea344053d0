package redisnode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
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
		if strings.HasSuffix(s.Addr, master.Options().Addr) { // go-redis may omit a loopback host
			return name
		}
	}
}

func TestCluster_IsolatesFrozenShard(t *testing.T) {
	t.Parallel()
	servers, cluster := redistest.StartCluster(t, 2)
	healthy, frozen := nameOn(t, cluster, servers[0]), nameOn(t, cluster, servers[1])
	n := serve(t, wrap("cluster", cluster, timeout))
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
	t.Parallel()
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

// shardOver returns a cluster client that divides the slots among the servers that shards returns. Unlike a real
// cluster, they need no time to agree. The client never reloads its slot map by itself.
func shardOver(t *testing.T, opt redis.ClusterOptions, shards func() []*redistest.Server) *redis.ClusterClient {
	t.Helper()
	opt.ClusterStateReloadInterval = time.Hour
	opt.ClusterSlots = func(context.Context) (slots []redis.ClusterSlot, _ error) {
		servers := shards()
		for i, s := range servers {
			size := 16384 / len(servers)
			slots = append(slots, redis.ClusterSlot{
				Start: i * size, End: (i+1)*size - 1, Nodes: []redis.ClusterNode{{Addr: s.Addr}},
			})
		}
		return slots, nil
	}
	cluster := redis.NewClusterClient(&opt)
	t.Cleanup(func() { _ = cluster.Close() })
	return cluster
}

func awaitReply(t *testing.T, n node.Node) {
	t.Helper()
	redistest.Eventually(t, "the master replies", func() bool { return verify(n) == nil })
}

func TestCluster_FollowsFailover(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*redistest.Server){
		"crash": (*redistest.Server).Kill, "hang": (*redistest.Server).Freeze,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 2)
			var master atomic.Int32
			opt := redis.ClusterOptions{ReadTimeout: shortTimeout, DialerRetries: 1}
			cluster := shardOver(t, opt, func() []*redistest.Server { return servers[master.Load():][:1] })
			n := serve(t, wrap("cluster", cluster, shortTimeout))
			awaitReply(t, n)
			fail(servers[0])
			defer servers[0].Kill() // closing the client could wait forever for a read from a frozen server
			// Until the failover, rounds must not wait for this shard, although the others keep replying.
			redistest.Eventually(t, "calls fail without being sent", func() bool {
				return nodetest.Ask(n, op(node.Verify, "x", "a")).Delivery == node.Unsent
			})
			master.Store(1)
			awaitReply(t, n)
		})
	}
}

func TestCluster_FollowsFailoverDuringLogin(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 2)
	var master atomic.Int32
	opt := redis.ClusterOptions{ReadTimeout: time.Hour}
	n := serve(t, wrap("cluster", shardOver(t, opt, func() []*redistest.Server { return servers[master.Load():][:1] }),
		shortTimeout))
	servers[0].Freeze()
	defer servers[0].Kill()
	if verify(n) == nil {
		t.Fatal("the frozen shard has replied")
	}
	master.Store(1)
	awaitReply(t, n)
}

func TestCluster_ReconnectReachesShards(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 1)
	var refuse atomic.Bool
	opt := redis.ClusterOptions{CredentialsProviderContext: func(context.Context) (user, password string, err error) {
		if refuse.Load() {
			err = errConnLost
		}
		return "", "", err
	}}
	n := serve(t, wrap("cluster", shardOver(t, opt, func() []*redistest.Server { return servers }), timeout))
	refuse.Store(true)
	if verify(n) == nil {
		t.Fatal("the shard is not down")
	}
	refuse.Store(false)
	n.Reconnect()
	if err := verify(n); err != nil {
		t.Errorf("the shard is still remembered as down: %v", err)
	}
}

func TestCluster_SlowLoginGetsThrough(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 1)
	opt := redis.ClusterOptions{ContextTimeoutEnabled: true}
	opt.CredentialsProviderContext = func(ctx context.Context) (user, password string, err error) {
		select {
		case <-time.After(2 * shortTimeout):
		case <-ctx.Done():
		}
		return "", "", ctx.Err()
	}
	cluster := shardOver(t, opt, func() []*redistest.Server { return servers })
	awaitReply(t, serve(t, wrap("cluster", cluster, shortTimeout)))
}

func TestCluster_ProbeReportsWorstShard(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 2, "--appendonly", "yes")
	cluster := shardOver(t, redis.ClusterOptions{DialerRetries: 1}, func() []*redistest.Server { return servers })
	n := serve(t, wrap("cluster", cluster, timeout))
	probe := func() node.Vote { return nodetest.Ask(n, &node.Op{Kind: node.Probe, Guard: batchGuard}) }
	want := func(field, value string) {
		t.Helper()
		if v := probe(); v.Server == nil || v.Server.Info[field] != value {
			t.Fatalf("%+v, want %s:%s", v, field, value)
		}
	}
	want("maxmemory_policy", "noeviction")
	want("aof_enabled", "1")
	other := servers[0] // the shard that does not run the probe
	if other.Calls("time") > 0 {
		other = servers[1]
	}

	if other.DB.Eval(t.Context(), "#!lua\nreturn 1", nil).Err() == nil { // Redis 7 or later
		for setting, reply := range map[string]string{"maxmemory": "OOM", "min-replicas-to-write": "NOREPLICAS"} {
			other.DB.ConfigSet(t.Context(), setting, "1")
			if err := probe().Err; !replyContains(err, reply) {
				t.Errorf("%v, want %s", err, reply)
			}
			other.DB.ConfigSet(t.Context(), setting, "0")
		}
	}
	other.DB.ConfigSet(t.Context(), "maxmemory-policy", "allkeys-lru")
	want("maxmemory_policy", "allkeys-lru")
	other.DB.ConfigSet(t.Context(), "appendonly", "no")
	want("aof_enabled", "0")
	host, port, _ := strings.Cut(other.Addr, ":")
	redistest.Start(t, 1, "--replicaof", host, port)
	redistest.Eventually(t, "the replica is reported", func() bool {
		return probe().Server.Info["connected_slaves"] == "1"
	})
	other.Kill()
	if err := probe().Err; err == nil || !strings.Contains(err.Error(), port+": dial") {
		t.Errorf("%v, want an error that names the dead shard", err)
	}
}

// failingLookup is a cluster client that knows one shard to be down.
type failingLookup struct {
	*redis.ClusterClient
	dead string
}

var errDeadShard = errors.New("the shard is down")

func (c failingLookup) MasterForKey(ctx context.Context, key string) (*redis.Client, error) {
	shard, err := c.ClusterClient.MasterForKey(ctx, key)
	if err == nil && strings.HasSuffix(c.dead, shard.Options().Addr) {
		return nil, errDeadShard
	}
	return shard, err
}

// askTogether returns the errors of calls that are queued before n is served, and thus routed in one batch.
func askTogether(t *testing.T, n *Node, names ...string) (errs []error) {
	t.Helper()
	var replies []*voteRecorder
	for i, name := range names {
		replies = append(replies, newVoteRecorder())
		n.Put(call(replies[i], node.Verify, name, "a"))
	}
	serve(t, n)
	for _, r := range replies {
		errs = append(errs, r.next(t).Err)
	}
	return errs
}

func TestCluster_FailedLookupSparesOtherShards(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 2)
	cluster := shardOver(t, redis.ClusterOptions{}, func() []*redistest.Server { return servers })
	healthy, dead := nameOn(t, cluster, servers[0]), nameOn(t, cluster, servers[1])
	n := wrap("cluster", failingLookup{cluster, servers[1].Addr}, timeout)
	got, want := askTogether(t, n, dead, healthy, dead, healthy), []error{errDeadShard, nil, errDeadShard, nil}
	if !slices.EqualFunc(got, want, errors.Is) {
		t.Errorf("got %v, want %v", got, want)
	}
	if _, err := n.Scan(t.Context(), "", func(string) bool { return true }); !errors.Is(err, errDeadShard) {
		t.Errorf("an incomplete scan returned %v", err)
	}
}

func TestCluster_LoadsSlotMapOncePerBatch(t *testing.T) {
	t.Parallel()
	var logins atomic.Int32
	cluster := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{redistest.Start(t, 1)[0].Addr}, MaxRetries: -1,
		CredentialsProviderContext: func(context.Context) (user, password string, err error) {
			logins.Add(1)
			return "", "", errDeadShard
		},
	})
	defer cluster.Close()
	for _, err := range askTogether(t, wrap("cluster", cluster, timeout), slices.Repeat([]string{"x"}, 20)...) {
		if err == nil || !strings.Contains(err.Error(), errDeadShard.Error()) {
			t.Fatalf("%v, want the cause", err)
		}
	}
	if got := logins.Load(); got > 2 { // go-redis may try CLUSTER SHARDS and CLUSTER SLOTS
		t.Errorf("%d logins", got)
	}
}

// The last master has no slots, like one whose replica has taken over. Its neighbors have a single one each.
func TestCluster_VisitsOnlyMastersWithSlots(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 4)
	var slots []redis.ClusterSlot
	for i, r := range [][2]int{{1, hashSlots - 2}, {0, 0}, {hashSlots - 1, hashSlots - 1}, {hashSlots, hashSlots}} {
		slots = append(slots, redis.ClusterSlot{Start: r[0], End: r[1], Nodes: []redis.ClusterNode{{Addr: servers[i].Addr}}})
		servers[i].DB.Set(t.Context(), fmt.Sprint("key", i), "", 0)
	}
	servers[3].Kill()
	cluster := redis.NewClusterClient(&redis.ClusterOptions{
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return slots, nil },
	})
	defer cluster.Close()
	n := serve(t, wrap("cluster", cluster, timeout))
	if keys, err := n.Scan(t.Context(), "key", func(string) bool { return true }); len(keys) != 3 || err != nil {
		t.Errorf("Scan = %v, %v, want the keys of three shards", keys, err)
	}
	if err := nodetest.Ask(n, &node.Op{Kind: node.Probe, Guard: batchGuard}).Err; err != nil {
		t.Error(err)
	}
}

func TestForEachShard_CoversEverySlot(t *testing.T) {
	t.Parallel()
	servers, cluster := redistest.StartCluster(t, 1)
	recorder := &keyRecorder{cluster, servers[0].DB.Pipeline()}
	if err := forEachShard(t.Context(), recorder, func(*redis.Client) error { return nil }); err != nil {
		t.Fatal(err)
	}
	replies, err := recorder.slots.Exec(t.Context())
	covered := map[int64]bool{}
	for _, r := range replies {
		if slot, ok := r.(*redis.IntCmd); ok {
			covered[slot.Val()] = true
		}
	}
	if len(covered) != hashSlots || err != nil {
		t.Errorf("the keys cover %d slots: %v", len(covered), err)
	}
}

// oneOwner is a cluster client whose slot map has all masters, but gives every slot to one of them.
type oneOwner struct {
	*redis.ClusterClient
	owner *redis.Client
}

func (c oneOwner) MasterForKey(context.Context, string) (*redis.Client, error) { return c.owner, nil }

// The map of go-redis 9.24 is like that if a shard of Redis 8.8 has failed.
func TestForEachShard_FailsIfMapOmitsShard(t *testing.T) {
	t.Parallel()
	_, cluster := redistest.StartCluster(t, 2)
	owner, err := cluster.MasterForKey(t.Context(), "a")
	if err == nil {
		err = forEachShard(t.Context(), oneOwner{cluster, owner}, func(*redis.Client) error { return nil })
	}
	if !errors.Is(err, errOmittedShard) {
		t.Errorf("got %v, want %v", err, errOmittedShard)
	}
}

// keyRecorder asks a server for the slot of each key that is looked up.
type keyRecorder struct {
	*redis.ClusterClient
	slots redis.Pipeliner
}

func (r *keyRecorder) MasterForKey(ctx context.Context, key string) (*redis.Client, error) {
	r.slots.ClusterKeySlot(ctx, key)
	return r.ClusterClient.MasterForKey(ctx, key)
}

// ForEachMaster adds a master without slots, which takes every lookup to rule out.
func (r *keyRecorder) ForEachMaster(ctx context.Context, f func(context.Context, *redis.Client) error) error {
	return errors.Join(r.ClusterClient.ForEachMaster(ctx, f), f(ctx, new(redis.Client)))
}

// lookupCounter counts the keys that are looked up.
type lookupCounter struct {
	*redis.ClusterClient
	lookups int
}

func (c *lookupCounter) MasterForKey(ctx context.Context, key string) (*redis.Client, error) {
	c.lookups++
	return c.ClusterClient.MasterForKey(ctx, key)
}

func TestForEachShard_NeedsFewLookups(t *testing.T) {
	t.Parallel()
	for _, shards := range []int{1, 3, 10, 100} {
		var slots []redis.ClusterSlot
		for i := range shards {
			master := redis.ClusterNode{Addr: fmt.Sprint("127.0.0.1:", 1+i)}
			slots = append(slots, redis.ClusterSlot{
				Start: i * hashSlots / shards, End: (i+1)*hashSlots/shards - 1, Nodes: []redis.ClusterNode{master},
			})
		}
		cluster := &lookupCounter{ClusterClient: redis.NewClusterClient(&redis.ClusterOptions{
			ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) { return slots, nil },
			Dialer:       func(context.Context, string, string) (net.Conn, error) { return nil, errDeadShard },
		})}
		t.Cleanup(func() { _ = cluster.Close() })
		var visits atomic.Int32
		err := forEachShard(t.Context(), cluster, func(*redis.Client) error {
			visits.Add(1)
			return nil
		})
		if err != nil || int(visits.Load()) != shards || cluster.lookups > 10*shards {
			t.Errorf("%d shards: %d visits after %d lookups, error %v", shards, visits.Load(), cluster.lookups, err)
		}
	}
}
