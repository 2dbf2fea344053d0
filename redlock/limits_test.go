package redlock_test

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestLimits_RefuseBeforeCopying(t *testing.T) {
	redistest.RequireUnix(t, "the path of a socket")
	ctx, huge := t.Context(), strings.Repeat("x", 16<<20)
	socket := "unix://" + t.TempDir() + "/"
	c := locktest.OpenURLs(t, []string{socket})
	acquire := func(l redlock.Locker) error { _, err := l.TryAcquire(ctx); return err }
	open := func(urls []string, opts ...redlock.ClientOption) error {
		c, err := redlock.Open(urls, opts...)
		if err == nil {
			_ = c.Close()
		}
		return err
	}
	many := make([]string, 256)
	for i := range many {
		many[i] = fmt.Sprint(socket, i)
	}
	for what, call := range map[string]func() error{
		"mutex":       func() error { return acquire(c.Mutex(huge)) },
		"group":       func() error { return acquire(c.Group([]string{"a", huge, huge[1:]})) },
		"semaphore":   func() error { return acquire(c.Semaphore(huge, 0)) },
		"reader":      func() error { return acquire(c.RWMutex(huge).Reader()) },
		"zero client": func() error { return acquire(new(redlock.Client).Mutex(huge)) },
		"pattern":     func() error { _, err := c.List(ctx, huge); return err },
		"holder":      func() error { return c.Mutex("a").ForceRelease(ctx, huge) },
		"prefix":      func() error { return open(many[:1], redlock.WithKeyPrefix(huge)) },
		"label":       func() error { return open(many[:1], redlock.WithLabel(huge)) },
		"address":     func() error { return open([]string{huge}) },
		"masters":     func() error { return open(many) },
	} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := call()
		runtime.ReadMemStats(&after)
		text, allocated := fmt.Sprint(err), after.TotalAlloc-before.TotalAlloc
		if !errors.Is(err, redlock.ErrInvalid) || !strings.Contains(text, "the maximum is") || len(text) > 1000 ||
			allocated >= uint64(len(huge)) {
			t.Errorf("%s: allocated %d bytes, and got an error of %d: %.200s", what, allocated, len(text), text)
		}
	}
}
