package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// I1, I2, I3 and I5 hold while one real master at a time is frozen or restarted empty. REDLOCK_SOAK (make soak) sets
// the duration, adds clients and checks for memory and goroutine leaks, which requires that no other test runs.
func TestRandomFaults_RealMasters(t *testing.T) {
	t.Parallel()
	redistest.Require(t)
	for name, p := range primitives {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			soak := os.Getenv("REDLOCK_SOAK")
			if soak == "" {
				contend(t, p, locktest.Size(3*time.Second, 1500*ms), 4)
				return
			}
			d, err := time.ParseDuration(soak)
			if err != nil {
				t.Fatalf("REDLOCK_SOAK: %v", err)
			}
			memory, goroutines := footprint()
			t.Run("soak", func(t *testing.T) { contend(t, p, d, 64) })
			redistest.Eventually(t, "memory and goroutines return to the baseline", func() bool {
				m, g := footprint()
				return m < memory+1<<20 && g <= goroutines
			})
		})
	}
}

// A primitive returns a random lock of one kind, and its [locktest.Grant.Permits].
type primitive func(c *redlock.Client, rnd *rand.Rand, opts ...redlock.Option) (l redlock.Locker, permits int)

var primitives = map[string]primitive{
	"fair mutex": func(c *redlock.Client, rnd *rand.Rand, opts ...redlock.Option) (redlock.Locker, int) {
		return c.Mutex("a", append(opts, redlock.WithFair(rnd.IntN(4) > 0))...), 0
	},
	"groups": func(c *redlock.Client, rnd *rand.Rand, opts ...redlock.Option) (redlock.Locker, int) {
		return randomLocker(c, rnd, append(opts, redlock.WithFair(rnd.IntN(2) == 0))...), 0
	},
	"semaphore of two": func(c *redlock.Client, _ *rand.Rand, opts ...redlock.Option) (redlock.Locker, int) {
		return c.Semaphore("a", 2, opts...), 2
	},
	"semaphore of one": func(c *redlock.Client, _ *rand.Rand, opts ...redlock.Option) (redlock.Locker, int) {
		return c.Semaphore("a", 1, opts...), 0
	},
	"readers and writers": func(c *redlock.Client, rnd *rand.Rand, opts ...redlock.Option) (redlock.Locker, int) {
		if rnd.IntN(3) > 0 {
			return c.RWMutex("a", opts...).Reader(), locktest.Reader
		}
		return c.RWMutex("a", opts...).Writer(), 0
	},
}

// acquireRandomly acquires or tries with a random timeout. It returns nil if that fails.
func acquireRandomly(ctx context.Context, lock redlock.Locker, rnd *rand.Rand) *redlock.Lease {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(rnd.IntN(3000))*ms)
	defer cancel()
	acquire := lock.Acquire
	if rnd.IntN(4) == 0 {
		acquire = lock.TryAcquire
	}
	l, err := acquire(ctx)
	if err != nil {
		locktest.Sleep(ctx, time.Duration(rnd.IntN(50))*ms)
	}
	return l
}

// holdRandomly holds l for a random time. It sometimes extends the lease, and sometimes abandons it.
func holdRandomly(ctx context.Context, x groupChecker, l *redlock.Lease, rnd *rand.Rand) {
	locktest.Sleep(l.Context(), time.Duration(rnd.IntN(20))*ms)
	if rnd.IntN(4) == 0 {
		_ = l.Extend(ctx, time.Duration(rnd.IntN(1000)+10)*ms)
		locktest.Sleep(l.Context(), time.Duration(rnd.IntN(20))*ms)
	}
	if rnd.IntN(10) == 0 {
		l.StopAutoExtend()
		return
	}
	x.ended(l)
	_ = l.Release(ctx)
}

// footprint returns the live heap size in bytes and the number of goroutines.
func footprint() (memory uint64, goroutines int) {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc, runtime.NumGoroutine()
}

