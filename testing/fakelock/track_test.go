package fakelock

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/redquorum/locks/redlock"
)

// Each round leaves a live lease and an ended one, so a list that has not grown by both was searched.
func TestTrack_CostIsLinear(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rounds = 300
		f, visited := New(t, WithNodes(1), WithLeakCheck(false)), 0
		for i := range rounds {
			before := len(f.leases)
			if err := redlock.Do(t.Context(), f.Client().Mutex("brief"), func(context.Context) error { return nil }); err != nil {
				t.Fatal(err)
			}
			if _, err := f.Client().Mutex(strconv.Itoa(i)).Acquire(t.Context()); err != nil {
				t.Fatal(err)
			}
			if len(f.leases) != before+2 {
				visited += before
			}
		}
		if visited == 0 || visited > 10*rounds {
			t.Errorf("%d rounds have visited %d leases", rounds, visited)
		}
	})
}
