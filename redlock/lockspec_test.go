package redlock_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestLock_CopiesNames(t *testing.T) {
	for kind, newLock := range map[string]func(c *redlock.Client, name string) redlock.Locker{
		"mutex":        func(c *redlock.Client, name string) redlock.Locker { return c.Mutex(name) },
		"group of one": func(c *redlock.Client, name string) redlock.Locker { return c.Group([]string{name}) },
		"group":        func(c *redlock.Client, name string) redlock.Locker { return c.Group([]string{name, "invoice"}) },
		"semaphore":    func(c *redlock.Client, name string) redlock.Locker { return c.Semaphore(name, 1) },
		"reader":       func(c *redlock.Client, name string) redlock.Locker { return c.RWMutex(name).Reader() },
		"writer":       func(c *redlock.Client, name string) redlock.Locker { return c.RWMutex(name).Writer() },
	} {
		t.Run(kind, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				rec := new(locktest.Recorder)
				c := cl.Client(redlock.WithKeyPrefix(""), redlock.WithObserver(rec.Observe)).Client // the name is the key
				name, overwrite := locktest.RequestString("order")
				l := locktest.Acquire(t, newLock(c, name))
				overwrite()
				locktest.Release(t, l)

				next := locktest.Acquire(t, newLock(c, "order"))
				if l.Name() != next.Name() || !slices.Equal(l.Names(), next.Names()) {
					t.Errorf("lease %q of %q, want %q of %q", l.Name(), l.Names(), next.Name(), next.Names())
				}
				released := locktest.FilterEvents[redlock.ReleaseEvent](rec.Since(0))
				if e, _ := released[0].(redlock.ReleaseEvent); e.Name != next.Name() {
					t.Errorf("the event names %q, want %q", e.Name, next.Name())
				}
			})
		})
	}
}

// Observers get the error too, after the call has returned.
func TestLock_CopiesNameIntoValidationError(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		name, overwrite := locktest.RequestString("order")
		locks := []redlock.Locker{c.Mutex(name, redlock.WithTTL(-1)), c.Semaphore(name, 0)}
		overwrite()
		for _, lock := range locks {
			_, err := lock.TryAcquire(t.Context())
			if e, ok := errors.AsType[*redlock.Error](err); !ok || e.Name != "order" {
				t.Errorf("got %v, want an error that names the lock", err)
			}
		}
	})
}

func TestOptions_CopyLabels(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		longest := strings.Repeat("a", 100)
		label, overwrite := locktest.RequestString(longest)
		clientLabel, lockLabel := redlock.WithLabel(label), redlock.WithLockLabel(label)
		overwrite()
		for option, m := range map[string]*redlock.Mutex{
			"WithLabel":     cl.Client(clientLabel).Mutex("a"),
			"WithLockLabel": cl.Client().Mutex("b", lockLabel),
		} {
			locktest.Acquire(t, m)
			status, err := m.Inspect(t.Context())
			locktest.WantErr(t, err, nil)
			if len(status.Holders) != 1 || status.Holders[0].Label != longest {
				t.Errorf("%s: holders %+v, want one with the original label", option, status.Holders)
			}
		}
	})
}

// A service may open a client for a tenant during that tenant's first request.
func TestOptions_CopyKeyPrefix(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		prefix, overwrite := locktest.RequestString("tenant")
		c := cl.Client(redlock.WithKeyPrefix(prefix))
		overwrite()
		locktest.Acquire(t, c.Mutex("order"))
		locktest.WantTry(t, cl.Client(redlock.WithKeyPrefix("tenant")).Mutex("order"), redlock.ErrHeld)
	})
}

func TestGroup_DoesNotWriteCallersSlice(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		for _, want := range [][]string{{"a", "b"}, {"b", "a", "b"}} {
			names := slices.Clone(want)
			cl.Client().Group(names)
			// Even storing an equal string would race with other users of the slice.
			if !slices.EqualFunc(names, want, func(a, b string) bool { return unsafe.StringData(a) == unsafe.StringData(b) }) {
				t.Errorf("Group has written to %q, which was %q", names, want)
			}
		}
	})
}
