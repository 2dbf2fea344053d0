package redlock

import (
	"testing"
	"time"

	"github.com/redquorum/locks/internal/quorum"
)

func TestEmit_NoAllocsWithoutObserver(t *testing.T) {
	ls := &lockSpec{client: &Client{config: &clientConfig{}}, name: "a"}
	l := &Lease{client: ls.client, spec: ls, id: 7}
	got := testing.AllocsPerRun(1000, func() {
		c := ls.beginAcquire(t.Context(), "Acquire")
		c.recordWait(1)
		c.emitAcquired(l, quorum.Result{})
		c.end(nil, ErrNotAcquired)
		l.emit(func(a Acquisition, now time.Time) Event {
			return LossEvent{Acquisition: a, Time: now, Held: l.heldAt(now), Err: l.endErr}
		})
	})
	if got != 0 {
		t.Errorf("%v allocations without an observer, want 0", got)
	}
}
