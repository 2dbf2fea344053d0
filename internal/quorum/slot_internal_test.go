package quorum

import (
	"slices"
	"testing"
)

func TestFreedSlots_TakesLatest(t *testing.T) {
	var f freedSlots
	f.add("a", 9, 2) // nobody waits
	f.retain("a")
	for slot := range 3 {
		f.add("a", slot, 2)
	}
	var slots []int
	for slot, ok := f.take("a"); ok; slot, ok = f.take("a") {
		slots = append(slots, slot)
	}
	if !slices.Equal(slots, []int{1, 0}) {
		t.Errorf("slots %v", slots)
	}
	f.release("a")
	if len(f.byKey) > 0 {
		t.Error("the list outlasts its waiters")
	}
}
