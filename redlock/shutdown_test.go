package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"go.uber.org/goleak"

	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestClose_ReleasesLeases(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c, other := cl.Client(), cl.Client()
		var leases []*redlock.Lease
		for i := range 20 {
			leases = append(leases, locktest.Acquire(t, c.Mutex(fmt.Sprint(i), redlock.WithAutoExtend(i%2 == 0))))
		}
		kept := locktest.Acquire(t, other.Mutex("other"))
		locktest.WantElapsed(t, 0, func() { locktest.WantErr(t, c.Close(), nil) })
		for _, l := range leases {
			locktest.WantEnded(t, l, redlock.ErrClosed)
			if cause := context.Cause(l.Context()); errors.Is(cause, redlock.ErrLeaseLost) {
				t.Errorf("cause %v, want no lease loss", cause)
			}
		}
		cl.WantLocks(3)
		locktest.WantHeld(t, kept, locktest.Validity(ttl))
		locktest.WantErr(t, kept.Verify(t.Context()), nil)
		locktest.Acquire(t, other.Mutex("0"))
	})
}

func TestClose_RejectsLaterCalls(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		held, released := locktest.Acquire(t, c.Mutex("a")), locktest.Acquire(t, c.Mutex("b"))
		locktest.Release(t, released)
		locktest.WantErr(t, c.Close(), nil)
		calls := c.Links[0].Calls()
		_, err := c.Mutex("c").Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrClosed)
		_, err = c.Mutex("c").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrClosed)
		locktest.WantErr(t, held.Extend(t.Context(), ttl), redlock.ErrClosed)
		locktest.WantErr(t, held.Verify(t.Context()), redlock.ErrClosed)
		if err := held.Release(t.Context()); !errors.Is(err, redlock.ErrClosed) && !errors.Is(err, redlock.ErrReleased) {
			t.Errorf("release after close: %v", err)
		}
		locktest.WantErr(t, released.Release(t.Context()), redlock.ErrReleased)
		if n := c.Links[0].Calls(); n != calls {
			t.Errorf("%d calls by a closed client", n-calls)
		}
	})
}

func TestClose_Idempotent(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.Acquire(t, c.Mutex("a"))
		locktest.WantErr(t, c.Close(), nil)
		cl.WantFree()
		locktest.WantErr(t, c.Close(), nil)
		locktest.WantErr(t, c.Shutdown(t.Context()), nil)
	})
}

func TestClose_SecondCallWaitsForFirst(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.Acquire(t, c.Mutex("a"))
		for _, n := range cl.Nodes {
			n.Delay(locktest.NodeTimeout / 2)
		}
		var wg sync.WaitGroup
		for range 5 {
			wg.Go(func() {
				locktest.WantElapsed(t, locktest.NodeTimeout/2, func() { locktest.WantErr(t, c.Close(), nil) })
			})
		}
		wg.Wait()
		cl.WantFree()
	})
}

func TestShutdown_SecondCallHonorsContext(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		done := make(chan struct{})
		go func() { _ = redlock.Do(t.Context(), c.Mutex("a"), func(context.Context) error { <-done; return nil }) }()
		synctest.Wait()
		go func() { locktest.WantErr(t, c.Shutdown(t.Context()), nil) }()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		locktest.WantElapsed(t, time.Second, func() { locktest.WantErr(t, c.Shutdown(ctx), context.DeadlineExceeded) })
		close(done)
		synctest.Wait()
		locktest.WantErr(t, c.Shutdown(ctx), nil) // shutdown has completed
	})
}

