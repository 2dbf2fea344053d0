package fakelock_test

import (
	"slices"
	"testing"

	"github.com/redquorum/locks/testing/fakelock"
)

func TestList_IncludesHold(t *testing.T) {
	f := fakelock.New(t)
	wantNames := func(want ...string) {
		t.Helper()
		locks, err := f.Client().List(t.Context(), "order:?")
		var got []string
		for _, l := range locks {
			got = append(got, l.Name)
		}
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("List = %q, %v; want %q", got, err, want)
		}
	}
	defer release(t, tryAcquire(t, f.Client().Semaphore("order:1", 2)))
	f.Hold("order:2")
	f.Hold("order:33")
	f.Node(0).Stop()
	wantNames("order:1", "order:2")
	f.Free("order:2")
	wantNames("order:1")
	wantFree(t, f.Client().Mutex("order:2"))
}
