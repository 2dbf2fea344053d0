package redlock_test

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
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

// The holder cannot restore its lock, and a rival may be the first to write.
func TestReclaim_ServerRefusesWrites(t *testing.T) {
	t.Parallel()
	servers, log := redistest.Start(t, 1, "--min-replicas-to-write", "1"), new(locktest.Log)
	s, holder := servers[0], locktest.Open(t, servers, log.Option(), redlock.WithTTL(time.Hour))
	_, _ = holder.Health(t.Context())
	s.DB.ConfigSet(t.Context(), "min-replicas-to-write", "0")
	l := locktest.Acquire(t, holder.Mutex("a"))
	s.Kill()
	s.Restart()
	awaitReclaim(t, log, 0, 1)
	locktest.WantEnded(t, l, redlock.ErrLeaseLost)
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
