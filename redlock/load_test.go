package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// sharedLocks has a lock of each kind that admits 1,000 holders.
var sharedLocks = map[string]func(c *locktest.Client) redlock.Locker{
	"reader":    func(c *locktest.Client) redlock.Locker { return c.RWMutex("a").Reader() },
	"semaphore": func(c *locktest.Client) redlock.Locker { return c.Semaphore("a", 1000) },
}

// Each client is nearest to a different master, so the masters see the callers in different orders.
func TestSharedLocks_NoRefusalWhileThereIsRoom(t *testing.T) {
	for name, lock := range sharedLocks {
		for _, masters := range locktest.Cases(3, 5) {
			t.Run(fmt.Sprint(name, masters), func(t *testing.T) {
				locktest.Run(t, masters, func(t *testing.T, cl *locktest.Cluster) {
					const callers = 100
					clients := make([]*locktest.Client, masters)
					for i := range clients {
						clients[i] = cl.Client()
						clients[i].Inject(locktest.Latency(20 * ms))
						clients[i].Links[i].Inject(nil)
					}
					var tokens sync.Map
					var tries sync.WaitGroup
					for i := range callers {
						time.Sleep(ms)
						tries.Go(func() {
							lease, err := lock(clients[i%masters]).TryAcquire(t.Context())
							if _, duplicate := tokens.Swap(lease.Token(), nil); err != nil || duplicate {
								t.Errorf("token %d, duplicate: %v, error: %v", lease.Token(), duplicate, err)
							}
						})
					}
					tries.Wait()
					if raises := countRaises(clients); raises > callers*5/4 {
						t.Errorf("%d raises for %d leases", raises, callers)
					}
				})
			})
		}
	}
}

// A master that loses its counter continues from the clock, so tokens that run ahead of it could later fall (I3). One
// master is down, and each client is near one of the others.
func TestSharedLocks_TokensDoNotOutrunClock(t *testing.T) {
	for name, lock := range sharedLocks {
		for load, tt := range map[string]struct{ far, skew time.Duration }{
			"tokens collide":                      {far: 300 * time.Microsecond},
			"each caller sees the previous raise": {far: 20 * ms},
			"the clients' clocks are ahead":       {far: 20 * ms, skew: time.Minute},
		} {
			t.Run(name+", "+load, func(t *testing.T) {
				locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
					cl.Nodes[2].Stop()
					clients := make([]*locktest.Client, 2)
					for i := range clients {
						clients[i] = cl.ClientWithClock(locktest.SkewedClock(tt.skew))
						clients[i].Inject(locktest.Latency(tt.far))
						clients[i].Links[i].Inject(locktest.Latency(200 * time.Microsecond))
					}
					var callers sync.WaitGroup
					for i := range 50 {
						time.Sleep(tt.far / 25)
						callers.Go(func() { wantTokensNearClock(t, lock(clients[i%2])) })
					}
					callers.Wait()
				})
			})
		}
	}
}

func wantTokensNearClock(t *testing.T, lock redlock.Locker) {
	t.Helper()
	for range locktest.Size(16, 4) {
		lease, err := lock.Acquire(t.Context())
		if lead := time.Until(time.UnixMicro(int64(lease.Token()))); err != nil || lead > 30*ms {
			t.Errorf("the token is %v ahead of the clock, error: %v", lead, err)
			return
		}
	}
}

// In virtual time, rounds can be too short to spread the tokens by their duration.
func TestSharedLocks_TokensConvergeWithoutLatency(t *testing.T) {
	const callers = 300
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.Nodes[2].Stop()
		locktest.ScatterCounters(t, cl)
		clients := make([]*locktest.Client, 10)
		for i := range clients {
			clients[i] = cl.Client()
			clients[i].Inject(locktest.Latency(time.Nanosecond))
		}
		var readers sync.WaitGroup
		for i := range callers {
			readers.Go(func() { locktest.Acquire(t, clients[i%len(clients)].RWMutex("a").Reader()) })
		}
		readers.Wait()
		if raises := countRaises(clients); raises > 12*callers {
			t.Errorf("%d raises for %d leases", raises, callers)
		}
	})
}

func countRaises(clients []*locktest.Client) (n int) {
	for _, c := range clients {
		n += len(c.Sent(node.Raise))
	}
	return n
}

// The burst exceeds what the nodes can serve within the node timeout. Callers queue, and held leases stay alive.
func TestLoad_BurstFailsNoCaller(t *testing.T) {
	locktest.SkipIfShort(t)
	const callers = 2000
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithTTL(time.Second))
		held := locktest.Acquire(t, c.Mutex("held", redlock.WithAutoExtend(true)))
		c.Throttle(200 * time.Microsecond)
		var wg sync.WaitGroup
		errs := make([]error, callers)
		for i := range callers {
			wg.Go(func() {
				errs[i] = redlock.Do(t.Context(), c.Mutex(fmt.Sprint(i)), locktest.Noop)
			})
		}
		d := locktest.Elapsed(wg.Wait)
		if err := errors.Join(errs...); err != nil {
			t.Errorf("of %d callers some failed: %.500v", callers, err)
		}
		if d < 5*locktest.NodeTimeout {
			t.Errorf("took only %v: the nodes were not saturated", d)
		}
		locktest.Release(t, held)
		time.Sleep(locktest.NodeTimeout)
		cl.WantFree()
	})
}

