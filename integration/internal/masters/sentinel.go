package masters

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// watch is what a master with a Sentinel has.
type watch struct {
	name     string
	replica  *redistest.Server
	process  *redistest.Server // of the Sentinel
	sentinel *redis.SentinelClient
}

// StartWatched starts n masters, each with a replica, and one Sentinel for all. Clients ask the Sentinel where a master
// is. All of them end with the test.
func StartWatched(tb testing.TB, n int) []*Master {
	tb.Helper()
	leaders := redistest.Start(tb, n, allow("--repl-diskless-sync-delay", "0")...)
	masters := make([]*Master, n)
	for i, leader := range leaders {
		host, port, _ := net.SplitHostPort(leader.Addr)
		replica := redistest.Start(tb, 1, allow("--replicaof", host, port)...)[0]
		masters[i] = &Master{Host: process{leader}, DB: leader.DB, tb: tb, watch: &watch{name: fmt.Sprintf("m%d", i), replica: replica}}
	}
	server := redistest.StartSentinelServer(tb, leaders...)
	sentinel := redis.NewSentinelClient(&redis.Options{Addr: server.Addr})
	tb.Cleanup(func() { _ = sentinel.Close() })
	for _, m := range masters {
		m.watch.process, m.watch.sentinel = server, sentinel
	}
	return masters
}

// StartReplicated starts one master as docs/operations.md recommends: with two replicas and min-replicas-to-write. It
// returns a URL for each of its Sentinels. The first is the one that Failover and Crash use.
func StartReplicated(tb testing.TB, sentinels int) (m *Master, urls []string) {
	tb.Helper()
	ctx := context.Background()
	start := func(args ...string) *redistest.Server {
		args = append(args, "--repl-diskless-sync-delay", "0", "--min-replicas-to-write", "1")
		return redistest.Start(tb, 1, allow(args...)...)[0]
	}
	leader := start()
	host, port, _ := net.SplitHostPort(leader.Addr)
	w := &watch{name: "m0", replica: start("--replicaof", host, port)}
	start("--replicaof", host, port, "--replica-priority", "0") // never promoted
	// A Sentinel looks for replicas when it starts, and then only every ten seconds.
	redistest.Eventually(tb, "the replicas are online", func() bool {
		return strings.Count(leader.DB.Info(ctx, "replication").Val(), "state=online") == 2
	})
	servers := make([]*redistest.Server, sentinels)
	for i := range servers {
		servers[i] = redistest.StartSentinelServer(tb, leader)
		urls = append(urls, "redis+sentinel://"+servers[i].Addr+"?master_name="+w.name)
	}
	for _, s := range servers {
		redistest.Eventually(tb, "the Sentinels know each other", func() bool {
			others, err := s.DB.Do(ctx, "SENTINEL", "SENTINELS", w.name).Slice()
			return err == nil && len(others) == sentinels-1
		})
	}
	w.process, w.sentinel = servers[0], redis.NewSentinelClient(&redis.Options{Addr: servers[0].Addr})
	tb.Cleanup(func() { _ = w.sentinel.Close() })
	return &Master{Host: process{leader}, DB: leader.DB, tb: tb, watch: w}, urls
}

func (w *watch) client() *redis.Client {
	return redis.NewFailoverClient(&redis.FailoverOptions{MasterName: w.name, SentinelAddrs: []string{w.process.Addr}, Username: user, Password: user})
}

// Failover waits until the replica has all data, and makes it the master. The old master goes on answering for a while.
func (m *Master) Failover() {
	m.tb.Helper()
	ctx := context.Background()
	m.Replicate()
	redistest.Eventually(m.tb, "the Sentinel knows the replica", func() bool { return m.watch.sentinel.Failover(ctx, m.watch.name).Err() == nil })
	m.awaitPromotion()
}

// Crash kills the master, and waits until the Sentinel has noticed that and promoted the replica.
func (m *Master) Crash() {
	m.tb.Helper()
	m.Kill()
	must(m.tb, m.watch.sentinel.Set(context.Background(), m.watch.name, "down-after-milliseconds", "1000").Err())
	m.awaitPromotion()
	// On a busy machine, the new master might otherwise be taken for dead too.
	must(m.tb, m.watch.sentinel.Set(context.Background(), m.watch.name, "down-after-milliseconds", "30000").Err())
}

// Replicate waits until all replicas have all data, and at least one exists.
func (m *Master) Replicate() {
	m.tb.Helper()
	ctx := context.Background()
	redistest.Eventually(m.tb, "the replica has everything", func() bool {
		want := max(1, strings.Count(m.DB.Info(ctx, "replication").Val(), "state=online"))
		var replicas *redis.Cmd
		_, _ = m.DB.Pipelined(ctx, func(p redis.Pipeliner) error { // WAIT counts only the writes of its own connection
			p.Set(ctx, "last", "", time.Minute)
			replicas = p.Do(ctx, "WAIT", want, 1000)
			return nil
		})
		n, _ := replicas.Int()
		return n == want
	})
}

func (m *Master) awaitPromotion() {
	m.tb.Helper()
	ctx := context.Background()
	redistest.Eventually(m.tb, "the replica is the master", func() bool {
		where, err := m.watch.sentinel.GetMasterAddrByName(ctx, m.watch.name).Result()
		return err == nil && net.JoinHostPort(where[0], where[1]) == m.watch.replica.Addr
	})
	m.DB = m.watch.replica.DB
}

// PauseSentinel hangs the Sentinel, and returns when the clients' connections are due for replacement.
func (m *Master) PauseSentinel() {
	m.watch.process.Freeze()
	time.Sleep(redisnode.FailoverLag)
}

// ResumeSentinel ends PauseSentinel.
func (m *Master) ResumeSentinel() { m.watch.process.Thaw() }
