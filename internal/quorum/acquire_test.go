package quorum_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/quorum"
)

func TestAcquire_DoesNotAwaitSlowestNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(3)
		a := acquire(t.Context(), e, request(t, "a"))
		ps[0].answer(0, granted(7))
		ps[2].answer(0, granted(7))
		synctest.Wait()
		if !a.done || !a.res.Won() || a.claim.Token() != 7 {
			t.Fatalf("%+v", a)
		}
		if len(ps[1].asked()) != 1 {
			t.Errorf("the slowest was asked %v", ps[1].asked())
		}
	})
}

func TestAcquire_FailsOnceCauseIsCertain(t *testing.T) {
	unknown := node.Failed(errors.New("down"), false)
	for _, tt := range []struct {
		name        string
		votes       []node.Vote // by node; the others never answer
		after       time.Duration
		unreachable bool
	}{
		{"two refuse", []node.Vote{held("b"), held("b")}, 0, false},
		{"two are down", []node.Vote{unknown, unknown}, 0, true},
		{"one refuses, one is down, one refuses", []node.Vote{held("b"), unknown, held("b")}, 0, false},
		{"one refuses, one is down, one hangs", []node.Vote{held("b"), unknown}, nodeTimeout, true},
		{"one grants, one refuses, one is down", []node.Vote{granted(1), held("b"), unknown}, 0, false},
		{"all hang", nil, nodeTimeout, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ps, e := newStubEngine(3)
			a := acquire(t.Context(), e, request(t, "a"))
			for i, v := range tt.votes {
				ps[i].answer(0, v)
			}
			time.Sleep(2 * nodeTimeout)
			synctest.Wait()
			if !a.done || a.res.Won() || a.claim != nil || a.after != tt.after || a.res.Outage() != tt.unreachable {
				t.Errorf("%s: %+v", tt.name, a)
			}
			replyAndDrain(ps, e)
		})
	}
}

func TestAcquire_FailsWithoutValidity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ms []*memnode.Node
		var nodes []node.Node
		for i := range 3 {
			m := memnode.New(fmt.Sprint(i), time.Minute)
			m.Delay(600 * time.Millisecond)
			ms, nodes = append(ms, m), append(nodes, m)
		}
		e := quorum.New(nodes, drift.Plain{}, rand.Int64N, 0.01)
		req := request(t, "a")
		req.TTL, req.Timeout = 500*time.Millisecond, time.Second
		claim, res := e.Acquire(t.Context(), req)
		if claim != nil || res.Decision != quorum.Late {
			t.Fatalf("%v %+v", claim, res)
		}
		time.Sleep(time.Second)
		for _, m := range ms {
			if slices.Contains(m.Keys(), "lock:x") {
				t.Errorf("%v keeps the lock", m)
			}
		}
	})
}

func TestAcquire_RepeatsWithNewIDAndSameLabel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &backingOffNode{Node: memnode.New("master", nodeTimeout)}
		n.pausing.Store(true)
		e := quorum.New([]node.Node{n}, drift.Plain{}, rand.Int64N, 0.01)
		req := request(t, quorum.NewHolder("job 1"))
		claim, res := e.Acquire(t.Context(), req)
		if claim == nil {
			t.Fatalf("%+v", res)
		}
		if got := claim.Holder(); node.IDOf(got) == node.IDOf(req.Holder) || node.LabelOf(got) != "job 1" {
			t.Errorf("the holder is %q after an attempt of %q", got, req.Holder)
		}
	})
}
