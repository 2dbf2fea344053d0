package fakelock

import (
	"context"
	"slices"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// Lose ends every lease of the name at once, as if a majority of the masters had lost it. This includes groups that
// contain the name, permits, readers and writers. When Lose returns, the name is free, and the leases' contexts have
// ended with a cause that matches redlock.ErrLeaseLost. So have the contexts of functions in Do.
//
// Lose also works if the masters are stopped. If the lease is being extended, for example, Lose waits for that first.
// If there is no such lease, the test's log says so.
func (f *Fake) Lose(name string) {
	f.tb.Helper()
	found := false
	var others []string
	for _, l := range f.activeLeases() {
		others = append(others, l.Names()...)
		if slices.Contains(l.Names(), name) {
			found = true
			f.loseLease(l.Lease)
		}
	}
	if !found {
		f.tb.Logf("fakelock: Lose(%q): there is no lease of that name; there are leases of %q", name, others)
	}
}

// loseLease lets a lease find out that the masters have lost it.
func (f *Fake) loseLease(l *redlock.Lease) {
	f.setLosing(l.Holder(), true)
	defer f.setLosing(l.Holder(), false)
	_ = l.Verify(context.WithValue(context.Background(), internalCallKey{}, true)) // the error is the loss
}

// internalCallKey marks calls of the fake itself, by their context.
type internalCallKey struct{}

func (f *Fake) setLosing(holder string, losing bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.losing[holder] = losing
}

func (f *Fake) isLosing(holder string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.losing[holder]
}

// releaseAndVerify removes a holder's lock from the master, and then answers the request whether it is there. It works in whatever
// state the master is.
func (l *conn) releaseAndVerify(c *node.Call) {
	release := *c.Op
	release.Kind = node.Release
	l.Run(&release)
	if c.Send() {
		c.Answer(l.Run(c.Op))
	}
}
