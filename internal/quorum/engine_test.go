package quorum_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/redquorum/locks/internal/admission"
	"github.com/redquorum/locks/internal/node"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestDrain_RetriesReleaseOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		ps[0].reply = func(*node.Op) node.Vote { return node.Unanswered(errors.New("reset")) }
		for _, holder := range []string{"a", "b", "c"} {
			acquire(t.Context(), e, request(t, holder))
		}
		start, before := time.Now(), len(ps[0].asked())
		e.Drain(t.Context())
		if d, n := time.Since(start), len(ps[0].asked())-before; d != 100*time.Millisecond || n != 6 {
			t.Errorf("it took %v, and asked %d times for 3 releases", d, n)
		}
	})
}

// Drain waits for dequeues in flight, but not for those waiting at the limiter.
func TestDrain_SkipsWaitingDequeues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		req := request(t, "a")
		req.Ticket = &node.Ticket{Waiter: "a"}
		for range 2000 {
			e.Dequeue(req)
		}
		drained := false
		go func() {
			e.Drain(context.Background())
			drained = true
		}()
		for i := range 512 {
			synctest.Wait()
			if drained {
				t.Fatalf("it waited for %d tickets", i)
			}
			ps[0].answer(i, granted(0))
		}
		synctest.Wait()
		if n := len(ps[0].asked()); !drained || n != 512 {
			t.Errorf("drained: %v; asked %d times", drained, n)
		}
	})
}

func TestDequeue_IsRepeatedOnceIfNodeAsks(t *testing.T) {
	for cause, tries := range map[error]int{node.ErrTryAgain: 2, errors.New("refused"): 1} {
		synctest.Test(t, func(t *testing.T) {
			ps, e := newStubEngine(1)
			ps[0].reply = func(*node.Op) node.Vote { return node.NotSent(cause) }
			req := request(t, "a")
			req.Ticket = &node.Ticket{Waiter: "a"}
			e.Dequeue(req)
			e.Drain(t.Context())
			if got := ps[0].asked(); !slices.Equal(got, slices.Repeat([]node.Kind{node.Dequeue}, tries)) {
				t.Errorf("%v: the node was asked %v, want %d dequeues", cause, got, tries)
			}
		})
	}
}

func TestDequeue_OutlastsItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		ps[0].reply = func(*node.Op) node.Vote { return granted(0) }
		req := request(t, "a")
		req.Ticket = &node.Ticket{Waiter: "a"}
		for range admission.MaxInflight + 1 {
			e.Dequeue(req)
		}
		if n := len(ps[0].asked()); n != admission.MaxInflight+1 {
			t.Errorf("%d dequeues were sent", n)
		}
	})
}