// contend lets two workers of each client contend for d, while masters fail.
func contend(t *testing.T, p primitive, d time.Duration, n int) {
	t.Helper()
	seed := randtest.Seed(t)
	servers := redistest.Start(t, 3)
	x := newGroupChecker(t, seed, "a", "b", "c", "d")
	dump := sync.OnceFunc(func() { t.Log(dumpServers(servers)) })
	opts := append(locktest.MaxTTL(time.Second), redlock.WithNodeTimeout(100*time.Millisecond))
	clients := locktest.OpenMany(t, n, servers, opts...)
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	var wg sync.WaitGroup
	for i := range 2 * n {
		rnd := rand.New(rand.NewPCG(seed, uint64(i)))
		wg.Go(func() {
			for ctx.Err() == nil && !t.Failed() {
				lock, permits := p(clients[i%n], rnd,
					redlock.WithTTL(time.Duration(1+rnd.IntN(2))*500*ms), redlock.WithAutoExtend(rnd.IntN(2) == 0))
				if l := acquireRandomly(ctx, lock, rnd); l != nil {
					x.granted(l, i, permits)
					if t.Failed() {
						dump()
					}
					holdRandomly(ctx, x, l, rnd)
				}
			}
		})
	}
	injectServerFaults(ctx, t, locktest.Open(t, servers, opts...), servers, rand.New(rand.NewPCG(seed, 99)))
	wg.Wait()
	// This client has no restart guard, so it is safe only after every lease has ended.
	unguarded := locktest.Open(t, servers, redlock.WithRestartGuard(false), redlock.WithTTL(15*time.Second))
	for i := range 2 * n {
		wg.Go(func() {
			lock, permits := p(unguarded, rand.New(rand.NewPCG(seed, uint64(100+i))), redlock.WithWait(30*time.Second))
			l, err := lock.Acquire(t.Context())
			if err != nil {
				t.Errorf("seed %d: not served after recovery: %v", seed, err)
				return
			}
			x.granted(l, i, permits)
			x.ended(l)
			_ = l.Release(t.Context())
		})
	}
	wg.Wait()
	t.Logf("%d grants", x["a"].Count())
	locktest.AwaitNoLeaks(t, servers)
	redistest.Eventually(t, "no subscriptions remain", func() bool {
		return len(servers[0].DB.PubSubChannels(context.Background(), "*").Val()) == 0
	})
}

// dumpServers describes the clock and the keys of each reachable server.
func dumpServers(servers []*redistest.Server) string {
	var b strings.Builder
	for _, s := range servers {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		now, err := s.DB.Time(ctx).Result()
		fmt.Fprintf(&b, "\n%s at %d (%v)", s.Addr, now.UnixMilli(), err)
		keys, _ := s.DB.Keys(ctx, "*").Result()
		for _, key := range keys {
			value, err := s.DB.Get(ctx, key).Result()
			if err != nil { // not a string
				for _, m := range s.DB.ZRangeWithScores(ctx, key, 0, -1).Val() {
					value += fmt.Sprintf("%v: %.0f, ", m.Member, m.Score)
				}
			}
			fmt.Fprintf(&b, "\n  %s = %s for %v", key, value, s.DB.PTTL(ctx, key).Val())
		}
		cancel()
	}
	return b.String()
}

// injectServerFaults fails one server at a time until ctx is done, and leaves all healthy. After a restart it waits for
// the quarantine to end.
func injectServerFaults(ctx context.Context, t *testing.T, probe *redlock.Client, servers []*redistest.Server, rnd *rand.Rand) {
	for ctx.Err() == nil {
		s := servers[rnd.IntN(len(servers))]
		if rnd.IntN(3) > 0 {
			s.Freeze()
			locktest.Sleep(ctx, time.Duration(50+rnd.IntN(1500))*time.Millisecond)
			s.Thaw()
		} else {
			s.Kill()
			s.Restart()
			s.WaitUp()
			_ = locktest.AcquireOnAll(t, probe.Mutex("probe"), servers).Release(ctx) // expires soon if the release fails
		}
		locktest.Sleep(ctx, time.Duration(rnd.IntN(500))*time.Millisecond)
	}
}
