package memnode_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
)

// A waiter may return with its old number, which can come from a master whose clock is ahead.
func TestQueue_NumbersExceedRemovedTickets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		keys, err := node.NewKeys("lock", "a")
		if err != nil {
			t.Fatal(err)
		}
		m := memnode.NewMaster("m")
		run := func(kind node.Kind, ticket node.Ticket) node.Vote {
			return m.Run(&node.Op{Kind: kind, Keys: []node.Keys{keys}, Ticket: &ticket})
		}
		first := node.Ticket{Waiter: "first", Number: time.Now().Add(time.Hour).UnixMicro()}
		run(node.Enqueue, first)
		run(node.Dequeue, first)
		if got := run(node.Enqueue, node.Ticket{Waiter: "second"}).Ticket; got <= first.Number {
			t.Errorf("ticket %d follows %d", got, first.Number)
		}
	})
}
