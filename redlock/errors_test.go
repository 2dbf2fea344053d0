package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// I7: errors.Is distinguishes every kind of failure.
func TestError_MatchesExactlyItsClasses(t *testing.T) {
	for _, s := range errorCases() {
		t.Run(s.name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				err := s.fail(t, cl, cl.Client())
				want := map[string]bool{}
				for _, c := range s.want {
					want[c] = true
				}
				for name, class := range errorClasses {
					if name == "node" && !want[name] {
						continue // a minority's error may be included
					}
					if errors.Is(err, class) != want[name] {
						t.Errorf("%v: matches %q: %v", err, name, !want[name])
					}
				}
				var e *redlock.Error
				if !errors.As(err, &e) {
					t.Fatalf("%T is no *Error", err)
				}
				if wantName := map[bool]string{true: "", false: "a"}[s.op == "shutdown"]; e.Op != s.op || e.Name != wantName {
					t.Errorf("op %q of %q, want %q of %q", e.Op, e.Name, s.op, wantName)
				}
				if !strings.Contains(err.Error(), s.op) {
					t.Errorf("%v does not name the operation", err)
				}
			})
		})
	}
}

func TestError_ListsVotesInOrder(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.SetLock(t, cl.Nodes[0], "a", "the-holders-secret", time.Hour)
		c.Links[1].Inject(locktest.Reply(node.Failed(locktest.ErrReplyLost, false)))
		cl.Nodes[2].Freeze()
		_, err := c.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrNotAcquired))
		var e *redlock.Error
		if !errors.As(err, &e) || len(e.Votes) != 3 {
			t.Fatalf("%#v", err)
		}
		for i, want := range []redlock.Vote{redlock.VoteRefused, redlock.VoteUnknown, redlock.VoteUnknown} {
			v := e.Votes[i]
			if v.Node != cl.Nodes[i].String() || v.Vote != want || (v.Reason != "") != (want == redlock.VoteRefused) ||
				(v.Err != nil) != (want == redlock.VoteUnknown) {
				t.Errorf("vote %d is %+v, want %s", i, v, want)
			}
			if !strings.Contains(err.Error(), v.Node) {
				t.Errorf("%v does not name %s", err, v.Node)
			}
		}
		if !errors.Is(e.Votes[1].Err, locktest.ErrReplyLost) || !errors.Is(err, locktest.ErrReplyLost) {
			t.Errorf("%v does not wrap the error of n2", err)
		}
		if strings.Contains(fmt.Sprintf("%v %+v", err, e.Votes), "the-holders-secret") {
			t.Errorf("%v exposes the holder", err)
		}
	})
}

func TestError_PermanentFailsFast(t *testing.T) {
	denied := locktest.Reply(node.Failed(locktest.ErrReplyLost, true))
	t.Run("majority fails fast", func(t *testing.T) {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			c := cl.Client()
			c.Links[0].Inject(denied)
			c.Links[2].Inject(denied)
			locktest.WantElapsed(t, 0, func() {
				_, err := c.Mutex("a").Acquire(t.Context())
				locktest.WantErr(t, err, redlock.ErrNoQuorum)
				locktest.WantErr(t, err, locktest.ErrReplyLost)
			})
			if n := len(c.Links[1].Sent(node.Acquire)); n != 1 {
				t.Errorf("%d attempts", n)
			}
			cl.WantFree()
		})
	})
	t.Run("minority is tolerated", func(t *testing.T) {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			c := cl.Client()
			c.Links[0].Inject(denied)
			l := locktest.Acquire(t, c.Mutex("a"))
			locktest.WantErr(t, l.Extend(t.Context(), ttl), nil)
			locktest.Release(t, l)
		})
	})
	t.Run("minority plus outage is retried", func(t *testing.T) {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			cl.Options = locktest.Unguarded
			c := cl.Client()
			c.Links[0].Inject(denied)
			cl.Nodes[1].Stop()
			time.AfterFunc(10*time.Second, cl.Nodes[1].Start)
			locktest.Acquire(t, c.Mutex("a"))
		})
	})
}

