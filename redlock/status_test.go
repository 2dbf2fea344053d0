package redlock_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/uuid"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestInspect_ReportsHolders(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithLabel("web-3"))
		rw := c.RWMutex("a")
		for _, tt := range []struct {
			what   string
			of     inspector
			take   redlock.Locker
			holds  int
			writes bool
			names  string
		}{
			{"mutex", c.Mutex("a"), c.Mutex("a"), 1, false, "[a]"},
			{"group", c.Group([]string{"a", "b"}), c.Group([]string{"b", "a"}), 1, false, "[a b]"},
			{"semaphore", c.Semaphore("a", 5), c.Semaphore("a", 5), 2, false, "[a]"},
			{"reader", rw, rw.Reader(), 2, false, "[a]"},
			{"writer", rw, rw.Writer(), 1, true, "[a]"},
		} {
			if s := inspect(t, tt.of); s.State != redlock.StateFree || len(s.Holders) != 0 || len(s.Nodes) != 3 {
				t.Errorf("free %s: %+v", tt.what, s)
			}
			began := time.Now()
			var leases []*redlock.Lease
			for range tt.holds {
				leases = append(leases, locktest.Acquire(t, tt.take))
				time.Sleep(time.Second)
			}
			s := inspect(t, tt.of)
			if s.State != redlock.StateFull || len(s.Holders) != tt.holds || s.Name != leases[0].Name() ||
				s.Token != leases[tt.holds-1].Token() {
				t.Errorf("%s: %+v", tt.what, s)
				continue
			}
			slices.SortFunc(s.Holders, func(a, b redlock.Holder) int { return cmp.Compare(a.TTL, b.TTL) })
			for i, h := range s.Holders {
				// IDs are monotonic, but the clock restarts in each bubble.
				since, ttl := began.Add(time.Duration(i)*time.Second), ttl-time.Duration(tt.holds-i)*time.Second
				var token fencing.Token
				if tt.what == "mutex" || tt.what == "group" {
					token = leases[i].Token()
				}
				if h.Label != "web-3" || h.Token != token || h.Since.Before(since) || h.TTL != ttl || h.Nodes != 3 ||
					h.Writes != tt.writes || fmt.Sprint(h.Names) != tt.names {
					t.Errorf("%s: holder %+v, since %v, want %v, TTL %v", tt.what, h, h.Since, since, ttl)
				}
			}
			for _, l := range leases {
				if strings.Contains(fmt.Sprintf("%+v", s), l.Holder()) {
					t.Errorf("%s: the status exposes the full holder ID: %+v", tt.what, s)
				}
				locktest.Release(t, l)
			}
		}
	})
}

func TestInspect_ReportsState(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		m := c.Mutex("a")
		l := locktest.Acquire(t, m)
		want := func(state redlock.State, nodes int, left time.Duration) {
			t.Helper()
			s := inspect(t, m)
			if s.State != state || s.Holders[0].Nodes != nodes || s.Holders[0].TTL != left {
				t.Errorf("%+v, want it %s on %d nodes for another %v", s, state, nodes, left)
			}
		}
		want(redlock.StateFull, 3, ttl)
		locktest.DeleteLock(t, cl.Nodes[0], l)
		want(redlock.StatePartial, 2, ttl)
		locktest.DeleteLock(t, cl.Nodes[1], l)
		want(redlock.StateSplit, 1, 0) // blocks no caller
		cl.Nodes[0].Set(locktest.Keys(t, "b").Lock, "foreign key without expiry")
		cl.Nodes[1].Set(locktest.Keys(t, "b").Lock, "foreign key without expiry")
		s := inspect(t, c.Mutex("b"))
		if h := s.Holders[0]; s.State != redlock.StatePartial || h.TTL >= 0 || h.Label != "" || !h.Since.IsZero() {
			t.Errorf("%+v", s)
		}
	})
}

// The counters may be those of another name of the group, or of an earlier holder.
func TestInspect_OmitsTokenOfOthers(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		locktest.Acquire(t, c.Mutex("a"))
		time.Sleep(time.Second)
		locktest.Release(t, locktest.Acquire(t, c.Mutex("b")))
		locktest.Settle()
		if h := inspect(t, c.Group([]string{"a", "b"})).Holders[0]; h.Token != 0 {
			t.Errorf("part of a group: %+v", h)
		}
		for _, n := range cl.Nodes {
			n.Set(locktest.Keys(t, "b").Lock, "foreign")
		}
		if h := inspect(t, c.Mutex("b")).Holders[0]; h.Token != 0 {
			t.Errorf("another library: %+v", h)
		}
	})
}

