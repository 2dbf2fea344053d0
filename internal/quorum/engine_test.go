package quorum_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const limit = 500 * time.Millisecond

// stubNode is a node that answers what the test says, when the test says it.
type stubNode struct {
	name string
	hold bool // calls stay queued until the test takes them

	mu    sync.Mutex
	calls []*node.Call
	ops   []*node.Op // of the calls, as a call forgets its own when it is answered
	reply func(op *node.Op) node.Vote
}

func (p *stubNode) String() string { return p.name }

func (p *stubNode) Serve(context.Context) error { return nil }

func (p *stubNode) Listen(string, func(string), func(error)) (stop func()) { return func() {} }

func (p *stubNode) Put(c *node.Call) {
	p.mu.Lock()
	p.calls, p.ops = append(p.calls, c), append(p.ops, c.Op)
	reply, hold := p.reply, p.hold
	p.mu.Unlock()
	if !hold && c.Send() && reply != nil {
		c.Answer(reply(c.Op))
	}
}

// answer answers the i-th call.
func (p *stubNode) answer(i int, v node.Vote) {
	p.mu.Lock()
	c := p.calls[i]
	p.mu.Unlock()
	c.Send()
	c.Answer(v)
}

// asked returns the kinds of the operations that were put, in order.
func (p *stubNode) asked() (kinds []node.Kind) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, op := range p.ops {
		kinds = append(kinds, op.Kind)
	}
	return kinds
}

func (p *stubNode) op(i int) node.Op {
	p.mu.Lock()
	defer p.mu.Unlock()
	return *p.ops[i]
}

func newStubEngine(n int) (ps []*stubNode, e *quorum.Engine) {
	nodes := make([]node.Node, n)
	for i := range nodes {
		p := &stubNode{name: fmt.Sprint(i)}
		ps, nodes[i] = append(ps, p), p
	}
	return ps, quorum.New(nodes, drift.Plain{}, rand.Int64N, 0.01)
}

func request(t *testing.T, holder string) quorum.Request {
	t.Helper()
	keys, err := node.NewKeys("lock", "x")
	if err != nil {
		t.Fatal(err)
	}
	return quorum.Request{Keys: []node.Keys{keys}, Holder: holder, TTL: 10 * time.Second, FenceIdleTTL: time.Hour, Timeout: limit}
}

// downAfterAcquire returns the replies of a node that loses the answers to acquires. From then on it is down, until up is
// set.
func downAfterAcquire(up *atomic.Bool) func(op *node.Op) node.Vote {
	return func(op *node.Op) node.Vote {
		switch {
		case op.Kind == node.Acquire:
			return node.Unanswered(errors.New("reset"))
		case !up.Load():
			return node.NotSent(errors.New("refused"))
		default:
			return missing()
		}
	}
}

func granted(number int64) node.Vote { return node.Vote{Verdict: node.Granted, Number: number} }
func held(by string) node.Vote {
	return node.Vote{Verdict: node.Refused, Reason: node.Held, Holder: by, TTL: time.Second}
}
func missing() node.Vote { return node.Vote{Verdict: node.Refused, Reason: node.Missing} }

// attempt runs Acquire beside the test.
type attempt struct {
	claim *quorum.Claim
	res   quorum.Result
	done  bool
	after time.Duration
}

func acquire(ctx context.Context, e *quorum.Engine, req quorum.Request) *attempt {
	a := &attempt{}
	start := time.Now()
	go func() {
		a.claim, a.res = e.Acquire(ctx, req)
		a.after, a.done = time.Since(start), true
	}()
	synctest.Wait()
	return a
}

func TestAWonRoundDoesNotWaitForTheSlowest(t *testing.T) {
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

func TestALostRoundIsDecidedWhenItsReasonIsCertain(t *testing.T) {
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
		{"one refuses, one is down, one hangs", []node.Vote{held("b"), unknown}, limit, true},
		{"one grants, one refuses, one is down", []node.Vote{granted(1), held("b"), unknown}, 0, false},
		{"all hang", nil, limit, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ps, e := newStubEngine(3)
			a := acquire(t.Context(), e, request(t, "a"))
			for i, v := range tt.votes {
				ps[i].answer(0, v)
			}
			time.Sleep(2 * limit)
			synctest.Wait()
			if !a.done || a.res.Won() || a.claim != nil || a.after != tt.after || a.res.Unreachable() != tt.unreachable {
				t.Errorf("%s: %+v", tt.name, a)
			}
			replyAndDrain(ps, e)
		})
	}
}

// replyAndDrain lets every puppet answer what is still open, so that nothing is repeated.
func replyAndDrain(ps []*stubNode, e *quorum.Engine) {
	for _, p := range ps {
		p.mu.Lock()
		p.hold, p.reply = false, func(*node.Op) node.Vote { return missing() }
		open := slices.Clone(p.calls)
		p.mu.Unlock()
		for _, c := range open {
			if _, ok := c.Vote(); !ok {
				c.Send()
				c.Answer(missing())
			}
		}
	}
	e.Drain(context.Background())
}