func TestClose_UnblocksWaiters(t *testing.T) {
	tests := map[string]func(t *testing.T, cl *locktest.Cluster){
		"held":   func(t *testing.T, cl *locktest.Cluster) { locktest.Hold(t, cl) },
		"outage": func(_ *testing.T, cl *locktest.Cluster) { cl.Nodes[0].Stop(); cl.Nodes[1].Stop() },
	}
	for name, prepare := range tests {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				prepare(t, cl)
				c := cl.Client(redlock.WithRetry(redlock.RetryPolicy{Delay: time.Hour}))
				var wg sync.WaitGroup
				for range 10 {
					wg.Go(func() {
						locktest.WantElapsed(t, time.Second, func() {
							_, err := c.Mutex("a").Acquire(t.Context())
							locktest.WantErr(t, err, redlock.ErrClosed, locktest.Not(context.Canceled))
						})
					})
				}
				time.Sleep(time.Second)
				locktest.WantErr(t, c.Close(), nil)
				wg.Wait()
			})
		})
	}
}

func TestClose_BoundedDuringOutage(t *testing.T) {
	for name, fail := range locktest.NodeFaults {
		if name == "wiped" {
			continue // a wiped node still replies
		}
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client(redlock.WithAutoExtend(true))
				l := locktest.Acquire(t, c.Mutex("a"))
				for _, n := range cl.Majority() {
					fail(n)
				}
				if d := locktest.Elapsed(func() { locktest.WantErr(t, c.Close(), redlock.ErrNoQuorum) }); d > 2*locktest.NodeTimeout {
					t.Errorf("took %v", d)
				}
				locktest.WantEnded(t, l, redlock.ErrClosed)
				locktest.WantErr(t, c.Close(), nil)
			})
		})
	}
}

func TestShutdown_HonorsContext(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		l := locktest.Acquire(t, c.Mutex("a"))
		for _, n := range cl.Nodes {
			n.Freeze()
		}
		ctx, cancel := context.WithTimeout(t.Context(), locktest.NodeTimeout/2)
		defer cancel()
		locktest.WantElapsed(t, locktest.NodeTimeout/2, func() {
			locktest.WantErr(t, c.Shutdown(ctx), context.DeadlineExceeded)
		})
		locktest.WantEnded(t, l, redlock.ErrClosed)
	})
}

func TestClose_DuringAcquire(t *testing.T) {
	for at := time.Duration(0); at <= 80*time.Millisecond; at += 2 * time.Millisecond {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			locktest.ScatterCounters(t, cl) // force a raise round
			for i, n := range cl.Nodes {
				n.Delay(time.Duration(30+2*i) * time.Millisecond)
			}
			c := cl.Client()
			got := make(chan error, 1)
			go func() {
				l, err := c.Mutex("a").Acquire(t.Context())
				if err == nil {
					<-l.Context().Done()
					locktest.WantEnded(t, l, redlock.ErrClosed)
				}
				got <- err
			}()
			time.Sleep(at)
			_ = c.Close()
			if err := <-got; err != nil {
				locktest.WantErr(t, err, redlock.ErrClosed)
			}
			time.Sleep(2 * locktest.NodeTimeout)
			cl.WantFree()
			if t.Failed() {
				t.Fatalf("closed after %v", at)
			}
		})
	}
}

// The attempt would outlast the shutdown, and then have no connection for its rollback.
func TestShutdown_RollsBackAttempt(t *testing.T) {
	for _, kind := range []node.Kind{node.Acquire, node.Raise} {
		locktest.RunEachKind(t, 3, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
			locktest.ScatterCounters(t, cl) // force a raise round
			c := cl.Client()
			for _, link := range c.Links {
				link.Inject(locktest.Only(kind, locktest.DropReply))
			}
			var acquire sync.WaitGroup
			acquire.Go(func() {
				_, err := newLock(c.Client).TryAcquire(t.Context())
				locktest.WantErr(t, err, redlock.ErrClosed)
			})
			time.Sleep(ms)
			ctx, cancel := context.WithTimeout(t.Context(), locktest.NodeTimeout/2)
			defer cancel()
			locktest.WantErr(t, c.Shutdown(ctx), nil)
			acquire.Wait()
			cl.WantFree()
		})
	}
}

