package redlock_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// The function's error may concern other locks, so Lead must not mistake it for a loss of leadership.
func TestLead_ReturnsFunctionResult(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("a")
		for _, want := range []error{nil, errBody, redlock.ErrLeaseLost, redlock.ErrWaitExpired} {
			runs := 0
			err := redlock.Lead(t.Context(), m, func(context.Context) error {
				runs++
				if runs > 1 {
					return errors.New("it runs again")
				}
				time.Sleep(5 * ttl)
				return want
			})
			if err != want { //nolint:errorlint // unchanged
				t.Errorf("Lead = %v, want %v", err, want)
			}
			cl.WantFree()
		}
	})
}

func TestLead_CampaignsAfterLoss(t *testing.T) {
	tests := map[string]struct {
		opts []redlock.Option
		lose func(cl *locktest.Cluster)
	}{
		"majority wiped": {nil, func(cl *locktest.Cluster) { locktest.Wipe(cl.Majority()) }},
		"outage": {nil, func(cl *locktest.Cluster) {
			cl.Nodes[0].Stop()
			cl.Nodes[1].Freeze()
			time.AfterFunc(2*time.Minute, func() { cl.Nodes[0].Start(); cl.Nodes[1].Thaw() })
		}},
		"max hold":     {[]redlock.Option{redlock.WithMaxHold(time.Second)}, func(*locktest.Cluster) {}},
		"no extension": {[]redlock.Option{redlock.WithAutoExtend(false)}, func(*locktest.Cluster) {}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				cl.Options = locktest.Unguarded
				runs, running := 0, false
				err := redlock.Lead(t.Context(), cl.Client().Mutex("a", test.opts...), func(ctx context.Context) error {
					if running {
						t.Error("two terms overlap")
					}
					running = true
					defer func() { running = false }()
					runs++
					if runs == 4 {
						return errBody
					}
					test.lose(cl)
					<-ctx.Done()
					locktest.WantErr(t, context.Cause(ctx), redlock.ErrLeaseLost)
					time.Sleep(time.Minute) // slow to stop
					return errors.New("what comes of a loss")
				})
				locktest.WantErr(t, err, errBody, locktest.Not(redlock.ErrLeaseLost))
				if runs != 4 {
					t.Errorf("led %d times", runs)
				}
				cl.WantFree()
			})
		})
	}
}

// The function notices the new leader before the lease does.
func TestLead_CampaignsAfterLossOnRelease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		cl.Options = locktest.Unguarded
		runs := 0
		err := redlock.Lead(t.Context(), cl.Client().Mutex("a"), func(context.Context) error {
			runs++
			if runs == 1 {
				locktest.Wipe(cl.Majority())
				return fencing.ErrStale
			}
			return nil
		})
		locktest.WantErr(t, err, nil)
		if runs != 2 {
			t.Errorf("led %d times", runs)
		}
	})
}

// The locker's limits end one wait, not the campaign. The backoff between waits grows only during an outage, so that a
// free lock gets a leader promptly.
func TestLead_CampaignsAfterWaitLimit(t *testing.T) {
	limits := map[string]redlock.Option{
		"wait":     redlock.WithWait(50 * ms),
		"attempts": redlock.WithRetry(redlock.RetryPolicy{Attempts: 1}),
	}
	tests := map[string]struct {
		begin       func(t *testing.T, cl *locktest.Cluster) (end func())
		least, most int           // attempts in a minute
		soon        time.Duration // maximum delay once the lock is available
	}{
		"held": {func(t *testing.T, cl *locktest.Cluster) func() {
			held := locktest.Acquire(t, cl.Client().Mutex("a", redlock.WithAutoExtend(true)))
			return func() { locktest.Release(t, held) }
		}, 150, 1000, 400 * ms},
		"outage": {func(_ *testing.T, cl *locktest.Cluster) func() {
			cl.Nodes[0].Stop()
			cl.Nodes[1].Stop()
			return func() { cl.Nodes[0].Start(); cl.Nodes[1].Start() }
		}, 100, 130, time.Second},
	}
	for limit, opt := range limits {
		for name, test := range tests {
			t.Run(limit+" "+name, func(t *testing.T) {
				locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
					cl.Options = locktest.Unguarded
					c := cl.Client()
					end := test.begin(t, cl)
					time.AfterFunc(time.Minute, func() {
						if n := len(c.Links[2].Sent(node.Acquire)); n < test.least || n > test.most {
							t.Errorf("%d attempts in a minute, want %d to %d", n, test.least, test.most)
						}
						end()
					})
					d := locktest.Elapsed(func() {
						locktest.WantErr(t, redlock.Lead(t.Context(), c.Mutex("a", opt), locktest.Noop), nil)
					})
					if d < time.Minute || d > time.Minute+test.soon {
						t.Errorf("became leader after %v", d)
					}
				})
			})
		}
	}
}

