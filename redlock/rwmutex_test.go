package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/redlock"
)

// Consecutive readers in the queue acquire together.
func TestRWMutex_FIFO(t *testing.T) {
	t.Parallel()
	waiters := locktest.Size(100, 20)
	for _, n := range locktest.Cases(3, 5) {
		for _, down := range []int{0, n / 2} {
			t.Run(fmt.Sprint(n, " nodes ", down, " down"), func(t *testing.T) {
				seed := randtest.Seed(t)
				locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
					rnd := rand.New(rand.NewPCG(seed, 1))
					l := locktest.Acquire(t, cl.Client().RWMutex("a", redlock.WithTTL(time.Hour)).Writer())
					for i := range down {
						cl.Nodes[i].Stop()
					}
					chk := locktest.NewChecker(t, seed)
					var wg sync.WaitGroup
					batches, last := 1, 0
					for i := range waiters {
						permits := []int{0, locktest.Reader, locktest.Reader, locktest.Reader}[rnd.IntN(4)]
						if i > 0 && (permits == 0 || last == 0) {
							batches++
						}
						last = permits
						rw := cl.ClientWithClock(locktest.SkewedClock(time.Duration(rnd.IntN(7)-3) * time.Hour)).RWMutex("a")
						lk := rw.Reader()
						if permits == 0 {
							lk = rw.Writer()
						}
						wg.Go(func() { chk.Use(t.Context(), lk, i, permits, 100*ms) })
						time.Sleep(time.Duration(1+rnd.IntN(20)) * ms)
					}
					time.Sleep(time.Second)
					start := time.Now()
					locktest.Release(t, l)
					wg.Wait()
					chk.WantOrder(waiters)
					if d := time.Since(start); d > time.Duration(batches)*105*ms+300*ms {
						t.Errorf("seed %d: %d batches of 100 ms took %v", seed, batches, d)
					}
					if chk.MaxIdle > 100*ms {
						t.Errorf("seed %d: free for %v", seed, chk.MaxIdle)
					}
					for _, n := range cl.Nodes {
						n.Start()
					}
					cl.WantNoLeaks(11 * time.Second)
				})
			})
		}
	}
}

// Under a steady stream of readers, a writer waits for at most one reader's hold.
func TestRWMutex_WriterDoesNotStarve(t *testing.T) {
	t.Parallel()
	for _, n := range locktest.Cases(3, 5) {
		locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
			chk := locktest.NewChecker(t, 0)
			ctx, cancel := context.WithCancel(t.Context())
			var wg sync.WaitGroup
			for i := range locktest.Size(30, 9) {
				c := cl.Client()
				wg.Go(func() {
					for ctx.Err() == nil {
						lk := c.RWMutex("a").Reader()
						if i%3 == 0 {
							if l, err := lk.TryAcquire(ctx); err == nil {
								chk.Granted(locktest.Grant{Lease: l, ID: i, Permits: locktest.Reader}, 0)
								time.Sleep(50 * ms)
								chk.Ended(l)
								locktest.Release(t, l)
							}
							time.Sleep(ms)
							continue
						}
						chk.Use(ctx, lk, i, locktest.Reader, 50*ms)
					}
				})
				time.Sleep(2 * ms)
			}
			c := cl.Client()
			for range locktest.Size(5, 2) {
				start := time.Now()
				l := locktest.Acquire(t, c.RWMutex("a").Writer())
				if d := time.Since(start); d > 160*ms {
					t.Errorf("a writer waited %v under readers of 50 ms", d)
				}
				chk.Granted(locktest.Grant{Lease: l, ID: 99}, 0)
				time.Sleep(5 * ms)
				chk.Ended(l)
				locktest.Release(t, l)
			}
			cancel()
			wg.Wait()
			cl.WantNoLeaks(11 * time.Second)
		})
	}
}

