package redisnode_test

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// Every waiter can get the lock, and they come in the worst order: last first. The server's clock stands still, so no
// ticket expires.
func TestScripts_CostIsIndependentOfQueueLength(t *testing.T) {
	s, _ := redistest.StartStill(t, time.Now())
	n := open(t, s)
	commands := func() int {
		total, err := strconv.Atoi(s.DB.InfoMap(t.Context(), "stats").Item("Stats", "total_commands_processed"))
		if err != nil {
			t.Fatal(err)
		}
		return total
	}
	perWaiter := func(p node.Primitive, waiters int) int {
		keys, _ := node.NewKeys("lock", strconv.Itoa(waiters)) // the name is valid
		op := node.Op{Primitive: p, Keys: []node.Keys{keys.For(p)}, Permits: waiters, Slot: -1, Ranked: true, TTL: time.Minute}
		for i := range waiters {
			op.Tickets = append(op.Tickets, &node.Ticket{Waiter: strconv.Itoa(i), Number: int64(1 + i), Fair: true, Settled: true})
		}
		step := func(kind node.Kind) {
			op.Kind = kind
			if v := nodetest.Ask(n, new(op)); v.Verdict != node.Granted {
				t.Fatalf("%v %v: %+v", p, kind, v)
			}
		}
		step(node.Renew)
		before := commands()
		for _, ticket := range slices.Backward(op.Tickets) {
			op.Holder, op.Ticket = ticket.Waiter, ticket
			step(node.Enqueue)
			step(node.Acquire)
			op.Ticket = nil
			step(node.Release)
		}
		return (commands() - before) / waiters
	}
	for _, p := range []node.Primitive{node.Semaphore, node.Reader} {
		if few, many := perWaiter(p, 100), perWaiter(p, 1000); many > few*11/10 {
			t.Errorf("%v: %d commands for each of 100 waiters, %d for each of 1,000", p, few, many)
		}
	}
}
