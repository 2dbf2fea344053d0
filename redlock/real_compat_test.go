package redlock_test

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func awaitLogLine(t *testing.T, log *lines, text string) {
	t.Helper()
	redistest.Eventually(t, "the log says: "+text, func() bool { return strings.Contains(log.String(), text) })
}

func wantAcquireError(t *testing.T, l redlock.Locker, text string) {
	t.Helper()
	if _, err := l.TryAcquire(t.Context()); err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

func TestOpen_SentinelURLFollowsFailover(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 2)
	watcher := redistest.StartSentinelServer(t, servers[0])
	c := openURLs(t, []string{"redis+sentinel://" + watcher.Addr + "?master_name=m0"})
	works(t, c, servers[0].DB)

	host, port, _ := net.SplitHostPort(servers[1].Addr)
	wantErr(t, watcher.DB.Do(t.Context(), "SENTINEL", "REMOVE", "m0").Err(), nil)
	wantErr(t, watcher.DB.Do(t.Context(), "SENTINEL", "MONITOR", "m0", host, port, 1).Err(), nil)
	servers[0].Kill()
	works(t, c, servers[1].DB)

	wantErr(t, c.Close(), nil)
	redistest.Eventually(t, "only the test is connected to the Sentinel", func() bool {
		return strings.Count(watcher.DB.ClientList(t.Context()).Val(), "\n") == 1
	})
}

func TestOpen_ClusterURLReachesAllShards(t *testing.T) {
	t.Parallel()
	shards, _ := redistest.StartCluster(t, 2)
	c := openURLs(t, []string{"redis+cluster://" + shards[0].Addr})
	for _, name := range []string{"{a}", "{b}"} {
		mustAcquire(t, c.Mutex(name, redlock.WithTTL(time.Minute)))
	}
	for _, s := range shards {
		if keys := s.Keys("lock:*"); len(keys) != 1 {
			t.Errorf("%s has the locks %q, want one", s.Addr, keys)
		}
		_, err := openURLs(t, []string{s.Addr}).Health(t.Context())
		if err == nil || !strings.Contains(err.Error(), "redis+cluster://") {
			t.Errorf("Health of one shard: %v", err)
		}
	}
}

func TestOpen_WarnsOfLikelyMistakes(t *testing.T) {
	t.Setenv("REDLOCK_NODES", "redis://:"+redistest.FreePort(t)+",")
	var log lines
	c, err := redlock.OpenEnv(redlock.WithKeyPrefix("x:"), log.logger())
	wantErr(t, err, nil)
	wantErr(t, c.Close(), nil)
	for _, want := range []string{"has no host", "empty entry", "x::NAME"} {
		awaitLogLine(t, &log, want)
	}
}

func TestRestartGuard_EndpointThatChecksSlots(t *testing.T) {
	t.Parallel()
	endpoint, _ := redistest.StartCluster(t, 1)
	servers := append(redistest.Start(t, 2), endpoint...)

	t.Run("stays on with a hash tag in the prefix", func(t *testing.T) {
		c := openReal(t, servers, redlock.WithKeyPrefix("{app}"))
		mustRelease(t, mustAcquire(t, c.Mutex("a")))
		endpoint[0].DB.Del(t.Context(), node.RecordKey("{app}"))
		if masters, _ := c.Health(t.Context()); masters[2].Slotted || masters[2].Silent == 0 {
			t.Errorf("got %+v, want a quarantine", masters[2])
		}
	})
	t.Run("first attempt succeeds", func(t *testing.T) {
		_, err := openReal(t, servers).Mutex("first").TryAcquire(t.Context())
		wantErr(t, err, nil)
	})
	t.Run("turns off", func(t *testing.T) {
		servers[0].Kill() // every quorum needs the endpoint
		var log lines
		c := openReal(t, servers, log.logger(), redlock.WithWait(30*time.Second))
		for _, l := range []redlock.Locker{
			c.Mutex("a"), c.Mutex("long", redlock.WithTTL(time.Hour)), c.Semaphore("b", 2), c.RWMutex("c").Writer(),
			c.Group([]string{"{d}1", "{d}2"}),
		} {
			lease := mustAcquire(t, l)
			wantErr(t, lease.Extend(t.Context(), time.Minute), nil)
			mustRelease(t, lease)
		}
		awaitLogLine(t, &log, "restart guard is off, because a master is or may be a cluster")
		servers[1].DB.FlushAll(t.Context())
		if masters, err := c.Health(t.Context()); err != nil || masters[1].Slotted || !masters[2].Slotted {
			t.Errorf("Health: %+v, %v", masters, err)
		}
	})
	t.Run("group needs a hash tag", func(t *testing.T) {
		wantAcquireError(t, openReal(t, endpoint).Group([]string{"x", "y"}), "common hash tag")
	})
}

// anonymousConn hides the server's run_id from scripts.
type anonymousConn struct{ net.Conn }

func (c anonymousConn) Write(p []byte) (int, error) {
	return c.Conn.Write([]byte(strings.ReplaceAll(string(p), "'run_id:", "'absent:")))
}

type deadlineFreeConn struct{ net.Conn }

func (deadlineFreeConn) SetReadDeadline(time.Time) error { return errors.ErrUnsupported }

// newWrapped returns a client whose connections are wrapped by wrap.
func newWrapped(t *testing.T, servers []*redistest.Server, wrap func(net.Conn) net.Conn, opt redlock.ClientOption) *redlock.Client {
	t.Helper()
	clients := make([]*redis.Client, len(servers))
	for i, s := range servers {
		clients[i] = redis.NewClient(&redis.Options{Addr: s.Addr, Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return wrap(conn), err
		}})
		t.Cleanup(func() { _ = clients[i].Close() })
	}
	c, err := redlock.New(clients, unhurried, opt)
	wantErr(t, err, nil)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

func TestRestartGuard_LogsWhyServerIsUnidentified(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	var log lines
	c := newWrapped(t, servers, func(c net.Conn) net.Conn { return anonymousConn{c} }, log.logger())
	mustRelease(t, mustAcquire(t, c.Mutex("a")))
	awaitLogLine(t, &log, "does not report a run_id")

	for _, s := range servers {
		s.ACL(t, "default -info")
	}
	mustRelease(t, mustAcquire(t, openReal(t, servers, log.logger()).Mutex("b")))
	awaitLogLine(t, &log, "no right to use INFO")
}

func TestAcquire_ErrorNamesCause(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 1)
	servers[0].ACL(t, "app on >p ~jobs:* +@all")
	for want, c := range map[string]*redlock.Client{
		"~jobs:* ~{*}:redlock:*": openURLs(t, []string{"redis://app:p@" + servers[0].Addr}, redlock.WithKeyPrefix("jobs")),
		"a proxy may":            openURLs(t, []string{hangUp(t, "")}),
		"no deadlines":           newWrapped(t, servers, func(c net.Conn) net.Conn { return deadlineFreeConn{c} }, nil),
	} {
		wantAcquireError(t, c.Mutex("a"), want)
	}
}
