package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestObserver_LeaseLifecycle(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var rec locktest.Recorder
		c := cl.Client(redlock.WithObserver(rec.Observe))
		for _, n := range cl.Nodes {
			n.Delay(10 * time.Millisecond)
		}
		ctx, cancel := context.WithCancel(context.WithValue(t.Context(), requestKey{}, 7))
		l, err := c.Mutex("a").Acquire(ctx)
		locktest.WantErr(t, err, nil)
		cancel()
		time.Sleep(time.Second)
		locktest.WantErr(t, l.Extend(t.Context(), 5*time.Second), nil)
		time.Sleep(2 * time.Second)
		locktest.Release(t, l)
		locktest.WantEvents(t, rec.Since(0),
			"mutex a acquired after 10ms: ok",
			"mutex a extended after 10ms: ok, "+(locktest.Validity(5*time.Second)-10*time.Millisecond).String()+" left",
			"mutex a released after 10ms: ok, held for 3.01s",
		)
		if e, ok := rec.Events[0].(redlock.AcquireEvent); !ok || e.Token != l.Token() || len(e.Votes) < 2 ||
			e.Votes[0].Vote != redlock.VoteGranted {
			t.Errorf("%+v, want the token %d", rec.Events[0], l.Token())
		}
		for i, ctx := range rec.Contexts {
			if ctx.Value(requestKey{}) != 7 || ctx.Err() != nil {
				t.Errorf("event %d has the context %v", i, ctx)
			}
		}
	})
}

func TestObserver_AcquireFailure(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var rec locktest.Recorder
		c := cl.Client(redlock.WithObserver(rec.Observe))
		held := locktest.Acquire(t, cl.Client().Mutex("a"))
		_, err := c.Mutex("a").TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNotAcquired)
		_, err = c.Mutex("a", redlock.WithWait(time.Second)).Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrWaitExpired)
		_, err = c.Mutex("").Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrInvalid)
		locktest.Release(t, held)
		for _, n := range cl.Majority() {
			n.Stop()
		}
		_, err = c.Group([]string{"b", "c"}).TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrNoQuorum)
		locktest.WantErr(t, c.Close(), nil)
		_, err = c.Mutex("a").Acquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrClosed)
		locktest.WantEvents(t, rec.Since(0),
			"mutex a acquired after 0s: not acquired",
			"mutex a waits at 1",
			"mutex a acquired after 1s: not acquired+wait expired",
			"mutex  acquired after 0s: invalid",
			"node n1 up: false, after 0s and 0 failures",
			"node n2 up: false, after 0s and 0 failures",
			"quorum up: false",
			"group b,c acquired after 0s: no quorum",
			"mutex a acquired after 0s: client closed",
		)
	})
}

// Callers in one client share a queue, but each gets its own events.
func TestObserver_QueuePositions(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var rec locktest.Recorder
		c := cl.Client(redlock.WithObserver(rec.Observe))
		first := locktest.Acquire(t, cl.Client().Mutex("a"))
		var g sync.WaitGroup
		for range 3 {
			g.Go(func() { locktest.Release(t, locktest.Acquire(t, c.Mutex("a"))) })
			synctest.Wait()
		}
		locktest.WantEvents(t, rec.Since(0), "mutex a waits at 1", "mutex a waits at 2", "mutex a waits at 3")
		locktest.Release(t, first)
		g.Wait()
		stages := map[int64]int{}
		for _, e := range rec.Since(0) {
			switch e := e.(type) {
			case redlock.WaitEvent:
				stages[e.ID]++
			case redlock.AcquireEvent:
				stages[e.ID] += 10
			case redlock.ReleaseEvent:
				stages[e.ID] += 100
			}
		}
		if len(stages) != 3 {
			t.Errorf("%d acquisitions, want 3", len(stages))
		}
		for i, e := range locktest.FilterEvents[redlock.AcquireEvent](rec.Since(0)) {
			if won, ok := e.(redlock.AcquireEvent); !ok || won.Position != i+1 {
				t.Errorf("%+v, which waited at %d", e, i+1)
			}
		}
		for id, stage := range stages {
			if stage != 111 {
				t.Errorf("acquisition %d: %d, want a wait, an acquire and a release", id, stage)
			}
		}
	})
}

