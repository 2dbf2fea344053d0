package redlock_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestScriptFlush_FailsNoCall(t *testing.T) {
	t.Parallel()
	ttl := redlock.WithTTL(time.Minute) // a leaked lock outlasts the test
	lockers := map[string]func(c *redlock.Client) redlock.Locker{
		"mutex":     func(c *redlock.Client) redlock.Locker { return c.Mutex("a", ttl) },
		"fair":      func(c *redlock.Client) redlock.Locker { return c.Mutex("a", ttl, redlock.WithFair(true)) },
		"group":     func(c *redlock.Client) redlock.Locker { return c.Group([]string{"a", "b"}, ttl) },
		"semaphore": func(c *redlock.Client) redlock.Locker { return c.Semaphore("a", 2, ttl) },
		"writer":    func(c *redlock.Client) redlock.Locker { return c.RWMutex("a", ttl).Writer() },
	}
	for _, masters := range []int{1, 3} {
		servers := redistest.Start(t, masters)
		for name, newLocker := range lockers {
			for _, step := range []string{"acquire", "extend", "verify", "release", "health"} {
				t.Run(fmt.Sprint(masters, " ", name, " ", step), func(t *testing.T) {
					c := locktest.Open(t, servers)
					useAfterFlush(t, c, newLocker(c), servers, "") // so that the client relies on the cache
					useAfterFlush(t, c, newLocker(c), servers, step)
					locktest.AwaitNoLeaks(t, servers)
				})
			}
		}
	}
}

// useAfterFlush takes a lease through its life, and flushes the scripts of all servers before the given step.
func useAfterFlush(t *testing.T, c *redlock.Client, lock redlock.Locker, servers []*redistest.Server, step string) {
	t.Helper()
	ctx := t.Context()
	run := func(name string, f func() error) {
		t.Helper()
		for _, s := range servers {
			if name == step {
				s.DB.ScriptFlush(ctx)
			}
		}
		if err := f(); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
	}
	health := func() error { _, err := c.Health(ctx); return err }
	var l *redlock.Lease
	run("acquire", func() (err error) { l, err = lock.TryAcquire(ctx); return err })
	run("extend", func() error { return l.Extend(ctx, time.Minute) })
	if step == "verify" {
		// A flush that overtakes the acquire on a lagging master leaves the lease on a bare majority, where Verify may
		// report an outage. Health returns only after every master has replied to the earlier calls.
		run("await all masters", health)
	}
	run("verify", func() error { return l.Verify(ctx) })
	run("release", func() error { return l.Release(ctx) })
	run("health", health)
}

func TestScriptFlush_DetachReportsLostLock(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 1)
	l := locktest.Acquire(t, locktest.Open(t, servers).Mutex("a", redlock.WithTTL(time.Minute)))
	locktest.WantErr(t, l.Extend(t.Context(), time.Minute), nil) // so that the client relies on the cache
	servers[0].DB.FlushAll(t.Context())
	servers[0].DB.ScriptFlush(t.Context())
	_, err := l.Detach(t.Context())
	locktest.WantErr(t, err, redlock.ErrLeaseLost)
}
