package redlock_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// wantLabel checks that List shows label for every lock.
func wantLabel(t *testing.T, c *locktest.Client, label string) {
	t.Helper()
	synctest.Wait() // an earlier release may not have reached the last master yet
	locks, err := c.List(t.Context(), "")
	if err != nil || len(locks) == 0 {
		t.Fatalf("List returned %v, %v", locks, err)
	}
	for _, lock := range locks {
		if len(lock.Holders) != 1 || lock.Holders[0].Label != label {
			t.Errorf("%s has the holders %+v, want one with the label %q", lock.Name, lock.Holders, label)
		}
	}
}

func TestWithLockLabel_NamesHolder(t *testing.T) {
	for name, pair := range locktest.ConflictingPairs() {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client(redlock.WithLabel("web-3"))
				first, err := pair[0](c.Client, redlock.WithLockLabel("job 1")).TryAcquire(t.Context())
				locktest.WantErr(t, err, nil)
				wantLabel(t, c, "job 1")
				second := pair[1](c.Client, redlock.WithLockLabel("job 2"))
				wantAcquireError(t, second, "held by job 1 ")

				time.AfterFunc(time.Second, func() { _ = first.Release(t.Context()) })
				waited := locktest.Acquire(t, second)
				wantLabel(t, c, "job 2")
				locktest.Release(t, waited)

				locktest.Acquire(t, pair[0](c.Client, redlock.WithLockLabel("")))
				wantLabel(t, c, "web-3")
			})
		})
	}
}

func TestWithLockLabel_StaysOnDetachedLockUntilResumed(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithLabel("web-3"))
		handle, err := locktest.Acquire(t, c.Mutex("a", redlock.WithLockLabel("queued: job 1"))).Detach(t.Context())
		locktest.WantErr(t, err, nil)
		wantLabel(t, c, "queued: job 1")
		running, err := c.Mutex("a", redlock.WithLockLabel("running: job 1")).Resume(t.Context(), handle)
		locktest.WantErr(t, err, nil)
		wantLabel(t, c, "running: job 1")

		handle, err = running.Detach(t.Context())
		locktest.WantErr(t, err, nil)
		_, err = c.Mutex("a").Resume(t.Context(), handle)
		locktest.WantErr(t, err, nil)
		wantLabel(t, c, "web-3")
	})
}
