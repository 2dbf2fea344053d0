package kubernetes_test

import (
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// dnsCache is how long clients keep dialing the previous address of a replaced pod.
const dnsCache = 30 * time.Second

func TestRollout_KeepsLocking(t *testing.T) {
	delay, maxTTL := readManifest(t).readinessDelay(), defaultMaxTTL(t)
	if outage, held := rollOut(t, delay, maxTTL); outage > 0 || !held {
		t.Errorf("with the readiness delay, locking paused for %v; the lease is held: %v", outage, held)
	}
	if outage, _ := rollOut(t, delay/2, maxTTL); outage == 0 {
		t.Error("locking did not pause with half the delay, so this test cannot show that the delay suffices")
	}
}

// rollOut restarts the masters without their data, one delay apart, in virtual time. It reports for how long no lock
// was granted, and whether a lease with this TTL has survived.
func rollOut(t *testing.T, delay, ttl time.Duration) (outage time.Duration, held bool) {
	t.Helper()
	const step = 500 * time.Millisecond
	locktest.RunWithDefaultMaxTTL(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		holder, caller := cl.Client(), cl.Client()
		clients := []*locktest.Client{holder, caller}
		lease := locktest.Acquire(t, holder.Mutex("leader", redlock.WithTTL(ttl), redlock.WithAutoExtend(true)))
		lockFor := func(d time.Duration) {
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(step) {
				if locktest.TryUnrelated(t, caller) != nil {
					outage += step
				}
			}
		}
		for i, master := range cl.Nodes {
			locktest.InjectAll(clients, i, locktest.Disconnect)
			locktest.RestartEmpty(master)
			lockFor(dnsCache)
			locktest.InjectAll(clients, i, nil)
			lockFor(delay - dnsCache)
		}
		held = lease.Validity() > 0
	})
	return outage, held
}
