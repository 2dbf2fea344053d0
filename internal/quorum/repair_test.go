package quorum_test

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/redquorum/locks/internal/node"
)

// A waiter wins slot 1 on two nodes, and the third replies afterwards.
func TestReconcile_DequeuesUnlessNodeGranted(t *testing.T) {
	const won, other = 1, 2
	grantOf := func(slot int) node.Vote { return node.Vote{Verdict: node.Granted, Number: 1, Slot: slot} }
	tests := []struct {
		name  string
		reply node.Vote
		want  []node.Kind // after the acquire
	}{
		{"same slot", grantOf(won), nil},
		{"other slot", grantOf(other), []node.Kind{node.Repair}},
		{"refused", held("b"), []node.Kind{node.Repair, node.Dequeue}},
		{"reply lost", node.Unanswered(errors.New("reset")), []node.Kind{node.Repair, node.Dequeue}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ps, e := newStubEngine(3)
				defer replyAndDrain(ps, e)
				req := request(t, "a")
				req.Primitive, req.Permits, req.Ticket = node.Semaphore, 3, &node.Ticket{Waiter: "a"}
				a := acquire(t.Context(), e, req)
				ps[0].answer(0, grantOf(won))
				ps[1].answer(0, grantOf(won))
				synctest.Wait()
				if a.claim == nil {
					t.Fatalf("no permit: %+v", a.res)
				}

				ps[2].answer(0, tt.reply)
				synctest.Wait()
				if got := ps[2].asked()[1:]; !slices.Equal(got, tt.want) {
					t.Errorf("the third node was asked %v, want %v", got, tt.want)
				}
			})
		})
	}
}