// A lost round is withdrawn only where it has left something, or may have.
func TestALostRoundIsWithdrawn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(7)
		ps[6].hold = true
		a := acquire(t.Context(), e, request(t, "a"))
		ps[0].answer(0, granted(7))
		ps[1].answer(0, held("b"))
		ps[2].answer(0, node.Unanswered(errors.New("reset")))
		ps[3].answer(0, node.NotSent(errors.New("refused")))
		ps[4].answer(0, node.Failed(errors.New("MISCONF"), false))
		time.Sleep(5 * limit) // node 5 got the acquire and is silent, node 6 still has it in its queue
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
				t.Errorf("node %d: release %+v, want a mark of %v: only what was sent in vain can arrive late", i, op, want)
			}
		}
		replyAndDrain(ps, e)
	})
}

func TestAWithdrawalIsRepeatedUntilItIsAnswered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		var up atomic.Bool
		ps[0].reply = downAfterAcquire(&up)
		acquire(t.Context(), e, request(t, "a"))
		time.Sleep(3 * time.Second)
		if n := len(ps[0].asked()); n < 10 {
			t.Errorf("asked %d times in 3 s", n)
		}
		up.Store(true)
		time.Sleep(200 * time.Millisecond)
		n := len(ps[0].asked())
		time.Sleep(time.Minute)
		if len(ps[0].asked()) != n {
			t.Error("it went on after the answer")
		}
		if op := ps[0].op(n - 1); op.Kind != node.Release || op.TombstoneTTL == 0 || op.ForceTombstone {
			t.Errorf("the last release was %+v", op)
		}
		e.Drain(t.Context())
	})
}

// What a node has refused cannot come late. So when the TTL is over, there is nothing left to withdraw.
func TestAWithdrawalOfWhatWasAnsweredEndsWithTheTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		ps[0].reply = func(op *node.Op) node.Vote {
			if op.Kind == node.Acquire {
				return node.Failed(errors.New("MISCONF"), false)
			}
			return node.NotSent(errors.New("refused"))
		}
		acquire(t.Context(), e, request(t, "a"))
		time.Sleep(10 * time.Second)
		n := len(ps[0].asked())
		time.Sleep(time.Minute)
		if after := len(ps[0].asked()); n < 90 || after > n+1 {
			t.Errorf("asked %d times within the TTL, and %d times after it", n, after-n)
		}
		e.Drain(t.Context())
	})
}

// A node may freeze before it has read an acquire. When it wakes up long after the TTL, it grants the lock for another
// TTL, unless the client takes it back.
func TestAWithdrawalOfWhatIsInDoubtOutlivesTheTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		ps[0].reply = func(*node.Op) node.Vote { return node.Unanswered(errors.New("reset")) }
		acquire(t.Context(), e, request(t, "a"))
		time.Sleep(time.Minute)
		ps[0].mu.Lock()
		ps[0].reply = func(*node.Op) node.Vote { return missing() }
		ps[0].mu.Unlock()
		time.Sleep(time.Second)
		n := len(ps[0].asked())
		time.Sleep(time.Minute)
		if after := len(ps[0].asked()); n < 600 || after != n {
			t.Errorf("asked %d times before it answered, and %d times after that", n, after-n)
		}
		e.Drain(t.Context())
	})
}

// A node may answer everything with errors, because the client has no rights. Then it may have every lock, but only
// until the TTL is over.
func TestNothingIsOwedThatHasExpired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		ps[0].reply = func(*node.Op) node.Vote { return node.Failed(errors.New("NOPERM"), true) }
		if n := countPendingReleases(t, ps[0], e, 1000, time.Second); n < 990 {
			t.Errorf("it owes %d of 1000 before they have expired", n)
		}
		ps, e = newStubEngine(1)
		ps[0].reply = func(*node.Op) node.Vote { return node.Failed(errors.New("NOPERM"), true) }
		if n := countPendingReleases(t, ps[0], e, 1000, 11*time.Second); n > 0 {
			t.Errorf("it owes %d that have expired", n)
		}
	})
}

// Calls in doubt do not expire. So there is a limit for a node that never answers.
func TestWhatANodeOwesIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		ps[0].reply = func(*node.Op) node.Vote { return node.Unanswered(errors.New("reset")) }
		if n := countPendingReleases(t, ps[0], e, 51_000, time.Second); n != 50_000 {
			t.Errorf("it owes %d", n)
		}
	})
}

// countPendingReleases returns how many withdrawals are remembered for the node, some time after this many acquires. Drain repeats each
// of them twice, as they fail.
func countPendingReleases(t *testing.T, p *stubNode, e *quorum.Engine, acquires int, after time.Duration) int {
	t.Helper()
	req := request(t, "a")
	for range acquires {
		e.Acquire(t.Context(), req)
	}
	time.Sleep(after)
	synctest.Wait()
	before := len(p.asked())
	e.Drain(t.Context())
	return (len(p.asked()) - before) / 2
}

