package manual_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// A majorityLoss is a service whose lease is stored only on the masters that are about to be lost.
type majorityLoss struct {
	procedure       text
	lost, survivors []*redistest.Server
	deployment      deployment
	client          *redlock.Client
	lease           *redlock.Lease
}

// runMajorityLoss calls f for two of three and three of five masters. A survivor also serves an application.
func runMajorityLoss(t *testing.T, f func(t *testing.T, m *majorityLoss)) {
	t.Helper()
	procedure := text(section(t, "Adding and removing masters").find(t, `(?s)(\*\*If a majority .*)`)[0])
	for _, n := range []int{3, 5} {
		t.Run(fmt.Sprint(n/2+1, " of ", n), func(t *testing.T) {
			t.Parallel()
			shared := redistest.StartConfigured(t, durable, applicationArgs...)
			app, servers := startApplication(t, shared), append(startMasters(t, n-1), shared)
			m := &majorityLoss{
				procedure: procedure, lost: servers[:n/2+1], survivors: servers[n/2+1:],
				deployment: deployment{urls: redistest.URLs(servers)},
			}
			must(t, m.deployment.await(t, procedure).Close())
			m.client = m.deployment.open(t, redlock.WithTTL(maxTTL()), redlock.WithNodeTimeout(time.Second))
			for _, s := range m.survivors { // a rival's attempt makes them refuse
				must(t, s.DB.Set(t.Context(), "lock:job", "rival", 0).Err())
			}
			m.lease = acquire(t, m.client.Mutex("job"))
			for _, s := range m.survivors {
				must(t, s.DB.Del(t.Context(), "lock:job").Err())
			}
			f(t, m)
			must(t, app.check(t))
			must(t, app.checkAfterRestart(t))
		})
	}
}

func (m *majorityLoss) kill(t *testing.T) {
	t.Helper()
	for _, s := range m.lost {
		s.Kill()
	}
	wantRefused(t, m.client.Mutex("other"), redlock.ErrNoQuorum)
}

// newList returns a deployment with the survivors, and empty servers at new addresses.
func (m *majorityLoss) newList(t *testing.T) deployment {
	t.Helper()
	return deployment{urls: redistest.URLs(slices.Concat(m.survivors, startMasters(t, len(m.lost))))}
}

// wantSuccessor checks that client gets the lock only after the old lease, and with a higher token.
func (m *majorityLoss) wantSuccessor(t *testing.T, client *redlock.Client) {
	t.Helper()
	next := acquire(t, client.Mutex("job"))
	if left := m.lease.Validity(); left > 0 {
		t.Errorf("the lock has a new holder, but the old lease is valid for %v", left)
	}
	if next.Token() <= m.lease.Token() {
		t.Errorf("token %d follows %d", next.Token(), m.lease.Token())
	}
}

// Clients keep running, and a rival asks for the lock as soon as the empty servers start.
func TestLostMajority_SameAddresses(t *testing.T) {
	t.Parallel()
	runMajorityLoss(t, func(t *testing.T, m *majorityLoss) {
		m.kill(t)
		for _, s := range m.lost {
			s.Restart()
		}
		m.wantSuccessor(t, m.deployment.open(t, redlock.WithTTL(maxTTL()), redlock.WithNodeTimeout(time.Second)))
		m.deployment.await(t, m.procedure)
		acquire(t, m.client.Mutex("other"))
	})
}

func TestLostMajority_NewAddresses(t *testing.T) {
	t.Parallel()
	runMajorityLoss(t, func(t *testing.T, m *majorityLoss) {
		m.kill(t)
		_ = m.client.Close() // it cannot release its lock
		d := m.newList(t)
		m.wantSuccessor(t, d.await(t, m.procedure))
		if long { // the quarantine has outlasted the old client's card
			d.run(t, "redlock doctor")
		}
	})
}

// This control shows why all clients must stop first.
func TestLostMajority_ForgottenClientIsSecondHolder(t *testing.T) {
	t.Parallel()
	runMajorityLoss(t, func(t *testing.T, m *majorityLoss) {
		for _, s := range m.lost {
			s.Freeze()
		}
		d := m.newList(t)
		current := acquire(t, d.await(t, m.procedure).Mutex("job"))
		if long {
			wantRefused(t, m.client.Mutex("other"), redlock.ErrNoQuorum)
			d.run(t, "redlock doctor") // it does not see that client
		}
		for _, s := range m.lost {
			s.Thaw()
		}
		acquire(t, m.client.Mutex("job"))
		must(t, current.Verify(t.Context()))
	})
}