// The ID would allow the reader to release the lock.
func TestError_NamesHolderWithoutID(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		for _, l := range []redlock.Locker{c.Mutex("a"), c.RWMutex("a").Writer(), c.Semaphore("a", 1)} {
			lease := locktest.Acquire(t, l)
			_, err := l.TryAcquire(t.Context())
			host, hostErr := os.Hostname()
			if want := fmt.Sprintf("held by %s (pid %d)", host, os.Getpid()); hostErr != nil ||
				!strings.Contains(err.Error(), want) {
				t.Errorf("%v, want %q", err, want)
			}
			if strings.Contains(err.Error(), lease.Holder()) {
				t.Errorf("the error exposes the holder ID: %v", err)
			}
			locktest.Release(t, lease)
		}
		held := locktest.Acquire(t, cl.Client(redlock.WithLabel("web-3")).Mutex("a"))
		_, err := c.Mutex("a").TryAcquire(t.Context())
		if !strings.Contains(err.Error(), "held by web-3 for up to 10s") {
			t.Error(err)
		}
		locktest.Release(t, held)
		locktest.Acquire(t, cl.Client(redlock.WithLabel("")).Mutex("a"))
		if _, err = c.Mutex("a").TryAcquire(t.Context()); !strings.Contains(err.Error(), "held by somebody else for up to 10s") {
			t.Error(err)
		}
	})
}

func TestError_LeaseLossNamesOutage(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		c := cl.Client(log.Option())
		l := locktest.Acquire(t, c.Mutex("a", redlock.WithTTL(10*time.Second), redlock.WithAutoExtend(true)))
		cl.Nodes[0].Stop()
		cl.Nodes[1].Freeze()
		<-l.Context().Done()
		for what, err := range map[string]error{"cause": context.Cause(l.Context()), "release": l.Release(t.Context())} {
			locktest.WantErr(t, err, redlock.ErrLeaseLost)
			locktest.WantErr(t, err, redlock.ErrNoQuorum)
			var e *redlock.Error
			if !errors.As(err, &e) || len(e.Votes) != 3 || e.Votes[0].Err == nil || e.Votes[1].Err == nil {
				t.Errorf("%s: the error lacks the votes: %v", what, err)
			}
			for _, want := range []string{
				"its time ran out",
				"extensions had failed",
				"n1: unknown, connection refused",
				"n2: unknown, no answer within",
			} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("%s: %v does not contain %q", what, err, want)
				}
			}
		}
		if got := strings.Join(log.Since(0), "\n"); strings.Count(got, "lease lost") != 1 ||
			!strings.Contains(got, `name=a reason="its time ran out`) {
			t.Errorf("logged %s", got)
		}
	})
}

func TestError_TimeoutNamesMasterAndCPU(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		l := locktest.Acquire(t, c.Mutex("a"))
		c.Inject(locktest.Only(node.Verify, locktest.Latency(time.Second)))
		if err := l.Verify(t.Context()); err == nil || !strings.Contains(err.Error(), "the master and the CPU load of this process") {
			t.Error(err)
		}
		time.Sleep(time.Second)
	})
}

