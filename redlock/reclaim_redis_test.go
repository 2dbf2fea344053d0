package redlock_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// awaitReclaim waits for the log line of a client that has reclaimed its locks.
func awaitReclaim(t *testing.T, log *locktest.Log, kept, lost int) {
	t.Helper()
	redistest.Eventually(t, "the holder has reclaimed", func() bool { return strings.Contains(log.String(), "reclaimed") })
	if want := fmt.Sprintf("kept=%d lost=%d\n", kept, lost); !strings.Contains(log.String(), want) {
		t.Errorf("the log lacks %q:\n%s", want, log.String())
	}
}

// There are more leases than a connection may have calls queued or in flight.
func TestReclaim_RealServer(t *testing.T) {
	t.Parallel()
	const mutexes = 4200
	servers, log := redistest.Start(t, 1), new(locktest.Log)
	holder := locktest.Open(t, servers, log.Option(), redlock.WithTTL(time.Hour))
	locks := func(c *redlock.Client) []redlock.Locker {
		return []redlock.Locker{c.Group([]string{"a", "b"}), c.Semaphore("a", 1), c.RWMutex("a").Writer()}
	}
	for _, lock := range append(locks(holder), holder.RWMutex("b").Reader()) {
		locktest.Acquire(t, lock)
	}
	for i := range mutexes {
		locktest.Acquire(t, holder.Mutex(fmt.Sprint(i)))
	}
	servers[0].Kill()
	servers[0].Restart()
	awaitReclaim(t, log, mutexes+4, 0)
	rival := locktest.Open(t, servers)
	for _, lock := range append(locks(rival), rival.RWMutex("b").Writer(), rival.Mutex(fmt.Sprint(mutexes-1))) {
		locktest.WantTry(t, lock, redlock.ErrHeld)
	}
}

// The server's clock stands still, so it is young however long the test takes to start.
func TestGracePeriod_RealServer(t *testing.T) {
	t.Parallel()
	s, _ := redistest.StartStill(t, time.Now())
	began := time.Now()
	locktest.WantTry(t, locktest.Open(t, []*redistest.Server{s}).Mutex("a"), nil)
	if took := time.Since(began); took < node.GracePeriod {
		t.Errorf("the first lock took %v", took)
	}
}

// The server is full at every login, but not when the holder acquires.
func TestReclaim_FullServer(t *testing.T) {
	t.Parallel()
	servers, log := redistest.Start(t, 1, "--maxmemory", "1"), new(locktest.Log)
	s, holder := servers[0], locktest.Open(t, servers, log.Option(), redlock.WithTTL(time.Hour))
	_, _ = holder.Health(t.Context())
	if len(s.Keys("*:grace")) != 1 {
		t.Error("the grace period is not stored")
	}
	s.DB.ConfigSet(t.Context(), "maxmemory", "0")
	locktest.Acquire(t, holder.Mutex("a"))
	locktest.Acquire(t, holder.Semaphore("b", 1))
	s.Kill()
	s.Restart()
	awaitReclaim(t, log, 2, 0)
}

// The holder cannot restore its locks, and a rival may be the first to write.
func TestReclaim_ServerRefusesWrites(t *testing.T) {
	t.Parallel()
	s, holder, log := startWithoutReplica(t)
	var leases []*redlock.Lease
	for _, lock := range oneOfEach(holder, "a") {
		leases = append(leases, locktest.Acquire(t, lock))
	}
	s.Kill()
	s.Restart()
	awaitReclaim(t, log, 0, len(leases))
	for _, l := range leases {
		locktest.WantEnded(t, l, redlock.ErrLeaseLost)
	}
}

// The file has some holds, and others that have expired in it because it lacks their last extension.
func TestReclaim_ServerRefusesWritesAndHasFile(t *testing.T) {
	t.Parallel()
	s, holder, _ := startWithoutReplica(t, "--dir", t.TempDir())
	expired := []*redlock.Lease{locktest.Acquire(t, holder.Semaphore("a", 2)), locktest.Acquire(t, holder.RWMutex("a").Reader())}
	for _, key := range append(s.Keys("*:semaphore:until"), s.Keys("*:readers")...) {
		s.DB.ZAdd(t.Context(), key, redis.Z{Score: 1, Member: s.DB.ZRange(t.Context(), key, 0, 0).Val()[0]})
	}
	var kept []*redlock.Lease
	for _, lock := range oneOfEach(holder, "b") {
		kept = append(kept, locktest.Acquire(t, lock))
	}
	s.DB.Save(t.Context())
	s.Reboot()
	for _, l := range expired {
		redistest.Eventually(t, "the lease has ended", func() bool { return l.Validity() == 0 })
	}
	s.DB.ConfigSet(t.Context(), "min-replicas-to-write", "0")
	for _, l := range kept {
		locktest.WantErr(t, l.Verify(t.Context()), nil)
	}
}

