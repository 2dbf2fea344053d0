package quorum_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

func TestTickets_BoundedInFlight(t *testing.T) {
	const waiters = 2000
	for kind, f := range map[node.Kind]func(e *quorum.Engine, req quorum.Request){
		node.Enqueue: func(e *quorum.Engine, req quorum.Request) { e.Enqueue(context.Background(), req) },
		node.Dequeue: (*quorum.Engine).Dequeue,
	} {
		synctest.Test(t, func(t *testing.T) {
			ps, e := newStubEngine(1)
			req := request(t, "a")
			req.Ticket, req.Timeout = &node.Ticket{Waiter: "a"}, time.Hour
			for range waiters {
				go f(e, req)
			}
			synctest.Wait()
			if n := len(ps[0].asked()); n != 512 {
				t.Errorf("%v: %d at a time", kind, n)
			}
			for i := range waiters {
				ps[0].answer(i, granted(0))
				synctest.Wait()
			}
			if n := len(ps[0].asked()); n != waiters {
				t.Errorf("%v: %d in all", kind, n)
			}
			e.Drain(t.Context())
		})
	}
}
