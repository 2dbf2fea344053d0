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

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// I1, I2, I3 and I5 on real masters, of which one at a time is frozen, or killed and started again empty: never two that
// exclude each other, tokens increase, everyone is served in the end, and nothing is left. With REDLOCK_SOAK (make soak) it goes on
// for so long, with more clients; afterwards memory and goroutines are what they were, for which no other test may run.
func TestRandomFaultsOfRealMasters(t *testing.T) {
	t.Parallel()
	redistest.Require(t)
	for name, p := range handles {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			soak := os.Getenv("REDLOCK_SOAK")
			if soak == "" {
				contend(t, p, 3*time.Second, 4)
				return
			}
			d, err := time.ParseDuration(soak)
			if err != nil {
				t.Fatalf("REDLOCK_SOAK: %v", err)
			}
			memory, goroutines := footprint()
			t.Run("soak", func(t *testing.T) { contend(t, p, d, 64) })
			redistest.Eventually(t, "memory and goroutines are back", func() bool {
				m, g := footprint()
				return m < memory+1<<20 && g <= goroutines
			})
		})
	}
}

// footprint returns the bytes on the heap that are in use, and the number of goroutines.
func footprint() (memory uint64, goroutines int) {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc, runtime.NumGoroutine()
}

// contend lets two workers of each client contend for d, while masters fail.
func contend(t *testing.T, p primitive, d time.Duration, n int) {
	t.Helper()
	seed := rand.Uint64()
	servers := redistest.Start(t, 3)
	c := &census{
		t: t, seed: seed, most: p.most, orders: p.orders, holds: 20 * time.Millisecond,
		live: map[*redlock.Lease]use{}, tokens: map[string]bool{}, last: map[string]fencing.Token{},
		masters: func() string { return holdsOf(servers) },
	}
	opts := append(maxTTL(time.Second), redlock.WithNodeTimeout(100*time.Millisecond))
	clients := openMany(t, n, servers, opts...)
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	var wg sync.WaitGroup
	for i := range 2 * n {
		rnd := rand.New(rand.NewPCG(seed, uint64(i)))
		handle := func() (redlock.Locker, use) {
			ttl := []time.Duration{500 * time.Millisecond, time.Second}[rnd.IntN(2)]
			return p.of(clients[i%n], rnd, []redlock.Option{redlock.WithTTL(ttl), redlock.WithAutoExtend(rnd.IntN(2) == 0)})
		}
		wg.Go(func() { c.work(ctx, handle, rnd) })
	}
	torment(ctx, t, openReal(t, servers, opts...), servers, rand.New(rand.NewPCG(seed, 99)))
	wg.Wait()
	// Not before every lease has ended: this client also gets locks from a master that has forgotten one.
	calm := openReal(t, servers, redlock.WithRestartGuard(false), redlock.WithTTL(15*time.Second))
	for i := range 2 * n {
		wg.Go(func() { c.serve(p.of(calm, rand.New(rand.NewPCG(seed, uint64(100+i))), nil)) })
	}
	wg.Wait()
	t.Logf("%d grants", c.grants)
	wantNothingLeft(t, servers)
	redistest.Eventually(t, "nobody listens", func() bool {
		return len(servers[0].DB.PubSubChannels(context.Background(), "*").Val()) == 0
	})
}

// holdsOf tells what is on the servers that answer, by their own clocks.
func holdsOf(servers []*redistest.Server) string {
	var b strings.Builder
	for _, s := range servers {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		now, err := s.DB.Time(ctx).Result()
		fmt.Fprintf(&b, "\n%s at %d (%v)", s.Addr, now.UnixMilli(), err)
		keys, _ := s.DB.Keys(ctx, "*").Result()
		for _, key := range keys {
			value, err := s.DB.Get(ctx, key).Result()
			if err != nil { // it is no string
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

// serve acquires and releases once more, when all is healthy again: whoever waits gets in.
func (c *census) serve(l redlock.Locker, u use) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	lease, err := l.Acquire(ctx)
	if err != nil {
		c.t.Errorf("seed %d: not served when all is over: %v", c.seed, err)
		return
	}
	u.lease = lease
	c.granted(u)
	c.ended(lease)
	_ = lease.Release(ctx)
}

// torment lets one server after the other fail until ctx ends; then all are healthy. One that forgets is back at once, and the
// next fails only when it votes again.
func torment(ctx context.Context, t *testing.T, probe *redlock.Client, servers []*redistest.Server, rnd *rand.Rand) {
	for ctx.Err() == nil {
		s := servers[rnd.IntN(len(servers))]
		if rnd.IntN(3) > 0 {
			s.Freeze()
			pause(ctx, time.Duration(50+rnd.IntN(1500))*time.Millisecond)
			s.Thaw()
		} else {
			s.Kill()
			s.Restart()
			s.WaitUp()
			_ = acquireEverywhere(t, probe.Mutex("probe"), servers).Release(ctx) // in time or not: it expires soon
		}
		pause(ctx, time.Duration(rnd.IntN(500))*time.Millisecond)
	}
}
