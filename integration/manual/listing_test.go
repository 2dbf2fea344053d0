package manual_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// releaseCommand returns the manual's pipeline for releasing locks by pattern.
func releaseCommand(t *testing.T, pattern string) string {
	t.Helper()
	redistest.Tool(t, "jq")
	return strings.Replace(section(t, "Listing locks").find(t, `(?m)^(redlock list .* \| sh)$`)[0], "export:*", pattern, 1)
}

// awaitValue waits until key has a value with the prefix on every server, as a call returns at a quorum.
func awaitValue(t *testing.T, servers []*redistest.Server, key, prefix string) {
	t.Helper()
	for _, s := range servers {
		redistest.Eventually(t, s.Addr+" has "+key+" with the prefix "+strconv.Quote(prefix), func() bool {
			value, err := s.DB.Get(t.Context(), key).Result()
			return err == nil && strings.HasPrefix(value, prefix)
		})
	}
}

// leaveMinimumHold leaves a minimum hold of an hour on every server.
func leaveMinimumHold(t *testing.T, client *redlock.Client, servers []*redistest.Server, names ...string) {
	t.Helper()
	lease := acquire(t, client.Group(names, redlock.WithTTL(time.Minute), redlock.WithMinHold(time.Hour)))
	awaitValue(t, servers, "lock:"+names[0], "") // the release would cancel an acquire that is still queued
	must(t, lease.Release(t.Context()))
	awaitValue(t, servers, "lock:"+names[0], "released:")
}

func TestListing_ReleaseOfAllLocksSparesMinimumHolds(t *testing.T) {
	t.Parallel()
	shared := redistest.StartConfigured(t, durable, applicationArgs...)
	app, servers := startApplication(t, shared), append(startMasters(t, 2), shared)
	d := deployment{urls: redistest.URLs(servers)}
	client := d.await(t, section(t, "Restarts"))

	running := []redlock.Locker{
		client.Mutex("export"), client.Group([]string{"orders", "invoices"}), client.Semaphore("uploads", 1),
		client.RWMutex("catalog").Writer(),
	}
	for _, lock := range running {
		acquire(t, lock)
	}
	leaveMinimumHold(t, client, servers, "nightly")
	leaveMinimumHold(t, client, servers, "weekly", "monthly")

	d.run(t, releaseCommand(t, "*"))
	for _, lock := range running {
		acquire(t, lock)
	}
	for _, name := range []string{"nightly", "weekly", "monthly"} {
		wantHeld(t, client.Mutex(name))
	}
	must(t, app.check(t))
}
