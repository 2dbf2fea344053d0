package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/redlock"
)

// describeLocks returns "NAME KIND" for each lock.
func describeLocks(locks []redlock.LockInfo) (all []string) {
	for _, l := range locks {
		all = append(all, fmt.Sprintf("%s %s", l.Name, l.Kind))
	}
	return all
}

func wantListed(t *testing.T, c *redlock.Client, pattern string, want ...string) []redlock.LockInfo {
	t.Helper()
	locks, err := c.List(t.Context(), pattern)
	if got := describeLocks(locks); err != nil || !slices.Equal(got, want) {
		t.Fatalf("List(%q) = %q, %v; want %q", pattern, got, err, want)
	}
	return locks
}

// holdAllKinds acquires locks of every kind and key layout, and returns what List must report.
func holdAllKinds(t *testing.T, c *redlock.Client) []string {
	t.Helper()
	long := redlock.WithTTL(time.Minute)
	for _, l := range []redlock.Locker{
		c.Mutex("a", long), c.Semaphore("a", 3, long), c.Semaphore("a", 3, long), c.RWMutex("a", long).Reader(),
		c.RWMutex("b}:c", long).Writer(), c.Group([]string{"{g}:1", "{g}:2"}, long), c.Semaphore("{g}:3", 1, long),
	} {
		mustAcquire(t, l)
	}
	return []string{"a mutex", "a semaphore", "a read-write", "b}:c read-write", "{g}:1 mutex", "{g}:2 mutex", "{g}:3 semaphore"}
}

func TestList_AllKinds(t *testing.T) {
	for _, prefix := range []string{"lock", "", "{app}", "a}b"} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.guard = unguarded
			c := w.client(redlock.WithKeyPrefix(prefix), redlock.WithLabel("web-1"))
			mustRelease(t, mustAcquire(t, c.Semaphore("released", 2)))
			// A minimum hold is invalid for semaphores, but must not keep a client from listing them.
			observer := w.client(redlock.WithKeyPrefix(prefix), redlock.WithMinHold(time.Second))
			s := wantListed(t, observer.Client, "", holdAllKinds(t, c.Client)...)[1]
			if s.State != redlock.StateFull || len(s.Holders) != 2 || s.Holders[0].Label != "web-1" {
				t.Errorf("prefix %q: semaphore = %+v", prefix, s)
			}
		})
	}
}

func TestList_Patterns(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client().Client
		mustAcquire(t, c.Group([]string{"a*", "a/b", "a1", "aé", "x\n\xff"}))
		wantListed(t, c, "a*", "a* mutex", "a/b mutex", "a1 mutex", "aé mutex")
		wantListed(t, c, "a?", "a* mutex", "a1 mutex", "aé mutex")
		wantListed(t, c, `a\*`, "a* mutex")
		wantListed(t, c, "a[0-9]", "a1 mutex")
		wantListed(t, c, "*/b", "a/b mutex")
		wantListed(t, c, "x*", "x\n\xff mutex")
		wantListed(t, c, "a")
		wantListed(t, c, "lock:*")
	})
}

func TestList_MergesMasters(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		for i, n := range w.nodes {
			n.Set("lock:"+strconv.Itoa(i), "another library")
		}
		w.nodes[0].Set("lock:", "not a lock")
		w.nodes[0].Set("lock:"+strings.Repeat("x", redlock.MaxNameLen+1), "not a lock")
		for _, l := range wantListed(t, w.client().Client, "", "0 mutex", "1 mutex", "2 mutex") {
			if l.State != redlock.StateSplit {
				t.Errorf("%s is %s, want split", l.Name, l.State)
			}
		}
	})
}

func TestList_WaitersWithoutHolder(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client().Client
		mustAcquire(t, w.client().Mutex("job"))
		go func() { _, _ = c.Mutex("job", redlock.WithFair(true)).Acquire(t.Context()) }()
		synctest.Wait()
		evict(w.nodes, "lock:job")
		if l := wantListed(t, c, "", "job mutex")[0]; l.Waiting != 1 || l.State != redlock.StateFree {
			t.Errorf("got %+v, want a free lock with one waiter", l)
		}
	})
}

func TestList_FailedMinorityCostsOneTimeout(t *testing.T) {
	for name, fail := range faults {
		bubble(t, 3, func(t *testing.T, w *world) {
			c := w.client()
			const count = 50
			for i := range count {
				mustAcquire(t, c.Mutex(strconv.Itoa(i)))
			}
			fail(w.nodes[0])
			start := time.Now()
			locks, err := c.List(t.Context(), "")
			if took := time.Since(start); err != nil || len(locks) != count || took > limit {
				t.Fatalf("%s: %d locks after %v, error %v", name, len(locks), took, err)
			}
			if l := locks[count-1]; l.State != redlock.StatePartial {
				t.Errorf("%s: got %+v, want a partial lock", name, l)
			}
		})
	}
}

func TestList_PartialResultWithoutQuorum(t *testing.T) {
	for _, fault := range []string{"stopped", "frozen", "slow"} {
		bubble(t, 3, func(t *testing.T, w *world) {
			w.nodes[2].Set("lock:job", "holder")
			for _, n := range w.majority() {
				faults[fault](n)
			}
			locks, err := w.client().List(t.Context(), "")
			wantErr(t, err, redlock.ErrNoQuorum)
			if len(locks) != 1 {
				t.Errorf("%s: got %q, want job", fault, describeLocks(locks))
			}
		})
	}
}

func TestList_Errors(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		for _, pattern := range []string{"a[", `a\`, "a*[]"} {
			_, err := c.List(t.Context(), pattern)
			wantErr(t, err, redlock.ErrInvalid)
		}
		_, err := new(redlock.Client).List(t.Context(), "")
		wantErr(t, err, redlock.ErrInvalid)

		w.nodes[0].Set("lock:job", "holder")
		w.nodes[0].Delay(limit / 2)
		ctx, cancel := context.WithTimeout(t.Context(), limit/4)
		defer cancel()
		_, err = c.List(ctx, "")
		wantErr(t, err, context.DeadlineExceeded, redlock.ErrNoQuorum)

		_ = c.Close()
		_, err = c.List(t.Context(), "")
		wantErr(t, err, redlock.ErrClosed)
	})
}