func TestClose_DuringReleaseOrExtend(t *testing.T) {
	ops := map[string]func(*redlock.Lease, context.Context) error{
		"release": (*redlock.Lease).Release,
		"extend":  func(l *redlock.Lease, ctx context.Context) error { return l.Extend(ctx, ttl) },
		"verify":  (*redlock.Lease).Verify,
	}
	for name, op := range ops {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client()
				l := locktest.Acquire(t, c.Mutex("a"))
				for _, n := range cl.Nodes {
					n.Delay(locktest.NodeTimeout / 2)
				}
				got := make(chan error, 1)
				go func() { got <- op(l, t.Context()) }()
				time.Sleep(locktest.NodeTimeout / 4)
				locktest.WantErr(t, c.Close(), nil)
				if err := <-got; err != nil {
					locktest.WantErr(t, err, redlock.ErrClosed, locktest.Not(redlock.ErrLeaseLost))
				}
				locktest.WantEnded(t, l, nil)
				cl.WantFree()
			})
		})
	}
}

func TestClose_UnderLoadLeaksNothing(t *testing.T) {
	for seed := range uint64(locktest.Size(20, 4)) {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			rnd := rand.New(rand.NewPCG(seed, 4))
			for _, n := range cl.Nodes {
				n.Delay(time.Duration(rnd.IntN(20)) * time.Millisecond)
			}
			c := cl.Client(redlock.WithAutoExtend(true))
			var wg sync.WaitGroup
			for i := range 20 {
				hold := time.Duration(rnd.IntN(50)) * time.Millisecond
				wg.Go(func() {
					for {
						l, err := c.Mutex(fmt.Sprint(i % 5)).Acquire(t.Context())
						if err != nil {
							locktest.WantErr(t, err, redlock.ErrClosed)
							return
						}
						time.Sleep(hold)
						_ = l.Release(t.Context())
					}
				})
			}
			time.Sleep(time.Duration(rnd.IntN(500)) * time.Millisecond)
			if err := c.Close(); err != nil {
				t.Errorf("seed %d: %v", seed, err)
			}
			wg.Wait()
			time.Sleep(locktest.NodeTimeout)
			cl.WantFree()
			if t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		})
	}
}

func TestClose_StopsReleaseRetries(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		cl.Nodes[0].Freeze()
		for range 10 {
			locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		}
		_ = c.Close()
		synctest.Wait()
		calls := c.Links[0].Calls()
		time.Sleep(time.Minute)
		if n := c.Links[0].Calls() - calls; n != 0 {
			t.Errorf("%d calls by a closed client", n)
		}
		cl.Nodes[0].Thaw()
		cl.WantFree()
	})
}

// The lease has just ended, and its extension or rollback is still in flight.
func TestClose_AfterLossLeaksNothing(t *testing.T) {
	tests := map[string]redlock.Option{
		"max hold": redlock.WithMaxHold(500 * time.Millisecond),
		"deadline": redlock.WithExtendInterval(redlock.MinDuration),
	}
	for name, opt := range tests {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				before := goleak.IgnoreCurrent()
				c := cl.Client(redlock.WithTTL(time.Second), redlock.WithAutoExtend(true),
					redlock.WithExtendInterval(redlock.MinDuration))
				l := locktest.Acquire(t, c.Mutex("a", opt))
				for _, n := range cl.Nodes {
					n.Delay(locktest.NodeTimeout / 2)
				}
				if name == "deadline" {
					c.Inject(locktest.Only(node.Extend, locktest.DropReply))
				}
				<-l.Context().Done()
				locktest.WantErr(t, c.Close(), nil)
				synctest.Wait()
				if err := goleak.Find(before); err != nil {
					t.Errorf("a closed client: %v", err)
				}
				time.Sleep(4 * locktest.NodeTimeout) // less than the TTL
				cl.WantFree()
			})
		})
	}
}

// Close stops each node's goroutine, waits for it and returns its error.
func TestClose_WaitsForNodeWorkers(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		n := &slowClosingNode{Link: &locktest.Link{Node: cl.Nodes[0]}}
		c, err := bridge.Redlock.New([]node.Node{n}, &locktest.FakeClock{})
		locktest.WantErr(t, err, nil)
		locktest.WantElapsed(t, time.Second, func() { locktest.WantErr(t, c.Close(), errUncleanEnd) })
		locktest.WantErr(t, c.Close(), nil)
		if n.served != 1 {
			t.Errorf("served %d times", n.served)
		}
	})
}