// The error names a holder even if other waiters are ahead or the lock is shared.
func TestError_NamesHolderOfContendedLock(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		web, other := cl.Client(redlock.WithLabel("web-3")), cl.Client(redlock.WithLabel("web-4"))
		for name, tt := range map[string]struct {
			lock func(c *redlock.Client, name string) redlock.Locker
			want string
		}{
			"mutex": {func(c *redlock.Client, name string) redlock.Locker { return c.Mutex(name) }, "held by web-3 for"},
			"fair": {
				func(c *redlock.Client, name string) redlock.Locker { return c.Mutex(name, redlock.WithFair(true)) },
				"held by web-3 for",
			},
			"one permit": {
				func(c *redlock.Client, name string) redlock.Locker { return c.Semaphore(name, 1) },
				"held by web-3 for",
			},
			"permits": {
				func(c *redlock.Client, name string) redlock.Locker { return c.Semaphore(name, 2) },
				"held by web-3 and others for",
			},
			"writer": {
				func(c *redlock.Client, name string) redlock.Locker { return c.RWMutex(name).Writer() },
				"held by web-3 for",
			},
		} {
			locktest.Acquire(t, tt.lock(web.Client, name))
			if name == "permits" {
				locktest.Acquire(t, tt.lock(web.Client, name))
			}
			errs := make(chan error)
			for range 3 {
				go func() {
					ctx, cancel := context.WithTimeout(t.Context(), ttl/4)
					defer cancel()
					_, err := tt.lock(other.Client, name).Acquire(ctx)
					errs <- err
				}()
			}
			for range 3 {
				if err := <-errs; !errors.Is(err, redlock.ErrNotAcquired) || !strings.Contains(err.Error(), tt.want) {
					t.Errorf("%s: %v does not contain %q", name, err, tt.want)
				}
			}
		}
		readers := cl.Client(redlock.WithLabel("web-5")).RWMutex("read").Reader()
		locktest.Acquire(t, readers)
		locktest.Acquire(t, readers)
		if _, err := other.RWMutex("read").Writer().TryAcquire(t.Context()); !strings.Contains(err.Error(), "held by web-5 and others for") {
			t.Errorf("writer's error: %v", err)
		}
	})
}

func TestError_KeepsOnlyFirstOfLongNames(t *testing.T) {
	for _, size := range []int{199, 200, 201, redlock.MaxNameLen} {
		first := strings.Repeat("a", size)
		for name, want := range map[string]string{
			first: first,
			first + strings.Repeat(","+strings.Repeat("b", size), 999): first + " and 999 more",
		} {
			if got := (&redlock.Error{Op: "acquire", Name: name}).Error(); got != `redlock: acquire "`+want+`": ` {
				t.Errorf("a first name of %d bytes: got %d bytes: %.600s", size, len(got), got)
			}
		}
	}
}

func TestDowngrade_ErrorIsShortForLargeGroup(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		c, long := cl.Client(), strings.Repeat("a", redlock.MaxNameLen-1)
		err := c.RWMutex("a").Downgrade(t.Context(), locktest.Acquire(t, c.Group([]string{long + "1", long + "2", long + "3"})))
		if err == nil || !strings.Contains(err.Error(), long+"1 and 2 more") {
			t.Errorf("got %v, want only the first name", err)
		}
	})
}

func TestError_ShortForLargeGroup(t *testing.T) {
	locktest.SkipIfShort(t)
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		names := make([]string, redlock.MaxNames)
		for i := range names {
			names[i] = fmt.Sprintf("article-%04d", i)
		}
		c := cl.Client()
		locktest.Acquire(t, c.Mutex(names[500]))
		_, err := c.Group(names).TryAcquire(t.Context())
		for _, want := range []string{`acquire "article-0000,article-0001,`, "more", `"article-0500" is held by`} {
			if len(err.Error()) > 1000 || !strings.Contains(err.Error(), want) {
				t.Errorf("error of %d bytes, want it short and containing %q: %.1000v", len(err.Error()), want, err)
			}
		}
		var e *redlock.Error
		if !errors.As(err, &e) || e.Name != strings.Join(names, ",") {
			t.Error("the error's fields have the wrong names")
		}
	})
}

// errorClasses lists the sentinels that callers can match.
var errorClasses = map[string]error{
	"not acquired": redlock.ErrNotAcquired,
	"no quorum":    redlock.ErrNoQuorum,
	"lost":         redlock.ErrLeaseLost,
	"released":     redlock.ErrReleased,
	"wait":         redlock.ErrWaitExpired,
	"attempts":     redlock.ErrAttemptsExhausted,
	"closed":       redlock.ErrClosed,
	"invalid":      redlock.ErrInvalid,
	"canceled":     context.Canceled,
	"deadline":     context.DeadlineExceeded,
	"cause":        errCause,
	"node":         locktest.ErrReplyLost,
}

