package dispatch_test

import (
	"runtime"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/redquorum/locks/internal/dispatch"
)

func TestQueue_KeepsOrderAfterPanicAndGoexit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []any
		q := dispatch.Queue[int]{
			Handle: func(i int) {
				switch i {
				case 1:
					panic("panicked")
				case 3:
					runtime.Goexit()
				}
				got = append(got, i)
			},
			OnPanic: func(p any) { got = append(got, p) },
		}
		for i := range 5 {
			q.Put(i)
		}
		q.Flush(t.Context())
		if want := []any{0, "panicked", 2, 4}; !slices.Equal(got, want) {
			t.Errorf("handled %v, want %v", got, want)
		}
	})
}

func TestQueue_DropsWhenFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		handled := 0
		q := dispatch.Queue[int]{Handle: func(int) { handled++ }, OnPanic: func(p any) { t.Error(p) }}
		for i := range dispatch.Capacity {
			q.Put(i)
		}
		if q.Put(0) {
			t.Error("a full queue accepted an item")
		}
		q.Flush(t.Context())
		if handled != dispatch.Capacity {
			t.Errorf("handled %d items, want %d", handled, dispatch.Capacity)
		}
	})
}