// startWithoutReplica returns a server that will refuse writes once it has restarted, and a client with its log.
func startWithoutReplica(t *testing.T, args ...string) (*redistest.Server, *redlock.Client, *locktest.Log) {
	t.Helper()
	servers, log := redistest.Start(t, 1, append(args, "--min-replicas-to-write", "1")...), new(locktest.Log)
	c := locktest.Open(t, servers, log.Option(), redlock.WithTTL(time.Hour))
	_, _ = c.Health(t.Context())
	servers[0].DB.ConfigSet(t.Context(), "min-replicas-to-write", "0")
	return servers[0], c, log
}

// oneOfEach returns a lock of each primitive. None conflicts with another.
func oneOfEach(c *redlock.Client, prefix string) []redlock.Locker {
	return []redlock.Locker{
		c.Mutex(prefix + "1"), c.Group([]string{prefix + "2", prefix + "3"}), c.Semaphore(prefix+"4", 2),
		c.RWMutex(prefix + "5").Reader(), c.RWMutex(prefix + "6").Writer(),
	}
}

// The server's clock stands still, so it stays young. A start script may flush it, but a test has set a key before.
func TestGracePeriod_IsNotRepeatedAfterFlush(t *testing.T) {
	t.Parallel()
	for _, flush := range []string{"FLUSHALL", "FLUSHDB"} {
		t.Run(flush, func(t *testing.T) {
			t.Parallel()
			s, _ := redistest.StartStill(t, time.Now())
			for _, want := range []time.Duration{node.GracePeriod, 0, 0} {
				locktest.WantErr(t, s.DB.Do(t.Context(), flush).Err(), nil)
				wantStoredGracePeriod(t, s, want)
			}
		})
	}
}

// An application on the same server has tried to flush it, and has set a key.
func TestGracePeriod_IgnoresRefusedFlush(t *testing.T) {
	t.Parallel()
	s, _ := redistest.StartStill(t, time.Now())
	locktest.WantErr(t, s.DB.Do(t.Context(), "ACL", "SETUSER", "default", "-flushdb").Err(), nil)
	if s.DB.FlushDB(t.Context()).Err() == nil {
		t.Fatal("the flush was not refused")
	}
	s.DB.Set(t.Context(), "page", "text", 0)
	wantStoredGracePeriod(t, s, node.GracePeriod)
}

// wantStoredGracePeriod checks the length of the grace period that a new client's login stores.
func wantStoredGracePeriod(t *testing.T, s *redistest.Server, want time.Duration) {
	t.Helper()
	c := locktest.Open(t, []*redistest.Server{s})
	defer c.Close()
	_, _ = c.Health(t.Context())
	if got := s.DB.Get(t.Context(), "{lock}:redlock:grace").Val(); !strings.HasSuffix(got, fmt.Sprint(" ", want.Milliseconds())) {
		t.Errorf("the grace period is %q, want a length of %v", got, want)
	}
}

// Garnet prints the uptime first.
func TestGracePeriod_ReadsInfoInAnyOrder(t *testing.T) {
	t.Parallel()
	op := &node.Op{Kind: node.Identify, Guard: node.NewRestartGuard("lock", 0, 0), Known: new(node.Process)}
	text := strings.Replace(script.Of(op).Text, "redis.pcall('INFO', 'server')", "'uptime_in_seconds:3 run_id:abc'", 1)
	reply, err := redistest.Start(t, 1)[0].DB.Eval(t.Context(), text, []string{op.Guard.GraceKey()}, 0, "").Result()
	locktest.WantErr(t, err, nil)
	if p := script.Decode(op, reply).Server.Process; p.RunID != "abc" || p.GraceLeft != node.GracePeriod {
		t.Errorf("got %+v", p)
	}
}

// A replica stores no grace period, so each login reports a new one. Every error makes the client log in again.
func TestGracePeriod_IsNotRepeatedOnReplica(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 2, "--repl-diskless-sync-delay", "0")
	locktest.WantTry(t, locktest.Open(t, servers[:1]).Mutex("a"), nil)
	host, port, _ := net.SplitHostPort(servers[0].Addr)
	servers[1].DB.ReplicaOf(t.Context(), host, port)
	redistest.Eventually(t, "the replica has the data", func() bool { return len(servers[1].Keys("*:grace")) > 0 })
	c := locktest.Open(t, servers[1:])
	for range 3 {
		_, err := c.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		if !strings.Contains(err.Error(), "READONLY") {
			t.Errorf("the error does not name the cause: %v", err)
		}
		if _, _ = c.Health(t.Context()); redlock.GraceLeft(c) > 0 {
			t.Fatal("another grace period has begun")
		}
	}
}