// go-redis blocks while a credentials provider waits for an unresponsive service.
func TestClose_IgnoresHungCredentialsProvider(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := make(chan struct{})
		client := redis.NewClient(&redis.Options{
			Addr: "127.0.0.1:1",
			Dialer: func(context.Context, string, string) (net.Conn, error) {
				conn, _ := net.Pipe()
				return conn, nil
			},
			CredentialsProvider: func() (string, string) {
				<-hang
				return "", ""
			},
		})
		c, err := redlock.New([]*redis.Client{client}, redlock.WithNodeTimeout(locktest.NodeTimeout))
		locktest.WantErr(t, err, nil)
		_, err = c.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		if d := locktest.Elapsed(func() { _ = c.Close() }); d > 4*locktest.NodeTimeout {
			t.Errorf("Close took %v", d)
		}
		close(hang)
		locktest.WantErr(t, client.Close(), nil)
	})
}

func TestShutdown_HoldsLockUntilFunctionReturns(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		plain := locktest.Acquire(t, c.Mutex("plain"))
		ended := startJob(t, c, 3*ttl)
		go func() {
			time.Sleep(ms)
			locktest.WantEnded(t, plain, redlock.ErrClosed) // released at once
			if l, err := cl.Client().Mutex("plain").TryAcquire(t.Context()); err != nil {
				t.Errorf("a lease from Acquire waits for a function: %v", err)
			} else {
				_ = l.Release(context.Background())
			}
		}()
		next := make(chan time.Duration, 1)
		began := time.Now()
		go func() {
			if _, err := cl.Client().Mutex("job").Acquire(t.Context()); err != nil {
				t.Error(err)
			}
			next <- time.Since(began)
		}()
		locktest.WantElapsed(t, 3*ttl, func() { locktest.WantErr(t, c.Shutdown(t.Context()), nil) })
		locktest.WantErr(t, <-ended, nil)
		if d := <-next; d < 3*ttl || d > 3*ttl+time.Second {
			t.Errorf("the next holder acquired after %v, the function ran for %v", d, 3*ttl)
		}
	})
}

func TestShutdown_HungFunctionHoldsLockForTTL(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		ended := startJob(t, c, time.Minute)
		err := c.Close()
		locktest.WantErr(t, err, context.DeadlineExceeded)
		if !strings.Contains(err.Error(), `"job"`) || !strings.Contains(err.Error(), ttl.String()) {
			t.Errorf("the error does not name the lock and its TTL: %v", err)
		}
		if _, err := cl.Client().Mutex("job").TryAcquire(t.Context()); !errors.Is(err, redlock.ErrNotAcquired) {
			t.Errorf("the lock is free while the function runs: %v", err)
		}
		locktest.WantElapsed(t, 0, func() { locktest.WantErr(t, c.Close(), nil) })
		began := time.Now()
		locktest.Acquire(t, cl.Client().Mutex("job"))
		if d := time.Since(began); d > ttl {
			t.Errorf("the lock is free only after %v", d)
		}
		locktest.WantErr(t, <-ended, redlock.ErrClosed)
	})
}

func TestShutdown_FromLockedFunction(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		err := redlock.Do(t.Context(), c.Mutex("job"), func(ctx context.Context) error { return c.Shutdown(ctx) })
		if err != nil && !errors.Is(err, redlock.ErrClosed) {
			t.Error(err)
		}
		cl.WantFree()
	})
}

func TestShutdown_ReportsFailedRelease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		go func() {
			_ = redlock.Do(t.Context(), c.Mutex("a"), func(ctx context.Context) error { <-ctx.Done(); return nil })
		}()
		synctest.Wait()
		c.Inject(locktest.Disconnect)
		err := c.Shutdown(t.Context())
		cl.WantLocks(3)
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
	})
}

