package redlock_test

import (
	"testing"
	"testing/synctest"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// lockBehindLostLease starts a second Lock of "a", which has its lease but waits for the first holder's Unlock.
func lockBehindLostLease(t *testing.T) (*fakelock.Fake, *CertLocks, <-chan error) {
	t.Helper()
	fake := fakelock.New(t)
	locks, second := &CertLocks{Client: fake.Client()}, make(chan error)
	locktest.WantErr(t, locks.Lock(t.Context(), "a"), nil)
	fake.Lose("a")
	go func() { second <- locks.Lock(t.Context(), "a") }()
	synctest.Wait()
	return fake, locks, second
}

func TestCertLocks_UnlockSparesSuccessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, locks, second := lockBehindLostLease(t)
		locktest.WantErr(t, locks.Unlock(t.Context(), "a"), redlock.ErrLeaseLost)
		locktest.WantErr(t, <-second, nil)
		locktest.WantTry(t, fake.Client().Mutex("a"), redlock.ErrHeld)
		locktest.WantErr(t, locks.Unlock(t.Context(), "a"), nil)
	})
}

func TestCertLocks_LockFailsIfLeaseEndsWhileWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake, locks, second := lockBehindLostLease(t)
		fake.Lose("a")
		locktest.WantErr(t, locks.Unlock(t.Context(), "a"), redlock.ErrLeaseLost)
		locktest.WantErr(t, <-second, redlock.ErrLeaseLost)
		locktest.WantErr(t, locks.Lock(t.Context(), "a"), nil)
		locktest.WantErr(t, locks.Unlock(t.Context(), "a"), nil)
	})
}