func TestInspect_CountsWaiters(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("a")
		l := locktest.Acquire(t, m)
		for range 3 {
			c := cl.Client()
			go func() { _ = redlock.Do(t.Context(), c.Mutex("a"), locktest.Noop) }()
		}
		time.Sleep(time.Second)
		if s := inspect(t, m); s.Waiting != 3 {
			t.Errorf("%+v, want 3 waiters", s)
		}
		locktest.Release(t, l)
		time.Sleep(time.Second)
		if s := inspect(t, m); s.Waiting != 0 || s.State != redlock.StateFree {
			t.Errorf("%+v, want no waiters", s)
		}
	})
}

func TestInspect_PartialResultDuringOutage(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client().Mutex("a")
		locktest.Acquire(t, m)
		cl.Nodes[1].Freeze()
		if s := inspect(t, m); s.State != redlock.StatePartial || s.Nodes[1].Err == nil || len(s.Nodes[0].Holders) != 1 {
			t.Errorf("%+v", s)
		}
		cl.Nodes[0].Stop()
		s, err := m.Inspect(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		if s == nil || s.State != redlock.StateSplit || s.Nodes[0].Err == nil {
			t.Errorf("%+v", s)
		}
		locktest.WantErr(t, m.ForceRelease(t.Context(), s.Holders[0].ID), redlock.ErrNoQuorum)
		cl.Nodes[0].Start()
		cl.Nodes[1].Thaw()
		locktest.WantErr(t, m.ForceRelease(t.Context(), s.Holders[0].ID), nil) // now on every node
		locktest.Release(t, locktest.Acquire(t, m))
	})
}

func TestForceRelease_RemovesInspectedHolder(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		rw := c.RWMutex("a")
		for _, tt := range []struct {
			what string
			of   inspector
			take redlock.Locker
		}{
			{"mutex", c.Mutex("a"), c.Mutex("a")},
			{"group", c.Group([]string{"a", "b"}), c.Group([]string{"a", "b"})},
			{"semaphore", c.Semaphore("a", 1), c.Semaphore("a", 1)},
			{"reader", rw, rw.Reader()},
			{"writer", rw, rw.Writer()},
		} {
			l := locktest.Acquire(t, tt.take)
			seen := inspect(t, tt.of).Holders[0]
			locktest.WantErr(t, tt.of.ForceRelease(t.Context(), seen.ID), nil)
			locktest.WantErr(t, l.Extend(t.Context(), ttl), redlock.ErrLeaseLost)
			next := locktest.Acquire(t, tt.take)
			locktest.WantErr(t, tt.of.ForceRelease(t.Context(), seen.ID), redlock.ErrReleased)
			locktest.WantErr(t, next.Verify(t.Context()), nil)
			locktest.Release(t, next)
		}
		cl.WantFree()
	})
}

// The operator reaches only the first master. The second merely loses the lock, so an extension restores it there.
func TestForceRelease_PreventsRepair(t *testing.T) {
	for kind, newLock := range locktest.AllKinds() {
		locktest.Run(t, 5, func(t *testing.T, cl *locktest.Cluster) {
			c, operator := cl.Client(), cl.Client()
			inspectorOf := func(c *locktest.Client) inspector {
				if lock, ok := newLock(c.Client).(inspector); ok {
					return lock
				}
				return c.RWMutex("a")
			}
			l := locktest.Acquire(t, newLock(c.Client))
			synctest.Wait()
			for _, link := range operator.Links[1:] {
				link.Inject(locktest.Only(node.Release, locktest.Disconnect))
			}
			locktest.WantErr(t, inspectorOf(operator).ForceRelease(t.Context(), l.Holder()), redlock.ErrNoQuorum)
			for _, key := range cl.Nodes[1].Keys() {
				if !locktest.IsRestartKey(key) {
					cl.Nodes[1].Evict(key)
				}
			}
			locktest.WantErr(t, l.Extend(t.Context(), ttl), nil)
			synctest.Wait()
			if masters := inspect(t, inspectorOf(c)).Nodes; len(masters[0].Holders) != 0 || len(masters[1].Holders) != 1 {
				t.Errorf("%s: the masters have %v and %v, want the lock only on the second", kind, masters[0].Holders, masters[1].Holders)
			}
		})
	}
}

// The ID may come from a lease, from REDLOCK_HOLDER, or from a master, where the label follows it.
func TestForceRelease_AcceptsLeaseID(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client(redlock.WithLabel("web-3")).Mutex("a")
		for _, behind := range []string{"", " web-3"} {
			l := locktest.Acquire(t, m)
			if _, err := uuid.Parse(l.Holder()); err != nil {
				t.Errorf("%q: %v", l.Holder(), err)
			}
			locktest.WantErr(t, m.ForceRelease(t.Context(), l.Holder()+behind), nil)
			locktest.WantErr(t, l.Verify(t.Context()), redlock.ErrLeaseLost)
		}
		short := cl.Client().Mutex("a", redlock.WithMinHold(time.Minute))
		l := locktest.Acquire(t, short)
		locktest.Release(t, l)
		locktest.WantErr(t, short.ForceRelease(t.Context(), l.Holder()), nil)
		locktest.Release(t, locktest.Acquire(t, m))
	})
}