func TestShutdown_WaitsAfterLeaseLoss(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c, returned := cl.Client(), make(chan struct{})
		go func() {
			_ = redlock.Do(t.Context(), c.Mutex("a", redlock.WithMaxHold(time.Second)), func(context.Context) error {
				defer close(returned)
				time.Sleep(3 * time.Second)
				return nil
			})
		}()
		time.Sleep(2 * time.Second)
		locktest.WantErr(t, c.Shutdown(t.Context()), nil)
		locktest.WantElapsed(t, 0, func() { <-returned })
	})
}

func TestShutdown_ReportsRunningFunctionAfterLeaseLoss(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithMaxHold(time.Second))
		err := redlock.Do(t.Context(), c.Mutex("a"), func(ctx context.Context) error {
			<-ctx.Done()
			return c.Close()
		})
		locktest.WantErr(t, err, context.DeadlineExceeded)
	})
}

func TestShutdown_ReportsConcurrentRelease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		l := locktest.Acquire(t, c.Mutex("a"))
		c.Inject(locktest.DropReply)
		go func() { _ = l.Release(t.Context()) }()
		synctest.Wait()
		locktest.WantErr(t, c.Shutdown(t.Context()), redlock.ErrNoQuorum)
	})
}

func TestShutdown_StartsNoFunction(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locker := hookedLocker{c.Mutex("a"), func(l *redlock.Lease) error {
			c.Inject(locktest.DropReply)
			go func() { _ = l.Verify(t.Context()) }() // delays the release by Shutdown
			synctest.Wait()
			go func() { _ = c.Close() }()
			synctest.Wait()
			return nil
		}}
		locktest.WantErr(t, redlock.Do(t.Context(), locker, func(context.Context) error {
			t.Error("the function runs under a lock that Shutdown is releasing")
			return nil
		}), redlock.ErrClosed)
		time.Sleep(ttl)
	})
}

// A user-supplied client may block forever. Shutdown still returns and releases the locks on the reachable masters.
func TestShutdown_IgnoresHungUserClient(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	clients := make([]wrappedClient, len(servers))
	for i, s := range servers {
		clients[i] = wrappedClient{redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: -1})}
		t.Cleanup(func() { _ = clients[i].Close() })
	}
	c, err := redlock.New(clients, locktest.WithRedisTimeout)
	locktest.WantErr(t, err, nil)
	l := locktest.AcquireOnAll(t, c.Mutex("x"), servers)
	servers[0].Freeze()
	defer servers[0].Thaw()
	ended := make(chan error, 1)
	go func() { ended <- c.Shutdown(context.Background()) }()
	select {
	case err := <-ended:
		locktest.WantErr(t, err, nil)
	case <-time.After(30 * time.Second):
		t.Fatal("it waits")
	}
	locktest.WantErr(t, context.Cause(l.Context()), redlock.ErrClosed)
	locktest.AwaitNoLocks(t, servers[1:])
}

var errUncleanEnd = errors.New("an unclean end")

type slowClosingNode struct {
	*locktest.Link
	served int
}

func (n *slowClosingNode) Serve(ctx context.Context) error {
	n.served++
	<-ctx.Done()
	time.Sleep(time.Second)
	return errUncleanEnd
}

// startJob runs a function under mutex "job" and returns once it has started. The function outlives its context by the
// given time.
func startJob(t *testing.T, c *locktest.Client, on time.Duration) (ended <-chan error) {
	t.Helper()
	began, result := make(chan struct{}), make(chan error, 1)
	go func() {
		result <- redlock.Do(t.Context(), c.Mutex("job"), func(ctx context.Context) error {
			close(began)
			<-ctx.Done()
			if cause := context.Cause(ctx); !errors.Is(cause, redlock.ErrClosed) {
				t.Errorf("the function's context ends with %v", cause)
			}
			time.Sleep(on)
			return nil
		})
	}()
	<-began
	return result
}

// wrappedClient is a user-defined client type, which the library uses as is.
type wrappedClient struct{ *redis.Client }