func TestObserver_RiskThenLoss(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var rec locktest.Recorder
		c := cl.Client(redlock.WithObserver(rec.Observe))
		l := locktest.Acquire(t, c.RWMutex("a", redlock.WithAutoExtend(true)).Reader())
		for _, n := range cl.Majority() {
			n.Stop()
		}
		<-l.Context().Done()
		held := locktest.Validity(ttl)
		var risks, failed int
		events := rec.Since(0)
		for i, e := range events {
			switch e := e.(type) {
			case redlock.RiskEvent:
				risks++
				if e.Left <= 0 || e.Left >= ttl/3 || !errors.Is(e.Err, redlock.ErrNoQuorum) {
					t.Errorf("%+v", e)
				}
			case redlock.ExtendEvent:
				if e.Err != nil {
					failed++
				}
			case redlock.LossEvent:
				loss := &redlock.Error{}
				if !errors.As(e.Err, &loss) || len(loss.Votes) != 3 || !errors.Is(e.Err, redlock.ErrNoQuorum) ||
					i != len(events)-1 {
					t.Errorf("event %d of %d: %v", i+1, len(events), e.Err)
				}
				locktest.WantEvents(t, events[i:], "reader a lost: no quorum+lease lost, held for "+held.String())
			}
		}
		if risks != 1 || failed < 3 {
			t.Errorf("%d risk events and %d failed extensions", risks, failed)
		}
		locktest.WantErr(t, l.Release(t.Context()), redlock.ErrLeaseLost)
		locktest.WantEvents(t, rec.Since(len(events)))
	})
}

func TestObserver_RepeatedRisk(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var rec locktest.Recorder
		c := cl.Client(redlock.WithObserver(rec.Observe), redlock.WithRestartGuard(false))
		l := locktest.Acquire(t, c.Mutex("a", redlock.WithAutoExtend(true)))
		for range 2 {
			for _, n := range cl.Majority() {
				n.Stop()
			}
			for l.Validity() > ttl/10 {
				time.Sleep(ttl / 20)
			}
			for _, n := range cl.Majority() {
				n.Start()
			}
			time.Sleep(ttl)
		}
		locktest.Release(t, l)
		locktest.WantEvents(t, locktest.FilterEvents[redlock.RiskEvent](rec.Since(0)), "mutex a at risk: no quorum",
			"mutex a at risk: no quorum")
	})
}

func TestObserver_LossCause(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var rec locktest.Recorder
		c := cl.Client(redlock.WithObserver(rec.Observe))
		l := locktest.Acquire(t, c.Mutex("a"))
		for _, n := range cl.Majority() {
			locktest.DeleteLock(t, n, l)
		}
		time.Sleep(time.Second)
		locktest.WantErr(t, l.Extend(t.Context(), ttl), redlock.ErrLeaseLost)
		locktest.WantEvents(t, rec.Since(1), "mutex a lost: lease lost, held for 1s")
		locktest.WantErr(t, locktest.Acquire(t, c.Mutex("b", redlock.WithMaxHold(time.Second))).Context().Err(), nil)
		time.Sleep(time.Second)
		locktest.WantEvents(t, rec.Since(3), "mutex b lost: lease lost, held for 1s")
	})
}

func TestObserver_ReleaseFailure(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var rec locktest.Recorder
		c := cl.Client(redlock.WithObserver(rec.Observe))
		l := locktest.Acquire(t, c.Mutex("a"))
		for _, n := range cl.Majority() {
			n.Freeze()
		}
		locktest.WantErr(t, l.Release(t.Context()), redlock.ErrNoQuorum)
		locktest.WantErr(t, l.Release(t.Context()), redlock.ErrReleased)
		locktest.WantEvents(t, locktest.FilterEvents[redlock.ReleaseEvent](rec.Since(0)),
			"mutex a released after 100ms: no quorum, held for 0s")
	})
}

