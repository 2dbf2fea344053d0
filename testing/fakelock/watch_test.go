package fakelock_test

import (
	"errors"
	"iter"
	"testing"
	"testing/synctest"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

func TestWatch_SeesSimulatedChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fake := fakelock.New(t)
		m := fake.Client().Mutex("planner", redlock.WithLockLabel("10.0.0.1:8080"))
		next, stop := iter.Pull2(m.Watch(t.Context()))
		defer stop()
		want := func(after string, held bool, wantErr error) *redlock.Holder {
			t.Helper()
			h, err, _ := next()
			if held != (h != nil) || !errors.Is(err, wantErr) {
				t.Fatalf("after %s: %+v, %v", after, h, err)
			}
			return h
		}
		want("New", false, nil)
		fake.Hold("planner")
		want("Hold", true, nil)
		fake.Free("planner")
		want("Free", false, nil)
		lease := tryAcquire(t, m)
		if h := want("TryAcquire", true, nil); h.Label != "10.0.0.1:8080" || h.Token != lease.Token() {
			t.Errorf("%+v, want the label and the token %d", h, lease.Token())
		}
		fake.Lose("planner")
		want("Lose", false, nil)
		fake.Node(0).Stop()
		fake.Node(1).Stop()
		want("Stop", false, redlock.ErrNoQuorum)
	})
}
