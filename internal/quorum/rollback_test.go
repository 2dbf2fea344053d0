package quorum_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
)

func TestRollback_ReachesOnlyAffectedNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(7)
		ps[6].hold = true
		a := acquire(t.Context(), e, request(t, "a"))
		ps[0].answer(0, granted(7))
		ps[1].answer(0, held("b"))
		ps[2].answer(0, node.Unanswered(errors.New("reset")))
		ps[3].answer(0, node.NotSent(errors.New("refused")))
		ps[4].answer(0, node.Failed(errors.New("MISCONF"), false))
		time.Sleep(5 * nodeTimeout) // node 5 never replies to the acquire; node 6 still has it queued
		synctest.Wait()
		if !a.done || a.res.Won() {
			t.Fatalf("%+v", a)
		}
		release := []node.Kind{node.Acquire, node.Release}
		for i, want := range [][]node.Kind{release, release[:1], release, release[:1], release, release, release[:1]} {
			if got := ps[i].asked(); !slices.Equal(got, want) {
				t.Errorf("node %d was asked %v, want %v", i, got, want)
			}
		}
		if ps[6].calls[0].Delivery() != node.Unsent {
			t.Error("what was queued was not taken back")
		}
		for i, want := range map[int]time.Duration{0: 0, 2: 10 * time.Second, 4: 0, 5: 0} {
			if op := ps[i].op(1); op.TombstoneTTL != want || op.Holder != "a" {
				t.Errorf("node %d: release %+v, want a tombstone of %v: only a call in doubt can arrive late", i, op, want)
			}
		}
		replyAndDrain(ps, e)
	})
}

func TestRollback_StoresNoNewTicketForCallerThatLeaves(t *testing.T) {
	for _, tt := range []struct{ isNew, leaves, stored bool }{{true, true, false}, {true, false, true}, {false, true, true}} {
		synctest.Test(t, func(t *testing.T) {
			ps, e := newStubEngine(1)
			req := request(t, "a")
			req.Ticket = &node.Ticket{Waiter: "a", New: tt.isNew}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			acquire(ctx, e, req)
			if tt.leaves {
				cancel()
			}
			time.Sleep(2 * nodeTimeout)
			if op := ps[0].op(1); op.Kind != node.Release || (op.Ticket != nil) != tt.stored {
				t.Errorf("%+v: the node got %v with the ticket %+v", tt, op.Kind, op.Ticket)
			}
			replyAndDrain(ps, e)
		})
	}
}

// Whether a release is settled depends on which calls may still arrive.
func TestRollback_TombstonesCallsInDoubt(t *testing.T) {
	lost := node.Unanswered(errors.New("reset"))
	for _, tt := range []struct {
		name       string
		acquire    *node.Vote // nil: the answer comes only after the release was sent
		late       node.Vote
		releases   []node.Vote
		tombstones []bool // by release
	}{
		{"answered before", new(granted(1)), node.Vote{}, []node.Vote{granted(0)}, []bool{false}},
		{"in doubt, and had come", new(lost), node.Vote{}, []node.Vote{granted(0)}, []bool{true}},
		{"in doubt, and had not come", new(lost), node.Vote{}, []node.Vote{missing()}, []bool{true}},
		{"under way, then answered", nil, granted(1), []node.Vote{granted(0)}, []bool{false}},
		{"under way, then in doubt, and had not come", nil, lost, []node.Vote{missing(), missing()}, []bool{false, true}},
		{"under way, then in doubt, but had come", nil, lost, []node.Vote{granted(0)}, []bool{false}},
	} {
		synctest.Test(t, func(t *testing.T) {
			ps, e := newStubEngine(1)
			ctx, cancel := context.WithCancel(t.Context())
			a := acquire(ctx, e, request(t, "a"))
			if tt.acquire != nil {
				ps[0].answer(0, *tt.acquire)
				synctest.Wait()
				if a.claim != nil {
					a.claim.ReleaseAsync(0)
				}
			} else {
				cancel() // rolls back immediately
				synctest.Wait()
				ps[0].answer(0, tt.late)
			}
			for i, v := range tt.releases {
				ps[0].answer(1+i, v)
				synctest.Wait()
			}
			e.Drain(t.Context())
			cancel()
			var tombstones []bool
			for i := 1; i < len(ps[0].asked()); i++ {
				tombstones = append(tombstones, ps[0].op(i).TombstoneTTL > 0)
			}
			if !slices.Equal(tombstones, tt.tombstones) {
				t.Errorf("%s: releases with tombstones %v, want %v", tt.name, tombstones, tt.tombstones)
			}
		})
	}
}
