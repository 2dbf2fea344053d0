package redlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// Subscriptions are killed repeatedly on all servers. Mutual exclusion and progress hold, and no keys leak.
func TestWaiters_Resubscribe(t *testing.T) {
	t.Parallel()
	redistest.Require(t)
	for _, kind := range locktest.Cases("fair group", "mutex", "one permit", "writer") {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 3)
			ctx, cancel := context.WithCancel(t.Context())
			killed, rnd := make(chan struct{}), drift.Rand(randtest.New(t).Int64N)
			go func() {
				defer close(killed)
				for ctx.Err() == nil {
					time.Sleep(rnd.Below(100 * ms))
					for _, s := range servers {
						s.DB.ClientKillByFilter(ctx, "TYPE", "pubsub")
					}
				}
			}()
			takeTurns(t, 5, openLockers(t, kind, 4, servers)...)
			cancel()
			<-killed
			locktest.AwaitNoLeaks(t, servers)
		})
	}
}

// Without channel permissions, waiters fall back to polling.
func TestWaiters_PollWithoutPubSub(t *testing.T) {
	t.Parallel()
	redistest.Require(t)
	for _, kind := range locktest.Size(locktest.SelectedKinds(), []string{"fair group", "one permit", "writer"}) {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 3)
			for _, s := range servers {
				s.ACL(t, "default resetchannels")
			}
			takeTurns(t, 2, openLockers(t, kind, 4, servers)...)
			locktest.AwaitNoLeaks(t, servers)
		})
	}
}

func TestWaiters_WarnOnceWithoutPubSub(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	urls := redistest.URLs(servers)
	for i, s := range servers {
		s.ACL(t, "nopubsub on >p ~* resetchannels +@all")
		urls[i] = "redis://nopubsub:p@" + s.Addr
	}
	var log locktest.Log
	lossy := locktest.OpenURLs(t, urls, redlock.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
	warned := func() int { return strings.Count(log.String(), "sends no messages") }
	takeTurns(t, 3, mutexes(append(locktest.OpenMany(t, 3, servers), lossy)...)...)
	redistest.Eventually(t, "the warning is logged", func() bool { return warned() > 0 })
	_ = lossy.Close()
	if n := warned(); n != 1 {
		t.Errorf("warned %d times", n)
	}
}

// All waiters of a client share one subscription. See also TestWaiters_ReleaseWakesOnlyOne.
func TestWaiters_ShareSubscription(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	clients := locktest.OpenMany(t, 20, servers, redlock.WithTTL(time.Minute))
	lease := locktest.Acquire(t, clients[0].Mutex("x"))
	var wg sync.WaitGroup
	for i := range 100 {
		wg.Go(func() { locktest.Release(t, locktest.Acquire(t, clients[i%20].Mutex("x"))) })
	}
	redistest.Eventually(t, "one of each client waits", func() bool { return queueLength(servers[0]) == 20 })
	listeners := func() int { return len(servers[0].DB.PubSubChannels(t.Context(), "*").Val()) }
	redistest.Eventually(t, "all clients are subscribed", func() bool { return listeners() == 20 })
	locktest.Release(t, lease)
	wg.Wait()
	locktest.AwaitNoLeaks(t, servers)
	redistest.Eventually(t, "all clients have unsubscribed", func() bool { return listeners() == 0 })
}

// openLockers returns n handles on one lock, each from its own client.
func openLockers(t *testing.T, kind string, n int, servers []*redistest.Server) (lockers []redlock.Locker) {
	t.Helper()
	for range n {
		lockers = append(lockers, locktest.ExclusiveKinds[kind](locktest.Open(t, servers), redlock.WithTTL(time.Minute)))
	}
	return lockers
}

// takeTurns has the lockers contend for one lock until each has held it least times. Starvation fails the test.
func takeTurns(t *testing.T, least int64, lockers ...redlock.Locker) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	turns := make([]atomic.Int64, len(lockers))
	var inside sync.Mutex
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	for i, l := range lockers {
		wg.Go(func() {
			for ctx.Err() == nil {
				lease, err := l.Acquire(ctx)
				if err != nil {
					if ctx.Err() == nil {
						t.Error(err)
					}
					return
				}
				if inside.TryLock() {
					turns[i].Add(1)
					inside.Unlock()
				} else {
					t.Error("mutual exclusion violated")
				}
				locktest.Release(t, lease)
			}
		})
	}
	redistest.Eventually(t, fmt.Sprintf("each of %d had %d turns", len(lockers), least), func() bool {
		for i := range turns {
			if turns[i].Load() < least {
				return false
			}
		}
		return true
	})
}

// mutexes returns each client's handle of one mutex.
func mutexes(clients ...*redlock.Client) (lockers []redlock.Locker) {
	for _, c := range clients {
		lockers = append(lockers, c.Mutex("x", redlock.WithTTL(time.Minute)))
	}
	return lockers
}

// queueLength returns the number of tickets for mutex "x", including those of crashed waiters.
func queueLength(s *redistest.Server) int {
	return int(s.DB.ZCard(context.Background(), "{lock:x}:redlock:mutex:line").Val())
}