// Readers stay blocked until the last of two waiting writers has left the queue.
func TestRWMutex_CanceledWriterKeepsOthersQueued(t *testing.T) {
	readers := locktest.Size(20, 2)
	for name, end := range map[string]func(c *locktest.Client, cancel func()){
		"canceled": func(_ *locktest.Client, cancel func()) { cancel() },
		"closed":   func(c *locktest.Client, _ func()) { _ = c.Close() },
		"dead":     func(c *locktest.Client, _ func()) { c.Inject(locktest.Disconnect) },
	} {
		for first := range 2 {
			t.Run(fmt.Sprint(name, first), func(t *testing.T) {
				locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
					reader := locktest.Acquire(t, cl.Client().RWMutex("a", redlock.WithTTL(time.Hour)).Reader())
					ctx, stop := context.WithCancel(t.Context())
					defer stop()
					var wg sync.WaitGroup
					writers, cancels := []*locktest.Client{cl.Client(), cl.Client()}, make([]func(), 2)
					for i, c := range writers {
						wctx, cancel := context.WithCancel(ctx)
						cancels[i] = cancel
						wg.Go(func() {
							if l, err := c.RWMutex("a").Writer().Acquire(wctx); err == nil {
								t.Errorf("writer %d acquired during a read lease", i)
								locktest.Release(t, l)
							}
						})
						time.Sleep(20 * ms)
					}
					in := make(chan *redlock.Lease, readers)
					for range readers {
						c := cl.Client()
						wg.Go(func() { in <- locktest.Acquire(t, c.RWMutex("a").Reader()) })
						time.Sleep(ms)
					}
					end(writers[first], cancels[first])
					time.Sleep(6 * time.Second)
					if len(in) > 0 {
						t.Errorf("%d readers bypassed the waiting writer", len(in))
					}
					end(writers[1-first], cancels[1-first])
					time.Sleep(4 * time.Second) // just over the heartbeat TTL
					if len(in) != readers {
						t.Errorf("only %d readers acquired within 4 s of the last writer leaving", len(in))
					}
					stop()
					locktest.Release(t, reader)
					wg.Wait()
					for range readers {
						locktest.Release(t, <-in)
					}
					cl.WantNoLeaks(4 * time.Second)
				})
			})
		}
	}
}

func TestRWMutex_ReadersExpireIndependently(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		start := time.Now()
		long := locktest.Acquire(t, cl.Client().RWMutex("a", redlock.WithTTL(5*time.Second)).Reader())
		locktest.Acquire(t, cl.Client().RWMutex("a", redlock.WithTTL(time.Second)).Reader()) // never released
		alive := locktest.Acquire(t, cl.Client().RWMutex("a", redlock.WithTTL(time.Second),
			redlock.WithAutoExtend(true)).Reader())
		writer := cl.Client().RWMutex("a", redlock.WithWait(3500*ms)).Writer()
		_, err := writer.Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrWaitExpired)
		if long.Validity() <= 0 || alive.Validity() <= 0 {
			t.Errorf("validity %v, %v", long.Validity(), alive.Validity())
		}
		time.Sleep(time.Until(start.Add(4900 * ms)))
		locktest.Release(t, alive)
		l, err := writer.Acquire(t.Context())
		locktest.WantErr(t, err, nil)
		if d := time.Since(start); d < 4948*ms || d > 5100*ms {
			t.Errorf("the writer acquired after %v", d)
		}
		locktest.Release(t, l)
		cl.WantNoLeaks(4 * time.Second)
	})
}

// The readers share a key, which lives as long as the longest TTL.
func TestRWMutex_CrashedReaderBlocksOnlyForItsTTL(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		long := locktest.Acquire(t, cl.Client().RWMutex("a", redlock.WithTTL(5*time.Second)).Reader())
		crashed := cl.Client()
		locktest.Acquire(t, crashed.RWMutex("a", redlock.WithTTL(time.Second)).Reader())
		crashed.Inject(locktest.Disconnect)
		locktest.Release(t, long)
		writer := cl.Client().RWMutex("a").Writer()
		_, err := writer.TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNotAcquired)
		time.Sleep(time.Second + ms)
		_, err = writer.TryAcquire(t.Context())
		locktest.WantErr(t, err, nil)
	})
}

