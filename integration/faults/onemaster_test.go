package faults_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/integration/internal/masters"
	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

const guardedTTL = 2 * time.Second // also WithMaxTTL, so that the quarantine has nothing to spare

func openGuarded(t *testing.T, urls ...string) *redlock.Client {
	t.Helper()
	c, err := redlock.Open(urls, redlock.WithRestartGuard(true), redlock.WithTTL(guardedTTL),
		redlock.WithMaxTTL(guardedTTL), redlock.WithNodeTimeout(guardedTTL/4),
		redlock.WithRetry(redlock.RetryPolicy{MaxDelay: 200 * time.Millisecond}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// wantHeld waits until the masters vote, and checks that they refuse the lock.
func wantHeld(t *testing.T, rival redlock.Locker) {
	t.Helper()
	redistest.Eventually(t, "the rival is refused", func() bool {
		_, err := rival.TryAcquire(t.Context())
		if err == nil {
			t.Fatal("the lock was granted twice")
		}
		return errors.Is(err, redlock.ErrNotAcquired)
	})
}

// A lease that has reached the replica goes on, however long it is. One that has not is protected by the quarantine,
// which covers only WithMaxTTL.
func TestOneMaster_Crash(t *testing.T) {
	t.Parallel()
	m, urls := masters.StartReplicated(t, 1)
	holder, long := openGuarded(t, urls...), redlock.WithTTL(time.Hour)
	replicated := acquire(t, holder.Mutex("replicated", long))
	missed := acquire(t, holder.Mutex("missed", long))
	m.Replicate()
	crashed := time.Now()
	m.Crash()
	redistest.Eventually(t, "a key is gone, as if it had not been replicated", func() bool {
		return m.DB.Del(t.Context(), "lock:missed").Err() == nil
	})

	rival := openGuarded(t, urls...)
	acquire(t, rival.Mutex("missed"))
	const downAfter = time.Second // see Crash
	if waited := time.Since(crashed); waited < downAfter+guardedTTL+redisnode.FailoverLag {
		t.Errorf("the new master granted a lock %v after the crash", waited)
	}
	if missed.Validity() == 0 {
		t.Error("the lost lease has ended, so the documented limit is out of date")
	}
	wantHeld(t, rival.Mutex("replicated"))
	redistest.Eventually(t, "the lease is extended", func() bool {
		return replicated.Extend(t.Context(), time.Hour) == nil
	})
}

// Each client asks another Sentinel. They compete for a lock throughout a planned failover, and let it expire.
func TestOneMaster_PlannedFailoverWithThreeSentinels(t *testing.T) {
	t.Parallel()
	m, urls := masters.StartReplicated(t, 3)
	var last atomic.Pointer[redlock.Lease]
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for _, url := range urls {
		mutex := openGuarded(t, url).Mutex("job", redlock.WithTTL(guardedTTL/2))
		clients.Go(func() {
			for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
				if l, err := mutex.TryAcquire(ctx); err == nil && last.Swap(l).Validity() > 0 && l.Validity() > 0 {
					t.Error("the lock was granted twice")
				}
			}
		})
	}
	redistest.Eventually(t, "the master grants the lock", func() bool { return last.Load() != nil })
	m.Failover()
	promoted := last.Load()
	redistest.Eventually(t, "the new master grants the lock", func() bool {
		l := last.Load()
		return l != promoted && strings.HasPrefix(m.DB.Get(ctx, "lock:job").Val(), l.Holder())
	})
}
