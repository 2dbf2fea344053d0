package redlock

import (
	"testing"
	"time"

	"github.com/redquorum/locks/internal/quorum"
)

func TestWithoutAnObserverNothingIsAllocated(t *testing.T) {
	h := &lockSpec{client: &Client{config: &clientConfig{}}, name: "a"}
	l := &Lease{client: h.client, spec: h, id: 7}
	got := testing.AllocsPerRun(1000, func() {
		c := h.beginAcquire(t.Context(), "Acquire")
		c.recordWait(1)
		c.emitAcquired(l, quorum.Result{})
		c.end(nil, ErrNotAcquired)
		l.emit(func(a Acquisition, now time.Time) Event {
			return LossEvent{Acquisition: a, Time: now, Held: l.heldAt(now), Err: l.endErr}
		})
	})
	if got != 0 {
		t.Errorf("%v allocations for an acquisition that nobody observes", got)
	}
}