// Waiting readers acquire right after the downgrade, and the next writer only when all have released.
func TestDowngrade_AdmitsOnlyReaders(t *testing.T) {
	for name, fault := range map[string]func(cl *locktest.Cluster, c *locktest.Client){
		"healthy":     func(*locktest.Cluster, *locktest.Client) {},
		"one stopped": func(cl *locktest.Cluster, _ *locktest.Client) { cl.Nodes[0].Stop() },
		"one frozen":  func(cl *locktest.Cluster, _ *locktest.Client) { cl.Nodes[2].Freeze() },
		"one reply lost": func(_ *locktest.Cluster, c *locktest.Client) {
			c.Links[1].Inject(func(op *node.Op) locktest.Fault { return locktest.Fault{DropReply: op.Kind != node.Release} })
		},
		"one wiped before": func(cl *locktest.Cluster, _ *locktest.Client) { cl.Nodes[0].Wipe(); time.Sleep(1100 * ms) },
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				chk := locktest.NewChecker(t, 0)
				c := cl.Client(redlock.WithTTL(time.Minute))
				rw := c.RWMutex("a")
				l := locktest.Acquire(t, rw.Writer())
				chk.Granted(locktest.Grant{Lease: l, ID: 0}, 0)
				var wg sync.WaitGroup
				for i := range 20 {
					c, permits := cl.Client(), locktest.Reader
					lk := c.RWMutex("a").Reader()
					if i >= 10 {
						lk, permits = c.RWMutex("a").Writer(), 0
					}
					wg.Go(func() { chk.Use(t.Context(), lk, i+1, permits, 300*ms) })
					time.Sleep(3 * ms)
				}
				time.Sleep(200 * ms)
				fault(cl, c)
				start := time.Now()
				chk.Downgrade(t.Context(), rw, l, 0)
				time.Sleep(290 * ms)
				if n := chk.Count(); n != 11 {
					t.Errorf("%d readers acquired after the downgrade", n-1)
				}
				if err := l.Extend(t.Context(), time.Minute); err != nil {
					t.Errorf("the downgraded lease cannot be extended: %v", err)
				}
				time.Sleep(time.Second)
				if err := l.Verify(t.Context()); err != nil || len(chk.Grants) != 11 {
					t.Errorf("%v; %d acquired alongside the downgraded lease", err, len(chk.Grants)-1)
				}
				chk.Ended(l)
				locktest.Release(t, l)
				wg.Wait()
				chk.WantOrder(21)
				if d := time.Since(start); d > 1300*ms+10*310*ms+400*ms {
					t.Errorf("took %v", d)
				}
			})
		})
	}
}

func TestDowngrade_RequiresWriteLease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c, other := cl.Client(), cl.Client()
		rw := c.RWMutex("a")
		l := locktest.Acquire(t, rw.Writer())
		for what, err := range map[string]error{
			"other name":   c.RWMutex("b").Downgrade(t.Context(), l),
			"other client": other.RWMutex("a").Downgrade(t.Context(), l),
			"mutex":        rw.Downgrade(t.Context(), locktest.Acquire(t, c.Mutex("a"))),
			"reader":       c.RWMutex("c").Downgrade(t.Context(), locktest.Acquire(t, c.RWMutex("c").Reader())),
			"nil":          rw.Downgrade(t.Context(), nil),
		} {
			t.Log(what)
			locktest.WantErr(t, err, redlock.ErrInvalid)
		}
		_, err := other.RWMutex("a").Reader().TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNotAcquired)
		if err := rw.Downgrade(t.Context(), l); err != nil {
			t.Fatal(err)
		}
		locktest.WantErr(t, rw.Downgrade(t.Context(), l), redlock.ErrInvalid) // it is a read lease now
		locktest.Release(t, l)
		if err := rw.Downgrade(t.Context(), l); err == nil {
			t.Error("a released lease was downgraded")
		}
	})
}
