package quorum_test

import (
	"math"
	"testing"
	"testing/synctest"

	"github.com/redquorum/locks/internal/node"
)

func TestSemaphore_ProposesFreedSlotOnce(t *testing.T) {
	const freed = 7
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		defer replyAndDrain(ps, e)
		start := func(holder string, permits int) (a *attempt, proposed int) {
			req := request(t, holder)
			req.Primitive, req.Permits, req.Fair = node.Semaphore, permits, true
			req.Ticket = &node.Ticket{Waiter: holder, Settled: true}
			a = acquire(t.Context(), e, req)
			return a, ps[0].op(len(ps[0].asked()) - 1).Slot
		}
		freeSlot := func() {
			a, _ := start("holder", math.MaxInt)
			ps[0].answer(len(ps[0].asked())-1, node.Vote{Verdict: node.Granted, Number: 1, Slot: freed})
			synctest.Wait()
			a.claim.ReleaseAsync(0)
			a.claim.ReleaseAsync(0) // as after a failure on stale connections
		}
		start("competitor", 1)

		freeSlot()
		_, first := start("first", math.MaxInt)
		_, second := start("second", math.MaxInt)
		if first != freed || second == freed {
			t.Errorf("proposed slots %d and %d, want %d and another", first, second, freed)
		}

		freeSlot()
		if _, slot := start("small", 2); slot >= 2 {
			t.Errorf("proposed slot %d with 2 permits", slot)
		}
	})
}
