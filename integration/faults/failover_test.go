package faults_test

import (
	"context"
	"testing"

	"github.com/redquorum/locks/integration/internal/masters"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// A master that was replaced may learn of this late, or never if the Sentinel cannot reach it. Locks must not stay
// there.
func TestAfterAFailoverTheNewMasterIsAsked(t *testing.T) {
	t.Parallel()
	m := masters.StartWatched(t, 1)
	c, _ := open(t, m, works)
	mutex, key := c.Mutex("x"), t.Name()+":x"
	if err := acquire(t, mutex).Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	old := m[0].DB
	old.ACLSetUser(t.Context(), "default", "-replicaof", "-slaveof") // the Sentinel logs in as this user, and would make the master a replica
	m[0].Failover()
	redistest.Eventually(t, "the new master is asked", func() bool {
		l := acquire(t, mutex)
		defer func() { _ = l.Release(context.Background()) }() // fails if the new master has taken over
		there, err := old.Exists(t.Context(), key).Result()
		return err == nil && there == 0 && m[0].DB.Exists(t.Context(), key).Val() == 1
	})
}