func TestLoad_QueuedCallerHonorsContext(t *testing.T) {
	locktest.SkipIfShort(t)
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		c.Throttle(time.Millisecond)
		var wg sync.WaitGroup
		for i := range 2000 {
			wg.Go(func() { _, _ = c.Mutex(fmt.Sprint(i)).TryAcquire(t.Context()) })
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), locktest.NodeTimeout/10)
		defer cancel()
		locktest.WantElapsed(t, locktest.NodeTimeout/10, func() {
			_, err := c.Mutex("late").TryAcquire(ctx)
			locktest.WantErr(t, err, context.DeadlineExceeded)
		})
		wg.Wait()
	})
}

// With long round trips, the extensions of many leases must be pipelined.
func TestLoad_ManyLeasesOverSlowLinks(t *testing.T) {
	leases := locktest.Size(150, 50)
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithTTL(2*time.Second), redlock.WithAutoExtend(true))
		held := make([]*redlock.Lease, leases)
		for i := range held {
			held[i] = locktest.Acquire(t, c.Mutex(fmt.Sprint(i)))
		}
		for _, n := range cl.Nodes {
			n.Delay(locktest.NodeTimeout * 8 / 10)
		}
		time.Sleep(locktest.Size(10*time.Second, 3*time.Second))
		for _, l := range held {
			if err := context.Cause(l.Context()); err != nil {
				t.Fatal(err)
			}
		}
		locktest.WantErr(t, c.Close(), nil) // releases are pipelined too
		cl.WantFree()
	})
}

// The waiters' polls keep the client at its in-flight limit. With half of it, the new callers need 12 round trips.
func TestLoad_WaitersDoNotStarveNewCallers(t *testing.T) {
	locktest.SkipIfShort(t)
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		const callers, roundTrip = 3000, 200 * ms
		owner, busy := cl.Client(), cl.Client(redlock.WithNodeTimeout(time.Second))
		busy.Inject(locktest.Latency(roundTrip))
		ctx, cancel := context.WithCancel(t.Context())
		var waiters, tries sync.WaitGroup
		for i := range callers {
			locktest.Acquire(t, owner.Mutex(fmt.Sprint("held", i), redlock.WithTTL(time.Minute)))
			waiters.Go(func() { _, _ = busy.Mutex(fmt.Sprint("held", i)).Acquire(ctx) })
		}
		time.Sleep(1500 * ms)
		began := time.Now()
		for i := range callers {
			tries.Go(func() { _, _ = busy.Mutex(fmt.Sprint("free", i)).TryAcquire(ctx) })
		}
		tries.Wait()
		if took := time.Since(began); took > 16*roundTrip {
			t.Errorf("the new callers took %v", took)
		}
		cancel()
		waiters.Wait()
	})
}

// A caller with a deadline starts every 10 ms, which is faster than round trips of 20 ms can serve them. The first in
// the queue then has too little time left for an attempt.
func TestLoad_DeadlinesDoNotStallQueue(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		held := locktest.Acquire(t, cl.Client().Mutex("a"))
		time.AfterFunc(400*ms, func() { _ = held.Release(t.Context()) })
		c := cl.Client(redlock.WithWait(300 * ms))
		c.Inject(locktest.Latency(20 * ms))
		var callers sync.WaitGroup
		var won atomic.Int32
		for range 100 {
			callers.Go(func() {
				if redlock.Do(t.Context(), c.Mutex("a"), locktest.Noop) == nil {
					won.Add(1)
				}
			})
			time.Sleep(10 * ms)
		}
		if won := won.Load(); won < 15 {
			t.Errorf("%d callers got the lock in the 600 ms after its release", won)
		}
		callers.Wait()
	})
}

// A dequeue wakes the next waiter. If that one has left too, its client must not answer every wake-up with a dequeue.
func TestLoad_DequeuesDoNotMultiply(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		held := locktest.Acquire(t, cl.Client().Semaphore("a", 1))
		time.AfterFunc(400*ms, func() { _ = held.Release(t.Context()) })
		c := cl.Client()
		c.Inject(locktest.Latency(20 * ms))
		const callers = 150
		for range callers {
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(300*ms, cancel)
			go func() { _ = redlock.Do(ctx, c.Semaphore("a", 1), locktest.Noop) }()
			time.Sleep(10 * ms)
		}
		if sent := len(c.Sent(node.Dequeue)); sent > 2*callers {
			t.Errorf("%d dequeues for %d callers", sent, callers)
		}
	})
}
