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

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestList_AllKinds(t *testing.T) {
	for _, prefix := range []string{"lock", "", "{app}", "a}b"} {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			cl.Options = locktest.Unguarded
			c := cl.Client(redlock.WithKeyPrefix(prefix), redlock.WithLabel("web-1"))
			locktest.Release(t, locktest.Acquire(t, c.Semaphore("released", 2)))
			// A minimum hold is invalid for semaphores, but must not keep a client from listing them.
			observer := cl.Client(redlock.WithKeyPrefix(prefix), redlock.WithMinHold(time.Second))
			s := wantListed(t, observer.Client, "", holdAllKinds(t, c.Client)...)[1]
			if s.State != redlock.StateFull || len(s.Holders) != 2 || s.Holders[0].Label != "web-1" {
				t.Errorf("prefix %q: semaphore = %+v", prefix, s)
			}
		})
	}
}

func TestList_Patterns(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client().Client
		locktest.Acquire(t, c.Group([]string{"a*", "a/b", "a1", "aé", "x\n\xff"}))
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
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		for i, n := range cl.Nodes {
			n.Set("lock:"+strconv.Itoa(i), "another library")
		}
		cl.Nodes[0].Set("lock:", "not a lock")
		cl.Nodes[0].Set("lock:"+strings.Repeat("x", redlock.MaxNameLen+1), "not a lock")
		for _, l := range wantListed(t, cl.Client().Client, "", "0 mutex", "1 mutex", "2 mutex") {
			if l.State != redlock.StateSplit {
				t.Errorf("%s is %s, want split", l.Name, l.State)
			}
		}
	})
}

func TestList_WaitersWithoutHolder(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client().Client
		locktest.Acquire(t, cl.Client().Mutex("job"))
		go func() { _, _ = c.Mutex("job", redlock.WithFair(true)).Acquire(t.Context()) }()
		synctest.Wait()
		locktest.Evict(cl.Nodes, "lock:job")
		if l := wantListed(t, c, "", "job mutex")[0]; l.Waiting != 1 || l.State != redlock.StateFree {
			t.Errorf("got %+v, want a free lock with one waiter", l)
		}
	})
}

func TestList_FailedMinorityCostsOneTimeout(t *testing.T) {
	for name, fail := range locktest.NodeFaults {
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			c := cl.Client()
			const count = 50
			for i := range count {
				locktest.Acquire(t, c.Mutex(strconv.Itoa(i)))
			}
			fail(cl.Nodes[0])
			start := time.Now()
			locks, err := c.List(t.Context(), "")
			if took := time.Since(start); err != nil || len(locks) != count || took > locktest.NodeTimeout {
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
		locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
			cl.Nodes[2].Set("lock:job", "holder")
			for _, n := range cl.Majority() {
				locktest.NodeFaults[fault](n)
			}
			locks, err := cl.Client().List(t.Context(), "")
			locktest.WantErr(t, err, redlock.ErrNoQuorum)
			if len(locks) != 1 {
				t.Errorf("%s: got %q, want job", fault, describeLocks(locks))
			}
		})
	}
}

func TestList_Errors(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		for _, pattern := range []string{"a[", `a\`, "a*[]"} {
			_, err := c.List(t.Context(), pattern)
			locktest.WantErr(t, err, redlock.ErrInvalid)
		}
		_, err := new(redlock.Client).List(t.Context(), "")
		locktest.WantErr(t, err, redlock.ErrInvalid)

		cl.Nodes[0].Set("lock:job", "holder")
		cl.Nodes[0].Delay(locktest.NodeTimeout / 2)
		ctx, cancel := context.WithTimeout(t.Context(), locktest.NodeTimeout/4)
		defer cancel()
		_, err = c.List(ctx, "")
		locktest.WantErr(t, err, context.DeadlineExceeded, locktest.Not(redlock.ErrNoQuorum))

		_ = c.Close()
		_, err = c.List(t.Context(), "")
		locktest.WantErr(t, err, redlock.ErrClosed)
	})
}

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
		locktest.Acquire(t, l)
	}
	return []string{
		"a mutex",
		"a semaphore",
		"a read-write",
		"b}:c read-write",
		"{g}:1 mutex",
		"{g}:2 mutex",
		"{g}:3 semaphore",
	}
}