// An errorCase is a failure scenario and the classes that its error matches.
type errorCase struct {
	name string
	op   string
	fail func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error
	want []string
}

func errorCases() []errorCase {
	try := func(t *testing.T, c *locktest.Client, opts ...redlock.Option) error {
		t.Helper()
		_, err := c.Mutex("a", opts...).TryAcquire(t.Context())
		return err
	}
	wait := func(ctx context.Context, c *locktest.Client, opts ...redlock.Option) error {
		_, err := c.Mutex("a", opts...).Acquire(ctx)
		return err
	}
	broken, denied := locktest.Reply(node.Failed(locktest.ErrReplyLost,
		false)), locktest.Reply(node.Failed(locktest.ErrReplyLost, true))
	once := redlock.WithRetry(redlock.RetryPolicy{Attempts: 1})
	return []errorCase{
		{"held", "acquire", func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error {
			locktest.Hold(t, cl)
			return try(t, c)
		}, []string{"not acquired"}},
		{
			"outage",
			"acquire",
			func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error { c.Inject(broken); return try(t, c) },
			[]string{"no quorum", "node"},
		},
		{"one held, one down, one free", "acquire", func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error {
			locktest.SetLock(t, cl.Nodes[0], "a", "foreign", time.Hour)
			c.Links[1].Inject(broken)
			return try(t, c)
		}, []string{"not acquired", "node"}},
		{"two held, one down", "acquire", func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error {
			locktest.Hold(t, cl)
			c.Links[2].Inject(broken)
			return try(t, c)
		}, []string{"not acquired"}},
		{"one held, two down", "acquire", func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error {
			locktest.Hold(t, cl)
			c.Links[0].Inject(broken)
			c.Links[1].Inject(broken)
			return try(t, c)
		}, []string{"no quorum", "node"}},
		{"wait expired, held", "acquire", func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error {
			locktest.Hold(t, cl)
			return wait(t.Context(), c, redlock.WithWait(time.Second))
		}, []string{"not acquired", "wait"}},
		{"wait expired, outage", "acquire", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			c.Inject(broken)
			return wait(t.Context(), c, redlock.WithWait(time.Second))
		}, []string{"no quorum", "wait", "node"}},
		{"attempts exhausted, held", "acquire", func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error {
			locktest.Hold(t, cl)
			return wait(t.Context(), c, once)
		}, []string{"not acquired", "attempts"}},
		{"attempts exhausted, outage", "acquire", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			c.Inject(broken)
			return wait(t.Context(), c, once)
		}, []string{"no quorum", "attempts", "node"}},
		{"canceled, held", "acquire", func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error {
			locktest.Hold(t, cl)
			ctx, cancel := context.WithCancel(t.Context())
			time.AfterFunc(time.Second, cancel)
			return wait(ctx, c)
		}, []string{"not acquired", "canceled"}},
		{"canceled with a cause, held", "acquire", func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error {
			locktest.Hold(t, cl)
			ctx, cancel := context.WithCancelCause(t.Context())
			time.AfterFunc(time.Second, func() { cancel(errCause) })
			return wait(ctx, c)
		}, []string{"not acquired", "canceled", "cause"}},
		{"deadline, outage", "acquire", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			c.Inject(broken)
			ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, errCause)
			defer cancel()
			return wait(ctx, c)
		}, []string{"no quorum", "deadline", "cause", "node"}},
		{"permanent", "acquire", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			c.Inject(denied)
			return wait(t.Context(), c)
		}, []string{"no quorum", "node"}},
		{
			"closed",
			"acquire",
			func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error { _ = c.Close(); return try(t, c) },
			[]string{"closed"},
		},
		{"closed while waiting", "acquire", func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error {
			locktest.Hold(t, cl)
			time.AfterFunc(time.Second, func() { _ = c.Close() })
			return wait(t.Context(), c)
		}, []string{"closed", "not acquired"}},
		{"invalid", "acquire", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			return try(t, c, redlock.WithTTL(1))
		}, []string{"invalid"}},
		{"extend: invalid", "extend", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			return locktest.Acquire(t, c.Mutex("a")).Extend(t.Context(), 1)
		}, []string{"invalid"}},
		{"extend: permanent", "extend", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			l := locktest.Acquire(t, c.Mutex("a"))
			c.Inject(denied)
			return l.Extend(t.Context(), ttl)
		}, []string{"no quorum", "node"}},
		{"extend: lost", "extend", func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error {
			l := locktest.Acquire(t, c.Mutex("a"))
			locktest.Wipe(cl.Nodes)
			return l.Extend(t.Context(), ttl)
		}, []string{"lost"}},
		{"extend: deadline, outage", "extend", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			l := locktest.Acquire(t, c.Mutex("a"))
			c.Inject(broken)
			ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, errCause)
			defer cancel()
			return l.Extend(ctx, ttl)
		}, []string{"no quorum", "deadline", "cause", "node"}},
		{"extend: released", "extend", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			l := locktest.Acquire(t, c.Mutex("a"))
			locktest.Release(t, l)
			return l.Extend(t.Context(), ttl)
		}, []string{"released"}},
		{"extend: closed", "extend", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			l := locktest.Acquire(t, c.Mutex("a"))
			_ = c.Close()
			return l.Extend(t.Context(), ttl)
		}, []string{"closed"}},
		{"verify: outage", "verify", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			l := locktest.Acquire(t, c.Mutex("a"))
			c.Inject(broken)
			return l.Verify(t.Context())
		}, []string{"no quorum", "node"}},
		{"verify: lost", "verify", func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error {
			l := locktest.Acquire(t, c.Mutex("a"))
			locktest.Wipe(cl.Nodes)
			return l.Verify(t.Context())
		}, []string{"lost"}},
		{"release: outage", "release", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			l := locktest.Acquire(t, c.Mutex("a"))
			c.Inject(broken)
			return l.Release(t.Context())
		}, []string{"no quorum", "node"}},
		{"release: lost", "release", func(t *testing.T, cl *locktest.Cluster, c *locktest.Client) error {
			l := locktest.Acquire(t, c.Mutex("a"))
			locktest.Wipe(cl.Nodes)
			return l.Release(t.Context())
		}, []string{"lost"}},
		{"release: again", "release", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			l := locktest.Acquire(t, c.Mutex("a"))
			locktest.Release(t, l)
			return l.Release(t.Context())
		}, []string{"released"}},
		{"shutdown: outage", "shutdown", func(t *testing.T, _ *locktest.Cluster, c *locktest.Client) error {
			locktest.Acquire(t, c.Mutex("a"))
			c.Inject(broken)
			return c.Shutdown(t.Context())
		}, []string{"no quorum", "node"}},
	}
}

// A cause of cancellation can be the error of another call, as with errgroup.
func TestErrHeld_IsOnlyAboutThisLock(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.Acquire(t, c.Mutex("held"))
		_, held := c.Mutex("held").TryAcquire(t.Context())
		locktest.WantErr(t, held, redlock.ErrHeld, locktest.Not(redlock.ErrUndecided))

		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(held)
		_, err := c.Mutex("free").Acquire(ctx)
		locktest.WantErr(t, err, context.Canceled, locktest.Not(redlock.ErrHeld))

		_, err = c.Mutex("free", redlock.WithFence(failingGuard{held})).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNotFenced, locktest.Not(redlock.ErrHeld))
	})
}

type failingGuard struct{ err error }

func (g failingGuard) Check(context.Context, string, fencing.Token) error { return g.err }