func TestLead_HonorsContext(t *testing.T) {
	held := func(t *testing.T, cl *locktest.Cluster) {
		locktest.Acquire(t, cl.Client().Mutex("a", redlock.WithAutoExtend(true)))
	}
	tests := map[string]struct {
		prepare func(t *testing.T, cl *locktest.Cluster)
		opt     redlock.Option
		want    error
	}{
		"leading": {func(*testing.T, *locktest.Cluster) {}, nil, errBody},
		"waiting": {held, nil, context.Canceled},
		"pausing": {held, redlock.WithRetry(redlock.RetryPolicy{Attempts: 1}), context.Canceled},
		"losing":  {func(*testing.T, *locktest.Cluster) {}, redlock.WithMaxHold(time.Minute), context.Canceled},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				test.prepare(t, cl)
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(time.Minute, cancel)
				locktest.WantElapsed(t, time.Minute, func() {
					locktest.WantErr(t, redlock.Lead(ctx, cl.Client().Mutex("a", test.opt), func(ctx context.Context) error {
						<-ctx.Done()
						return errBody
					}), test.want)
				})
			})
		})
	}
}

// The loss of an outer lease cancels the context, so Lead must not campaign again.
func TestLead_EndsWithOuterLease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		locktest.Acquire(t, cl.Client().Mutex("inner", redlock.WithAutoExtend(true)))
		c := cl.Client()
		locktest.WantElapsed(t, time.Minute, func() {
			_ = redlock.Do(t.Context(), c.Mutex("outer", redlock.WithMaxHold(time.Minute)), func(ctx context.Context) error {
				err := redlock.Lead(ctx, c.Mutex("inner"), locktest.Noop)
				locktest.WantErr(t, err, context.Canceled)
				locktest.WantErr(t, err, redlock.ErrLeaseLost)
				return err
			})
		})
	})
}

func TestLead_ReturnsPermanentErrors(t *testing.T) {
	tests := map[string]struct {
		name string
		opt  redlock.Option
		want error
		harm func(c *locktest.Client)
	}{
		"invalid": {"", nil, redlock.ErrInvalid, func(*locktest.Client) {}},
		"closed":  {"a", nil, redlock.ErrClosed, func(c *locktest.Client) { _ = c.Close() }},
		"wrong password": {
			"a",
			redlock.WithWait(time.Hour),
			redlock.ErrNoQuorum,
			func(c *locktest.Client) { c.Inject(locktest.Reply(node.Failed(locktest.ErrReplyLost, true))) },
		},
		"refused token": {"a", redlock.WithFence(rejectingGuard{}), redlock.ErrNotFenced, func(*locktest.Client) {}},
		"self-deadlock": {"outer", nil, redlock.ErrWouldDeadlock, func(*locktest.Client) {}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client()
				err := redlock.Do(t.Context(), cl.Client().Mutex("outer"), func(ctx context.Context) error {
					test.harm(c)
					return redlock.Lead(ctx, c.Mutex(test.name, test.opt), func(context.Context) error {
						t.Error("it leads")
						return nil
					})
				})
				locktest.WantErr(t, err, test.want)
			})
		})
	}
}

// A restarted master may get its ACL users late. Credentials that have worked before can work again.
func TestLead_OutlastsRejectionAfterQuorum(t *testing.T) {
	for _, n := range []int{1, 3} {
		locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
			leader, standby := cl.Client(), cl.Client()
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			back := time.Now().Add(time.Minute)
			var candidates sync.WaitGroup
			for _, c := range []*locktest.Client{leader, standby} {
				candidates.Go(func() {
					err := redlock.Lead(ctx, c.Mutex("a"), func(ctx context.Context) error {
						if time.Now().Before(back) {
							<-ctx.Done()
						}
						return errBody
					})
					locktest.WantErr(t, err, errBody)
				})
				synctest.Wait()
				c.Inject(locktest.Reply(node.Failed(locktest.ErrReplyLost, true)))
				time.AfterFunc(time.Until(back), func() { c.Inject(nil) })
			}
			candidates.Wait()
		})
	}
}

