package tracing_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/redlock"
)

// startWaiters starts n callers of l. stop cancels those that still wait.
func startWaiters(t *testing.T, l redlock.Locker, n int) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for range n {
		all.Go(func() { _ = redlock.Do(ctx, l, func(context.Context) error { return nil }) })
	}
	time.Sleep(time.Second)
	return func() {
		cancel()
		all.Wait()
	}
}

func TestAttach_CountsWaiters(t *testing.T) {
	locks := map[string]func(c *redlock.Client) redlock.Locker{
		"mutex":     func(c *redlock.Client) redlock.Locker { return c.Mutex("a") },
		"group":     func(c *redlock.Client) redlock.Locker { return c.Group([]string{"a", "b"}) },
		"semaphore": func(c *redlock.Client) redlock.Locker { return c.Semaphore("a", 2) },
		"reader":    func(c *redlock.Client) redlock.Locker { return c.RWMutex("a").Reader() },
		"writer":    func(c *redlock.Client) redlock.Locker { return c.RWMutex("a").Writer() },
	}
	for primitive, lock := range locks {
		t.Run(primitive, func(t *testing.T) {
			runTraced(t, func(t *testing.T, s *fixture) {
				want := func(n int64) {
					t.Helper()
					s.wantMetric("redlock.acquire.waiting", map[string]int64{"redlock.primitive=" + primitive: n})
				}
				s.Hold("a")
				giveUp := startWaiters(t, lock(s.Client()), 2)
				defer startWaiters(t, lock(s.Client()), 3)()
				want(5)
				giveUp()
				want(3)
				s.Free("a")
				time.Sleep(time.Second)
				want(0)
				s.wantMetric("redlock.lease.active", map[string]int64{"redlock.primitive=" + primitive: 0})

				s.Node(0).Stop()
				s.Node(1).Stop()
				defer startWaiters(t, lock(s.Client()), 2)()
				want(2)
				_ = s.Client().Close() // it may report the outage
				want(0)
			})
		})
	}
}

func TestAttach_CountsOnlyWaitsThatBeginWhileAttached(t *testing.T) {
	runTraced(t, func(t *testing.T, s *fixture) {
		want := func(n int64) {
			t.Helper()
			s.wantMetric("redlock.acquire.waiting", map[string]int64{"redlock.primitive=mutex": n})
		}
		s.Hold("a")
		stopEarlier := startWaiters(t, s.Client().Mutex("a"), 2)
		s.detach()
		want(0)
		defer s.attach()()
		stopLater := startWaiters(t, s.Client().Mutex("a"), 3)
		stopEarlier()
		want(3)
		stopLater()
		want(0)
	})
}
