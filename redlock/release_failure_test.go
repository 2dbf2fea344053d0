package redlock_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func failedReleases(log *locktest.Log) []string {
	return slices.DeleteFunc(log.Since(0), func(line string) bool { return !strings.Contains(line, "a release failed") })
}

func TestRelease_ReportsLockThatMayRemain(t *testing.T) {
	type scene struct {
		*locktest.Cluster
		client *locktest.Client
		lease  *redlock.Lease
	}
	for name, tt := range map[string]struct {
		end       func(ctx context.Context, s scene) error
		mayRemain bool
	}{
		"released": {end: func(ctx context.Context, s scene) error { return s.lease.Release(ctx) }},
		"detached": {end: func(ctx context.Context, s scene) error { _, err := s.lease.Detach(ctx); return err }},
		"lost": {end: func(ctx context.Context, s scene) error {
			locktest.DeleteLocks(s.T, s.Nodes, s.lease)
			return s.lease.Release(ctx)
		}},
		"outage": {mayRemain: true, end: func(ctx context.Context, s scene) error {
			stopMajority(s.Cluster)
			return s.lease.Release(ctx)
		}},
		"outage at shutdown": {mayRemain: true, end: func(ctx context.Context, s scene) error {
			stopMajority(s.Cluster)
			return s.client.Shutdown(ctx)
		}},
		"shutdown without time": {mayRemain: true, end: func(ctx context.Context, s scene) error {
			ctx, cancel := context.WithCancel(ctx)
			cancel()
			return s.client.Shutdown(ctx)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				var log locktest.Log
				var events locktest.Recorder
				c := cl.Client(log.Option(), redlock.WithObserver(events.Observe))
				if err := tt.end(t.Context(), scene{cl, c, locktest.Acquire(t, c.Mutex("a"))}); errors.Is(err, redlock.ErrNotReleased) {
					t.Errorf("the call returned %v", err)
				}
				e, _ := locktest.FilterEvents[redlock.ReleaseEvent](events.Since(0))[0].(redlock.ReleaseEvent)
				if errors.Is(e.Err, redlock.ErrNotReleased) != tt.mayRemain {
					t.Errorf("the event has the error %v", e.Err)
				}
				if lines := failedReleases(&log); (len(lines) == 1) != tt.mayRemain {
					t.Errorf("logged %q", lines)
				}
			})
		})
	}
}

func TestDo_LogsFailedReleaseOncePerMinute(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		c := cl.Client(log.Option())
		c.Inject(locktest.Only(node.Release, locktest.Disconnect))
		for _, name := range []string{"a", "b", "c", "d"} {
			locktest.WantErr(t, redlock.Do(t.Context(), c.Mutex(name, redlock.WithTTL(7*time.Second)), locktest.Noop), nil)
			time.Sleep(25 * time.Second)
		}
		lines := failedReleases(&log)
		if len(lines) != 2 || !strings.Contains(lines[0], "minimum hold") ||
			!strings.Contains(lines[0], "name=a ttl=7s") || !strings.Contains(lines[1], "name=d") {
			t.Errorf("logged %q", lines)
		}
	})
}
