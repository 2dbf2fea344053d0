package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// watch iterates over m.Watch in the background. The function that it returns lets time pass for the watcher to catch
// up, and checks what it has yielded since the previous call.
func watch(ctx context.Context, t *testing.T, m *redlock.Mutex) (want func(states ...string)) {
	var mu sync.Mutex
	var got []string
	go func() {
		for h, err := range m.Watch(ctx) {
			mu.Lock()
			got = append(got, describeState(h, err))
			mu.Unlock()
		}
		mu.Lock()
		defer mu.Unlock()
		got = append(got, "end")
	}()
	return func(states ...string) {
		t.Helper()
		time.Sleep(6 * time.Second) // covers several polls, even in an outage
		mu.Lock()
		defer mu.Unlock()
		if !slices.Equal(got, states) {
			t.Errorf("Watch yielded %q, want %q", got, states)
		}
		got = nil
	}
}

func describeState(h *redlock.Holder, err error) string {
	for _, class := range []error{context.Canceled, redlock.ErrClosed, redlock.ErrInvalid, redlock.ErrNoQuorum, redlock.ErrUndecided} {
		if errors.Is(err, class) && h == nil {
			return class.Error()
		}
	}
	switch {
	case err != nil:
		return err.Error()
	case h == nil:
		return "nobody"
	case h.Released:
		return "released by " + h.Label
	default:
		return fmt.Sprint(h.Label, " ", h.Token)
	}
}

func heldBy(label string, l *redlock.Lease) string { return fmt.Sprint(label, " ", l.Token()) }

// leaderMutex outlasts a test without extensions, which would repair it.
func leaderMutex(c *locktest.Client, label string, opts ...redlock.Option) *redlock.Mutex {
	return c.Mutex("a", append(opts, longTTL, redlock.WithLockLabel(label))...)
}

func TestWatch_YieldsEachHolder(t *testing.T) {
	for n := 1; n <= 5; n++ {
		locktest.Run(t, n, func(t *testing.T, cl *locktest.Cluster) {
			c := cl.Client()
			want := watch(t.Context(), t, cl.Client().Mutex("a"))
			want("nobody")
			first := locktest.Acquire(t, leaderMutex(c, "first"))
			want(heldBy("first", first))
			locktest.WantErr(t, first.Extend(t.Context(), time.Hour), nil)
			want()

			handle, err := first.Detach(t.Context())
			locktest.WantErr(t, err, nil)
			second, err := leaderMutex(c, "second", redlock.WithMinHold(15*time.Second)).Resume(t.Context(), handle)
			locktest.WantErr(t, err, nil)
			want(heldBy("second", second))
			locktest.Release(t, second)
			want("released by second")
			want("nobody")
		})
	}
}

// A leader crashes, and its host restarts within the TTL.
func TestWatch_ReportsOwnLabelAfterCrash(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		opts := []redlock.Option{redlock.WithTTL(15 * time.Second), redlock.WithLockLabel("10.0.0.1")}
		crashed := cl.Client()
		old := locktest.Acquire(t, crashed.Mutex("a", opts...))
		synctest.Wait()
		crashed.Inject(locktest.Disconnect)

		restarted := cl.Client().Mutex("a", opts...)
		want := watch(t.Context(), t, restarted)
		want(heldBy("10.0.0.1", old))
		locktest.WantTry(t, restarted, redlock.ErrHeld)
		want()
		want("nobody")
	})
}

func TestWatch_ContinuesThroughOutage(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		l := locktest.Acquire(t, leaderMutex(cl.Client(), "leader"))
		watcher := cl.Client()
		want := watch(t.Context(), t, watcher.Mutex("a"))
		want(heldBy("leader", l))
		cl.Nodes[1].Freeze()
		want()
		cl.Nodes[2].Freeze()
		want(redlock.ErrNoQuorum.Error())
		polls := len(watcher.Sent(node.Inspect))
		want()
		if polls = len(watcher.Sent(node.Inspect)) - polls; polls > 12 { // 20 without one
			t.Errorf("%d polls in 6 s without a quorum, want a backoff", polls)
		}
		cl.Nodes[2].Thaw()
		want(heldBy("leader", l))
		locktest.DeleteLock(t, cl.Nodes[2], l)
		want(redlock.ErrUndecided.Error()) // the frozen master decides
		cl.Nodes[1].Thaw()
		want(heldBy("leader", l))
		locktest.DeleteLock(t, cl.Nodes[1], l)
		want("nobody")
	})
}

// A failed attempt raises the counter of a master that lacks the lock, and a repair then restores the lock there.
func TestWatch_KeepsTokenOfLease(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := leaderMutex(cl.Client(), "leader")
		l := locktest.Acquire(t, m)
		locktest.DeleteLock(t, cl.Nodes[0], l)
		time.Sleep(time.Second)
		locktest.WantTry(t, cl.Client().Mutex("a"), redlock.ErrHeld)
		locktest.Settle()
		locktest.WantErr(t, l.Extend(t.Context(), time.Hour), nil)
		want := watch(t.Context(), t, m)
		want(heldBy("leader", l))
		if s := inspect(t, m); s.State != redlock.StateFull || s.Token <= l.Token() {
			t.Fatalf("%+v, want a repaired lock and a counter above %d", s, l.Token())
		}
		cl.Nodes[1].Freeze()
		if h := inspect(t, m).Holders[0]; h.Token != 0 {
			t.Errorf("%+v, want no token without a majority for it", h)
		}
		want()
	})
}

func TestWatch_EndsWithCause(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		// The end comes between two polls, or during the first.
		for latency, before := range map[time.Duration][]string{0: {"nobody"}, time.Hour: nil} {
			c := cl.Client()
			c.Inject(locktest.Latency(latency))
			ctx, cancel := context.WithCancel(t.Context())
			canceled, closed := watch(ctx, t, c.Mutex("a")), watch(t.Context(), t, c.Mutex("a"))
			time.Sleep(ms)
			cancel()
			time.Sleep(ms)
			locktest.WantErr(t, c.Close(), nil)
			canceled(append(before, context.Canceled.Error(), "end")...)
			closed(append(before, redlock.ErrClosed.Error(), "end")...)
		}
		watch(t.Context(), t, cl.Client().Mutex(""))(redlock.ErrInvalid.Error(), "end")
		watch(t.Context(), t, new(redlock.Mutex))(redlock.ErrInvalid.Error(), "end")
		for _, err := range cl.Client().Mutex("a").Watch(t.Context()) {
			locktest.WantErr(t, err, nil)
			break
		}
	})
}

// A holder from another library has no token.
func TestWatch_DoesNotPassTokenToNextHolder(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		m := leaderMutex(cl.Client(), "leader")
		l := locktest.Acquire(t, m)
		want := watch(t.Context(), t, m)
		want(heldBy("leader", l))
		locktest.Release(t, l)
		want("nobody")
		for _, n := range cl.Nodes {
			locktest.SetLock(t, n, "a", "foreign", time.Hour)
		}
		want(describeState(&redlock.Holder{Token: 0}, nil))
	})
}
