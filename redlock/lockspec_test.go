package redlock_test

import (
	"errors"
	"slices"
	"testing"
	"unsafe"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// requestString returns a copy of s that overwrite changes in place, as Fiber does once a handler has returned.
func requestString(s string) (borrowed string, overwrite func()) {
	buffer := []byte(s)
	return unsafe.String(&buffer[0], len(buffer)), func() { buffer[0] = '#' }
}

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
				name, overwrite := requestString("order")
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
		name, overwrite := requestString("order")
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