// Drain does not wait long for a node that does not answer.
func TestDrainRepeatsAWithdrawalOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		ps[0].reply = func(*node.Op) node.Vote { return node.Unanswered(errors.New("reset")) }
		for _, holder := range []string{"a", "b", "c"} {
			acquire(t.Context(), e, request(t, holder))
		}
		start, before := time.Now(), len(ps[0].asked())
		e.Drain(t.Context())
		if d, n := time.Since(start), len(ps[0].asked())-before; d != 100*time.Millisecond || n != 6 {
			t.Errorf("it took %v, and asked %d times for 3 withdrawals", d, n)
		}
	})
}

// However many withdrawals are left, the node gets one at a time until it answers, and then all.
func TestANodeThatGivesNoAnswerIsAskedForOneWithdrawalAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ps, e := newStubEngine(1)
		var up atomic.Bool
		ps[0].reply = downAfterAcquire(&up)
		const owed = 3000
		for i := range owed {
			acquire(t.Context(), e, request(t, fmt.Sprint(i)))
		}
		before := len(ps[0].asked())
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if n := len(ps[0].asked()) - before; n > 51 {
			t.Errorf("%d times within 5 s", n)
		}
		before = len(ps[0].asked())
		up.Store(true)
		time.Sleep(time.Second)
		synctest.Wait()
		if n := len(ps[0].asked()) - before; n != owed {
			t.Errorf("once it answered, %d of %d were withdrawn", n, owed)
		}
		e.Drain(t.Context())
	})
}

// If thousands wait or leave together, a node gets no more operations at a time than it can answer soon.
func TestWaitersJoinAndLeaveACrowdAtATime(t *testing.T) {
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

// Drain waits for the removals of tickets that have begun, but not for the crowd behind them.
func TestDrainLeavesACrowdOfTickets(t *testing.T) {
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

// Whether a withdrawal is settled depends on what may still arrive.
func TestWhatSettlesAWithdrawal(t *testing.T) {
	lost := node.Unanswered(errors.New("reset"))
	for _, tt := range []struct {
		name     string
		acquire  *node.Vote // nil: the answer comes only after the release was sent
		late     node.Vote
		releases []node.Vote
		marks    []bool // by release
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
				cancel() // withdraws at once
				synctest.Wait()
				ps[0].answer(0, tt.late)
			}
			for i, v := range tt.releases {
				ps[0].answer(1+i, v)
				synctest.Wait()
			}
			e.Drain(t.Context())
			cancel()
			var marks []bool
			for i := 1; i < len(ps[0].asked()); i++ {
				marks = append(marks, ps[0].op(i).TombstoneTTL > 0)
			}
			if !slices.Equal(marks, tt.marks) {
				t.Errorf("%s: releases with marks %v, want %v", tt.name, marks, tt.marks)
			}
		})
	}
}

func TestALeaseThatIsUsedUpWhileItIsAcquiredIsNone(t *testing.T) {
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
		if claim != nil || !res.Late || res.Won() {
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

// newMemEngine returns an engine over newMemEngine in memory.
func newMemEngine(n int) (ms []*memnode.Node, e *quorum.Engine) {
	var nodes []node.Node
	for i := range n {
		m := memnode.New(fmt.Sprint(i), limit)
		ms, nodes = append(ms, m), append(nodes, m)
	}
	return ms, quorum.New(nodes, drift.Plain{}, rand.Int64N, 0.01)
}

func TestOnlyNodesThatLostTheLeaseAreRepairedAndOnlyByAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ms, e := newMemEngine(3)
		claim, res := e.Acquire(t.Context(), request(t, "a"))
		if !res.Won() {
			t.Fatalf("%+v", res)
		}
		ms[0].Wipe()
		if res := claim.Extend(10 * time.Second).Wait(t.Context()); !res.Won() {
			t.Fatalf("%+v", res)
		}
		if res := claim.Extend(10 * time.Second).Wait(t.Context()); !res.Won() || !slices.Contains(ms[0].Keys(), "lock:x") {
			t.Errorf("a quorum confirmed, and node 0 has %q", ms[0].Keys())
		}
		ms[0].Wipe()
		ms[1].Wipe()
		if res := claim.Extend(10 * time.Second).Wait(t.Context()); res.Won() || !res.Refuted() {
			t.Errorf("a majority has lost it: %+v", res)
		}
		if strings.Contains(fmt.Sprint(ms[0].Keys(), ms[1].Keys()), "lock:x ") || len(ms[0].Keys())+len(ms[1].Keys()) > 0 {
			t.Errorf("a lost lease was created again: %q %q", ms[0].Keys(), ms[1].Keys())
		}
		claim.ReleaseAsync(0)
		if keys := ms[2].Keys(); slices.Contains(keys, "lock:x") {
			t.Errorf("the rest was not withdrawn: %q", keys)
		}
	})
}

// ask runs an operation without the engine.
func ask(m *memnode.Node, op *node.Op) node.Vote { return nodetest.Ask(m, op) }