func TestObserver_FlushedByShutdown(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var mu sync.Mutex
		ends := map[string]int{}
		c := cl.Client(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			time.Sleep(time.Millisecond) // a slow observer
			if e, is := e.(redlock.ReleaseEvent); is {
				mu.Lock()
				defer mu.Unlock()
				ends[e.Name]++
			}
		}))
		for i := range 20 {
			locktest.Acquire(t, c.Mutex(fmt.Sprint(i)))
		}
		locktest.WantErr(t, c.Shutdown(t.Context()), nil)
		mu.Lock()
		defer mu.Unlock()
		if len(ends) != 20 {
			t.Errorf("observed %d releases, want 20", len(ends))
		}
	})
}

// The program may exit right after Shutdown.
func TestObserver_FlushedWhenShutdownTimesOut(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		observed := 0
		log := &slowHandler{Handler: slog.DiscardHandler}
		c := cl.Client(redlock.WithLogger(slog.New(log)), redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if _, is := e.(redlock.ReleaseEvent); is {
				observed++
			}
		}))
		lost := locktest.Acquire(t, c.Mutex("lost", redlock.WithMaxHold(time.Second)))
		locktest.Acquire(t, c.Mutex("released"))
		<-lost.Context().Done()
		for _, n := range cl.Majority() {
			n.Freeze()
		}
		ctx, cancel := context.WithTimeout(t.Context(), locktest.NodeTimeout/2)
		defer cancel()
		locktest.WantErr(t, c.Shutdown(ctx), context.DeadlineExceeded)
		if observed != 1 || log.lines != 2 { // the loss and the failed release
			t.Errorf("observed %d releases and %d log lines, want 1 and 2", observed, log.lines)
		}
	})
}

func TestObserver_NodeFailureAndRecovery(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var rec locktest.Recorder
		c := cl.Client(redlock.WithObserver(rec.Observe), redlock.WithRestartGuard(false))
		cl.Nodes[1].Stop()
		for range 5 {
			locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		}
		time.Sleep(time.Minute)
		cl.Nodes[1].Start()
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		locktest.WantEvents(t, locktest.FilterEvents[redlock.NodeEvent](rec.Since(0)),
			"node n2 up: false, after 0s and 0 failures", "node n2 up: true, after 1m0s and 5 failures")
	})
}

func TestObserver_NodeNamesMatchClient(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		if got := cl.Client().Nodes(); !slices.Equal(got, []string{"n1", "n2", "n3"}) {
			t.Errorf("%q", got)
		}
		if got := new(redlock.Client).Nodes(); got != nil {
			t.Errorf("zero client has nodes %q", got)
		}
	})
}

func TestObserver_AttachAndDetach(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var first, second locktest.Recorder
		c := cl.Client()
		detachFirst := c.Observe(first.Observe)
		l := locktest.Acquire(t, c.Mutex("a"))
		detachSecond := c.Observe(second.Observe)
		locktest.Release(t, l)
		detachFirst() // flushes pending events
		if len(first.Events) != 2 {
			t.Errorf("%d events when an observer was detached, want 2", len(first.Events))
		}
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		detachSecond()
		detachSecond() // idempotent
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		if a, b := len(first.Since(0)), len(second.Since(0)); a != 2 || b != 3 {
			t.Errorf("%d and %d events, want 2 and 3", a, b)
		}
		c.Observe(nil)()
	})
}

// Detaching returns even if the observer hangs or detaches itself.
func TestObserver_DetachIsBounded(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		c := cl.Client()
		var detach func()
		hung, own := 0, 0
		free := make(chan struct{})
		detachHung := c.Observe(func(context.Context, redlock.Event) { hung++; <-free })
		detach = c.Observe(func(context.Context, redlock.Event) { own++; detach() })
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a"))) // two events
		locktest.WantElapsed(t, 2*time.Second, detachHung)
		close(free)
		time.Sleep(time.Second)
		synctest.Wait()
		if hung != 1 || own != 1 {
			t.Errorf("%d and %d calls, want none after detaching", hung, own)
		}
	})
}

