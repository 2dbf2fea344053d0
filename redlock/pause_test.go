package redlock_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// The master has no record, as after a flush, and the client is never used.
func TestRestartGuard_IdleClientResolvesQuarantine(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 1)
	locktest.Open(t, servers, redlock.WithRestartGuard(true), redlock.WithMaxTTL(time.Second))
	redistest.Eventually(t, "the quarantine is resolved", func() bool {
		record := node.Record(servers[0].DB.Get(t.Context(), node.RecordKey("lock")).Val())
		return record != "" && !record.Unresolved()
	})
}

func TestQuarantine_OutageNamesRestartGuard(t *testing.T) {
	locktest.RunWithDefaultMaxTTL(t, 2, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client(redlock.WithRestartGuard(true))
		cl.Nodes[0].Stop()
		if err := locktest.TryUnrelated(t, c); err == nil || strings.Contains(err.Error(), "restart guard") {
			t.Errorf("without a quarantine: %v", err)
		}
		cl.Nodes[0].Start()
		cl.Nodes[1].Wipe()
		_, err := c.Mutex("a", redlock.WithWait(time.Second)).Acquire(t.Context())
		_, unhealthy := c.Health(t.Context())
		for _, err := range []error{err, locktest.TryUnrelated(t, c), unhealthy} {
			for _, want := range []string{"restart guard", "WithMaxTTL", "doctor --wait"} {
				if strings.Count(fmt.Sprint(err), want) != 1 {
					t.Errorf("want %q once in: %v", want, err)
				}
			}
		}
	})
}
