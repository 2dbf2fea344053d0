package redlock_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/redlock"
)

// Each kind of queue key is evicted from all nodes while the lock is held.
func TestEviction_KeepsWaiterOrder(t *testing.T) {
	for _, kind := range locktest.Cases("fair", "fair group") {
		t.Run(kind, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				l := locktest.Acquire(t, locktest.ExclusiveKinds[kind](cl.Client().Client, redlock.WithTTL(time.Hour)))
				chk := locktest.NewChecker(t, 0)
				var wg sync.WaitGroup
				clients := []*locktest.Client{cl.Client(), cl.Client(), cl.Client(), cl.Client()}
				for i := range 12 {
					lk := locktest.ExclusiveKinds[kind](clients[i%4].Client)
					wg.Go(func() { chk.Use(t.Context(), lk, i, 0, ms) })
					time.Sleep(60 * ms)
				}
				for _, key := range queueKeySuffixes(cl.Nodes) {
					locktest.Evict(cl.Nodes, key)
					time.Sleep(2100 * ms) // two heartbeats
				}
				start := time.Now()
				locktest.Release(t, l)
				wg.Wait()
				chk.WantOrder(12)
				if d := time.Since(start); d > 1500*ms {
					t.Errorf("12 handoffs took %v", d)
				}
			})
		})
	}
}

// Random evictions of queue keys on one node cause neither errors nor stalls.
func TestEviction_OnOneMasterIsHarmless(t *testing.T) {
	locktest.SkipIfShort(t)
	t.Parallel()
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for _, n := range cl.Nodes {
			n.Delay(ms)
		}
		ctx, cancel := context.WithTimeout(t.Context(), locktest.Size(2*time.Second, 600*ms))
		defer cancel()
		var wg sync.WaitGroup
		sem, rw := locktest.NewChecker(t, 0), locktest.NewChecker(t, 0)
		for i := range 6 {
			c := cl.Client(redlock.WithTTL(3 * time.Second))
			wg.Go(func() {
				for ctx.Err() == nil {
					sem.Use(ctx, c.Semaphore("s", 2), i, 2, 3*ms)
				}
			})
			wg.Go(func() {
				for ctx.Err() == nil {
					if i%2 == 0 {
						rw.Use(ctx, c.RWMutex("w").Writer(), i, 0, 3*ms)
					} else {
						rw.Use(ctx, c.RWMutex("w").Reader(), i, locktest.Reader, 3*ms)
					}
				}
			})
		}
		rnd := randtest.New(t)
		for ctx.Err() == nil {
			time.Sleep(20 * ms)
			kinds := slices.DeleteFunc(queueKeySuffixes(cl.Nodes[:1]), func(k string) bool {
				return !strings.Contains(k, ":line") && !strings.Contains(k, ":seats")
			})
			if len(kinds) > 0 {
				locktest.Evict(cl.Nodes[:1], kinds[rnd.IntN(len(kinds))])
			}
		}
		wg.Wait()
		for what, chk := range map[string]*locktest.Checker{"semaphore": sem, "read-write lock": rw} {
			if g := chk.MaxGap(3 * ms); len(chk.Grants) < locktest.Size(100, 30) || g > locktest.Size(500*ms, 300*ms) {
				t.Errorf("%s: %d grants, free for %v with waiters", what, len(chk.Grants), g)
			}
		}
	})
}

// One key of a semaphore or read-write lock is evicted from one node at a time.
func TestEviction_PartialLockIsRepaired(t *testing.T) {
	permit := func(c *redlock.Client) redlock.Locker { return c.Semaphore("a", 3) }
	reader := func(c *redlock.Client) redlock.Locker { return c.RWMutex("a").Reader() }
	writer := func(c *redlock.Client) redlock.Locker { return c.RWMutex("a").Writer() }
	for name, test := range map[string]struct {
		n              int
		newLock, rival func(c *redlock.Client) redlock.Locker
	}{
		"permits": {3, permit, permit},
		"readers": {3, reader, writer},
		"writer":  {1, writer, reader},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client(redlock.WithTTL(3*time.Second), redlock.WithAutoExtend(true))
				var leases []*redlock.Lease
				for range test.n {
					leases = append(leases, locktest.Acquire(t, test.newLock(c.Client)))
				}
				rival := test.rival(cl.Client().Client)
				for _, suffix := range queueKeySuffixes(cl.Nodes) {
					for i := range cl.Nodes {
						locktest.Evict(cl.Nodes[i:i+1], suffix)
						_, err := rival.TryAcquire(t.Context())
						locktest.WantErr(t, err, redlock.ErrNotAcquired, locktest.Not(redlock.ErrNoQuorum))
						time.Sleep(1300 * ms)
						for _, l := range leases {
							if err := l.Verify(t.Context()); err != nil {
								t.Fatalf("%s evicted on %d: %v", suffix, i, err)
							}
						}
					}
				}
				for _, l := range leases {
					locktest.Release(t, l)
				}
				locktest.Release(t, locktest.Acquire(t, rival))
				cl.WantNoLeaks(11 * time.Second)
			})
		})
	}
}

// queueKeySuffixes returns the suffixes of all keys other than locks and counters.
func queueKeySuffixes(nodes []*memnode.Node) (found []string) {
	for _, n := range nodes {
		for _, key := range n.Keys() {
			if i := strings.Index(key, ":redlock:"); i >= 0 && !locktest.IsCounterKey(key) && !locktest.IsRestartKey(key) && !slices.Contains(found, key[i:]) {
				found = append(found, key[i:])
			}
		}
	}
	slices.Sort(found)
	return found
}