func TestObserver_CapturesReusedContext(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var rec locktest.Recorder
		c := cl.Client()
		defer c.ObserveWith(func(ctx context.Context) context.Context {
			return context.WithValue(ctx, numberKey{}, ctx.Value(numberKey{}))
		}, rec.Observe)()
		ctx := &request{t.Context(), 1}
		l, err := c.Mutex("a").Acquire(ctx)
		locktest.WantErr(t, err, nil)
		_, err = c.Mutex("a").TryAcquire(ctx)
		locktest.WantErr(t, err, redlock.ErrNotAcquired)
		ctx.number = 2
		locktest.Release(t, l)
		if n := len(rec.Since(0)); n != 3 {
			t.Errorf("%d events, want 3", n)
		}
		for _, ctx := range append(rec.Contexts, l.Context()) {
			if n := ctx.Value(numberKey{}); n != 1 {
				t.Errorf("observed the context of request %v, want 1", n)
			}
		}
	})
}

func TestObserver_PanicIsIsolated(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var rec locktest.Recorder
		var log locktest.Log
		c := cl.Client(log.Option(), redlock.WithObserver(func(context.Context, redlock.Event) { panic("oops") }),
			redlock.WithObserver(rec.Observe))
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		if got := len(rec.Since(0)); got != 2 {
			t.Errorf("the other observer got %d events, want 2", got)
		}
		line := `level=ERROR msg="redlock: an observer panicked" panic=oops`
		locktest.WantLines(t, log.Since(0), line, line)
	})
}

// A hung observer blocks no caller, and its queue is bounded.
func TestObserver_HangIsIsolated(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		var log locktest.Log
		hang := make(chan struct{})
		observed := 0
		c := cl.Client(log.Option(), redlock.WithObserver(func(context.Context, redlock.Event) { <-hang; observed++ }))
		invalid := c.Mutex("")
		_, err := invalid.TryAcquire(t.Context())
		locktest.WantErr(t, err, redlock.ErrInvalid)
		locktest.Settle() // the observer now hangs
		for range 1<<16 + 10 {
			_, _ = invalid.TryAcquire(t.Context())
		}
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		locktest.WantLines(t, log.Since(0), `level=ERROR msg="redlock: an observer is too slow and misses events; logged once" behind=65536`)
		locktest.WantElapsed(t, 2*time.Second, func() { locktest.WantErr(t, c.Close(), nil) })
		close(hang)
		locktest.Settle()
		if observed != 1<<16+1 {
			t.Errorf("observed %d events", observed)
		}
	})
}

// t.Fatal in an observer exits the delivering goroutine.
func TestObserver_SurvivesGoexit(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		observed := 0
		c := cl.Client(redlock.WithObserver(func(context.Context, redlock.Event) {
			observed++
			runtime.Goexit()
		}))
		locktest.Release(t, locktest.Acquire(t, c.Mutex("a")))
		locktest.WantErr(t, c.Shutdown(context.Background()), nil)
		if observed != 2 {
			t.Errorf("observed %d events, want 2", observed)
		}
	})
}

func TestObserver_MayCloseClient(t *testing.T) {
	locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
		var c *locktest.Client
		closed := make(chan error, 1)
		c = cl.Client(redlock.WithObserver(func(_ context.Context, e redlock.Event) {
			if _, is := e.(redlock.LossEvent); is {
				closed <- c.Shutdown(context.Background())
			}
		}))
		locktest.Acquire(t, c.Mutex("a", redlock.WithMaxHold(time.Second)))
		locktest.WantErr(t, <-closed, nil)
	})
}

type requestKey struct{}

// request is a context that is reused across requests, like gin's. It carries the request number.
type request struct {
	context.Context
	number int
}

func (r *request) Value(key any) any {
	if key == (numberKey{}) {
		return r.number
	}
	return r.Context.Value(key)
}

type numberKey struct{}
