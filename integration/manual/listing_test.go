package manual_test

import (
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
	minHold := []redlock.Option{redlock.WithTTL(time.Minute), redlock.WithMinHold(time.Hour)}
	must(t, acquire(t, client.Mutex("nightly", minHold...)).Release(t.Context()))
	must(t, acquire(t, client.Group([]string{"weekly", "monthly"}, minHold...)).Release(t.Context()))
	for _, s := range servers { // calls return at a quorum, but reach each master in order
		redistest.Eventually(t, s.Addr+" has the minimum holds", func() bool {
			return strings.HasPrefix(s.DB.Get(t.Context(), "lock:weekly").Val(), "released:")
		})
	}

	d.run(t, releaseCommand(t, "*"))
	for _, lock := range running {
		acquire(t, lock)
	}
	for _, name := range []string{"nightly", "weekly", "monthly"} {
		wantHeld(t, client.Mutex(name))
	}
	must(t, app.check(t))
}