func TestForceRelease_EndsMinHold(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := cl.Client(redlock.WithLabel("web-3")).Mutex("a", redlock.WithMinHold(time.Hour))
		locktest.Release(t, locktest.Acquire(t, m))
		h := inspect(t, m).Holders[0]
		if !h.Released || h.Label != "web-3" || h.TTL != time.Hour {
			t.Errorf("%+v", h)
		}
		locktest.WantErr(t, m.ForceRelease(t.Context(), h.ID), nil)
		locktest.Release(t, locktest.Acquire(t, m))
	})
}

func TestInspect_Errors(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		_, err := c.Mutex("").Inspect(t.Context())
		locktest.WantErr(t, err, redlock.ErrInvalid)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = c.Mutex("a").Inspect(ctx)
		locktest.WantErr(t, err, context.Canceled)
		locktest.WantErr(t, c.Mutex("a").ForceRelease(ctx, ""), context.Canceled)
		locktest.WantErr(t, c.Close(), nil)
		_, err = c.Mutex("a").Inspect(t.Context())
		locktest.WantErr(t, err, redlock.ErrClosed)
		if !strings.HasPrefix(err.Error(), `redlock: inspect "a": `) {
			t.Error(err)
		}
	})
}

// A master that restarts from an old snapshot has an earlier holder's counter, and only a copy of a long lock.
func TestInspect_IgnoresCounterBesideCopy(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		m := c.Mutex("a", longTTL)
		l := locktest.Acquire(t, m)
		for _, n := range cl.Majority() {
			locktest.RestartEmpty(n)
			n.Set(locktest.Keys(t, "a").Fence, fmt.Sprint(l.Token()-1))
			locktest.WantErr(t, locktest.TryUnrelated(t, c), nil)
			time.Sleep(time.Minute)
		}
		if h := inspect(t, m).Holders[0]; h.Nodes != 3 || h.Token != 0 {
			t.Errorf("%+v, want copies and no token", h)
		}
		locktest.WantErr(t, l.Extend(t.Context(), time.Hour), nil)
		locktest.Settle()
		if h := inspect(t, m).Holders[0]; h.Token != l.Token() {
			t.Errorf("after a repair: %+v, want token %d", h, l.Token())
		}
	})
}

// Rivals draw from the counters of the masters that the holder has missed, and scattered counters require a raise.
func TestInspect_ReportsTokenUnderContention(t *testing.T) {
	for _, n := range []int{3, 5} {
		locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
			locktest.ScatterCounters(t, cl)
			var rivals sync.WaitGroup
			for i := range n {
				c := cl.Client()
				for j, link := range c.Links { // each rival reaches the masters in another order
					link.Inject(locktest.Latency(time.Duration(1+(i+j)%n) * ms))
				}
				m := c.Mutex("a", redlock.WithRetry(redlock.RetryPolicy{Delay: 5 * ms}))
				rivals.Go(func() {
					for range 5 {
						locktest.WantErr(t, redlock.Do(t.Context(), m, func(ctx context.Context) error {
							l, _ := redlock.FromContext(ctx)
							if h := inspect(t, m).Holders[0]; h.Token != l.Token() {
								t.Errorf("%+v, want token %d", h, l.Token())
							}
							return nil
						}), nil)
					}
				})
			}
			rivals.Wait()
		})
	}
}

func TestInspect_CountsUnreachableMastersTowardTTL(t *testing.T) {
	for _, test := range []struct {
		masters, holding, down int
		want                   time.Duration
	}{{3, 1, 1, ttl}, {3, 1, 0, 0}, {5, 2, 1, ttl}, {5, 1, 2, ttl}, {5, 1, 1, 0}} {
		locktest.Run(t, test.masters, func(t *testing.T, cl *locktest.Cluster) {
			for i, n := range cl.Nodes[:test.holding] {
				locktest.SetLock(t, n, "a", "holder", ttl+time.Duration(i)*time.Second)
			}
			for _, n := range cl.Nodes[test.masters-test.down:] {
				n.Stop()
			}
			if got := inspect(t, cl.Client().Mutex("a")).Holders[0].TTL; got != test.want {
				t.Errorf("%+v: TTL %v", test, got)
			}
		})
	}
}