func TestLead_EndsOnClose(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		leader, next := cl.Client(), cl.Client()
		ended := make(chan error, 2)
		for _, c := range []*locktest.Client{leader, next} {
			go func() {
				ended <- redlock.Lead(t.Context(), c.Mutex("a"), func(ctx context.Context) error {
					<-ctx.Done()
					return context.Cause(ctx)
				})
			}()
			synctest.Wait()
		}
		for _, c := range []*locktest.Client{next, leader} {
			locktest.WantErr(t, c.Close(), nil)
			locktest.WantErr(t, <-ended, redlock.ErrClosed)
		}
		cl.WantFree()
	})
}

func TestLead_ReleasesOnPanic(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		defer func() {
			if r := recover(); r != "value" {
				t.Errorf("recovered %v", r)
			}
			cl.WantFree()
		}()
		_ = redlock.Lead(t.Context(), cl.Client().Mutex("a"), func(context.Context) error { panic("value") })
	})
}

func TestLead_RetriesUnknownErrors(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		back := time.Now().Add(time.Minute)
		locker := hookedLocker{cl.Client().Mutex("a"), func(l *redlock.Lease) error {
			if time.Now().After(back) {
				return nil
			}
			locktest.Release(t, l)
			return locktest.ErrReplyLost
		}}
		locktest.WantErr(t, redlock.Lead(t.Context(), locker, locktest.Noop), nil)
	})
}

// A partitioned leader stops before its successor starts, and leads again when the successor resigns.
func TestLead_FailsOverOnPartition(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	urls := redistest.URLs(servers)
	var ways []*redistest.SlowProxy
	for i, s := range servers[:2] {
		ways = append(ways, redistest.NewSlowProxy(t, s.Addr))
		urls[i] = "redis://" + ways[i].Addr
	}
	soon := []redlock.ClientOption{redlock.WithTTL(time.Second), redlock.WithNodeTimeout(300 * time.Millisecond)}
	first, second := locktest.OpenURLs(t, urls, soon...), locktest.Open(t, servers, soon...)

	var last atomic.Pointer[redlock.Lease]
	stand := func(c *redlock.Client) (leads func() bool, stop func()) {
		ctx, cancel := context.WithCancel(t.Context())
		var leading atomic.Bool
		ended := make(chan error, 1)
		go func() {
			ended <- redlock.Lead(ctx, c.Mutex("x"), func(ctx context.Context) error {
				lease, _ := redlock.FromContext(ctx)
				if before := last.Swap(lease); before != nil && before.Validity() > 0 && lease.Validity() > 0 {
					t.Error("two lead")
				}
				leading.Store(true)
				defer leading.Store(false)
				<-ctx.Done()
				return ctx.Err()
			})
		}()
		return leading.Load, func() {
			cancel()
			locktest.WantErr(t, <-ended, context.Canceled)
		}
	}
	firstLeads, stopFirst := stand(first)
	redistest.Eventually(t, "the first leads", firstLeads)
	secondLeads, stopSecond := stand(second)
	for _, way := range ways {
		way.Set(2 * time.Second)
	}
	redistest.Eventually(t, "the second leads", secondLeads)
	for _, way := range ways {
		way.Set(0)
	}
	stopSecond()
	redistest.Eventually(t, "the first leads again", firstLeads)
	stopFirst()
	locktest.AwaitNoLocks(t, servers)
}

// rejectingGuard rejects every token.
type rejectingGuard struct{}

func (rejectingGuard) Check(context.Context, string, fencing.Token) error { return fencing.ErrStale }

// No wait corrects a name, and the masters are not at fault.
func TestLead_ReturnsBadNameAfterQuorum(t *testing.T) {
	t.Parallel()
	plain := redistest.Start(t, 3)
	for _, s := range plain[1:] {
		s.DB.HSet(t.Context(), "lock:a", "field", "value")
	}
	slotted, _ := redistest.StartCluster(t, 1)
	for reply, servers := range map[string][]*redistest.Server{"WRONGTYPE": plain, "CROSSSLOT": slotted} {
		var events locktest.Recorder
		c := locktest.Open(t, servers, redlock.WithObserver(events.Observe))
		locktest.Release(t, locktest.Acquire(t, c.Mutex("first")))
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		err := redlock.Lead(ctx, c.Group([]string{"a", "b"}), locktest.Noop)
		cancel()
		locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(context.DeadlineExceeded))
		_ = c.Close()
		blame := locktest.FilterEvents[redlock.NodeEvent](events.Events)
		if !strings.Contains(err.Error(), reply) || len(blame) > 0 {
			t.Errorf("%s: %v, and the events %v", reply, err, blame)
		}
	}
}
