package redlock_test

import (
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// fill lets every worker have a permit once. They keep theirs until all are in use, and fail if one more is.
func fill(t *testing.T, permits int64, workers int, permit func(worker int) redlock.Locker) {
	t.Helper()
	var in atomic.Int64
	var wg sync.WaitGroup
	full := make(chan struct{})
	for i := range workers {
		wg.Go(func() {
			lease := mustAcquire(t, permit(i))
			switch n := in.Add(1); {
			case n > permits:
				t.Errorf("%d of %d permits are used", n, permits)
			case n == permits:
				select {
				case <-full: // not the first time
				default:
					close(full)
				}
			}
			<-full
			in.Add(-1)
			mustRelease(t, lease)
		})
	}
	wg.Wait()
}

func TestAllPermitsAreUsedAndNeverOneMore(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	clients := openMany(t, 4, servers, redlock.WithTTL(time.Minute))
	permit := func(worker int) redlock.Locker { return clients[worker%4].Semaphore("x", 5) }
	fill(t, 5, 40, permit)
	servers[1].Kill()
	fill(t, 5, 40, permit)
}

// A count on every node by itself would let in a third: AB, BC, AC.
func TestThreePairsOfNodesHaveTwoPermitsAndNoThird(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	warmUp(t, openReal(t, servers), servers) // new masters are met by a client that reaches all
	dead := "redis://127.0.0.1:" + redistest.FreePort(t)
	var handles []*redlock.Semaphore
	for i := range servers {
		urls := redistest.URLs(servers)
		urls[i] = dead
		handles = append(handles, openURLs(t, urls).Semaphore("x", 2, redlock.WithTTL(time.Minute)))
	}
	for range 3 {
		first, second := mustAcquire(t, handles[0]), mustAcquire(t, handles[1])
		redistest.Eventually(t, "the third is refused", func() bool {
			_, err := handles[2].TryAcquire(t.Context())
			if err == nil {
				t.Fatal("a third permit of two was given")
			}
			return errors.Is(err, redlock.ErrNotAcquired) // and not because a node was slow
		})
		mustRelease(t, first)
		mustRelease(t, second)
	}
}

func TestAsManyNewcomersAsPermitsAreAllIn(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	clients := openMany(t, 8, servers, redlock.WithTTL(time.Minute))
	leases := make([]*redlock.Lease, 64)
	var wg sync.WaitGroup
	for i := range leases {
		wg.Go(func() { leases[i] = mustAcquire(t, clients[i%8].Semaphore("x", 64)) })
	}
	wg.Wait()
	for _, lease := range leases {
		mustRelease(t, lease)
	}
	wantNothingLeft(t, servers)
}
