package masters

import (
	"context"
	"fmt"
	"net"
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

func (w *watch) client() *redis.Client {
	return redis.NewFailoverClient(&redis.FailoverOptions{MasterName: w.name, SentinelAddrs: []string{w.process.Addr}, Username: user, Password: user})
}

// Failover waits until the replica has all data, and makes it the master. The old master goes on answering for a while.
func (m *Master) Failover() {
	m.tb.Helper()
	ctx := context.Background()
	redistest.Eventually(m.tb, "the replica has everything", func() bool {
		var replicas *redis.Cmd
		_, _ = m.DB.Pipelined(ctx, func(p redis.Pipeliner) error { // WAIT counts only the writes of its own connection
			p.Set(ctx, "last", "", time.Minute)
			replicas = p.Do(ctx, "WAIT", 1, 1000)
			return nil
		})
		n, _ := replicas.Int()
		return n == 1
	})
	redistest.Eventually(m.tb, "the Sentinel knows the replica", func() bool { return m.watch.sentinel.Failover(ctx, m.watch.name).Err() == nil })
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
