package redisnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

const (
	limit = 10 * time.Second       // no machine is as slow as this
	short = 200 * time.Millisecond // for tests that wait for it
)

// served is a node that runs until the test ends, or Close is called.
type served struct {
	*Node
	Close func() error
}

func serve(t *testing.T, n *Node) served {
	t.Helper()
	return served{n, nodetest.Serve(t, n)}
}

func openLane(t *testing.T, s *redistest.Server) served {
	t.Helper()
	return openLimited(t, s, limit)
}

func openLimited(t *testing.T, s *redistest.Server, limit time.Duration) served {
	t.Helper()
	return serve(t, new(ServerRegistry).Open(s.Addr, &redis.Options{Addr: s.Addr}, limit))
}

// answers collects votes in the order in which they come.
type answers struct {
	mu    sync.Mutex
	calls []*node.Call
	each  chan *node.Call
}

func newAnswers() *answers { return &answers{each: make(chan *node.Call, 100_000)} }

func (a *answers) Reply(c *node.Call) {
	a.mu.Lock()
	a.calls = append(a.calls, c)
	a.mu.Unlock()
	a.each <- c
}

func (a *answers) next(t *testing.T) node.Vote {
	t.Helper()
	select {
	case c := <-a.each:
		v, _ := c.Vote()
		return v
	case <-time.After(30 * time.Second):
		t.Fatal("no answer")
		return node.Vote{}
	}
}

func op(kind node.Kind, name, holder string) *node.Op {
	keys, err := node.NewKeys("lock", name)
	if err != nil {
		panic(err)
	}
	return &node.Op{Kind: kind, Keys: []node.Keys{keys}, Holder: holder, TTL: time.Minute, Floor: time.Now().UnixMicro(), CounterTTL: time.Hour}
}

func call(to node.Receiver, kind node.Kind, name, holder string) *node.Call {
	return &node.Call{Op: op(kind, name, holder), To: to}
}

// If only the acquire were sent again, it would come after its release, and the lock would stay for its whole TTL.
func TestALostScriptInTheMiddleOfABatchLeavesNoOrphan(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	n := new(ServerRegistry).Open(s.Addr, &redis.Options{Addr: s.Addr}, limit)
	c, err := n.login(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	w := newWire(n.lane, c)
	defer w.close()
	a := newAnswers()
	batch := []*node.Call{
		call(a, node.Acquire, "x", "a"), call(a, node.Release, "x", "a"),
		call(a, node.Acquire, "y", "b"), call(a, node.Release, "y", "b"),
	}
	batch[1].Op.Rollback, batch[3].Op.Rollback = true, true
	s.DB.ScriptLoad(t.Context(), script.Of(batch[1].Op).Text) // the server knows the rollback, but not the acquire
	w.send(batch, false)
	w.sendAgain()
	for i, c := range a.calls {
		if v, _ := c.Vote(); v.Verdict != node.Granted {
			t.Errorf("call %d: %+v", i, v)
		}
	}
	if keys := s.Keys("lock:*"); len(keys) != 0 {
		t.Errorf("left behind: %q", keys)
	}
}

func TestScriptFlushIsInvisible(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	n := openLane(t, s)
	a := newAnswers()
	for i := range 200 {
		holder := fmt.Sprint(i)
		if i%10 == 0 {
			s.DB.ScriptFlush(context.Background())
		}
		n.Put(call(a, node.Acquire, "x", holder))
		n.Put(call(a, node.Release, "x", holder))
	}
	for range 400 {
		if v := a.next(t); v.Verdict != node.Granted {
			t.Fatalf("%+v", v)
		}
	}
}

func TestCallsReachTheNodeInOrder(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	n := openLane(t, s)
	a := newAnswers()
	const calls = 3000
	var sent []*node.Call
	for i := range calls {
		c := call(a, node.Acquire, fmt.Sprint(i/2), "h")
		if i%2 == 1 {
			c = call(a, node.Release, fmt.Sprint(i/2), "h")
		}
		sent = append(sent, c)
		n.Put(c)
	}
	for i := range calls {
		if v := a.next(t); v.Verdict != node.Granted {
			t.Fatalf("answer %d: %+v", i, v)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if !slices.Equal(a.calls, sent) {
		t.Error("the answers are out of order")
	}
	if keys := s.Keys("lock:*"); len(keys) != 0 {
		t.Errorf("%d locks are left", len(keys))
	}
}

func TestADeadNodeLeavesNothingInDoubt(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	n := openLane(t, s)
	a := newAnswers()
	n.Put(call(a, node.Verify, "x", "a"))
	a.next(t)
	s.Kill()
	n.Put(call(a, node.Acquire, "x", "a")) // may be sent over the dead connection
	a.next(t)
	redistest.Eventually(t, "the error says that nobody listens", func() bool {
		n.Put(call(a, node.Acquire, "x", "a"))
		v := a.next(t)
		if v.Delivery != node.Unsent {
			t.Fatalf("%+v", v)
		}
		return errors.Is(v.Err, syscall.ECONNREFUSED)
	})
	s.Restart()
	s.WaitUp()
	redistest.Eventually(t, "the node is used again", func() bool {
		n.Put(call(a, node.Acquire, "x", "a"))
		return a.next(t).Verdict == node.Granted
	})
}

func TestAFrozenNodeFailsAfterTheLimitAndComesBack(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	n := openLimited(t, s, short)
	a := newAnswers()
	n.Put(call(a, node.Verify, "x", "a"))
	a.next(t)
	s.Freeze()
	defer s.Thaw()
	n.Put(call(a, node.Acquire, "x", "a"))
	v := a.next(t)
	if v.Delivery != node.InDoubt {
		t.Fatalf("%+v", v)
	}
	if errors.Is(v.Err, context.DeadlineExceeded) {
		t.Errorf("the lane's own limit looks like the caller's: %v", v.Err)
	}
	// From now on, the lane asks whether the node is there before it sends anything.
	n.Put(call(a, node.Acquire, "x", "b"))
	if v := a.next(t); v.Delivery != node.Unsent {
		t.Errorf("while frozen: %+v", v)
	}
	s.Thaw()
	redistest.Eventually(t, "the node is used again", func() bool {
		n.Put(call(a, node.Verify, "x", "b"))
		return a.next(t).Err == nil
	})
}

func TestTheQueueOfAFrozenNodeIsBounded(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	n := openLane(t, s)
	a := newAnswers()
	n.Put(call(a, node.Verify, "x", "a"))
	a.next(t)
	s.Freeze()
	defer s.Thaw()
	full := 0
	const calls = maxQueue + maxFlight + 1000
	for range calls {
		n.Put(call(a, node.Verify, "x", "a"))
	}
	given := newAnswers()
	n.Put(call(given, node.Release, "x", "a"))
	_ = n.Close() // answers the other calls
	for range calls {
		if v := a.next(t); errors.Is(v.Err, node.ErrQueueFull) {
			full++
		}
	}
	if v := given.next(t); errors.Is(v.Err, node.ErrQueueFull) {
		t.Error("a release found no room")
	}
	if full < 1000 || full > 1000+maxFlight {
		t.Errorf("%d of %d calls were turned away", full, calls)
	}
}

func TestADroppedCallIsNeverSent(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	n := openLane(t, s)
	a := newAnswers()
	n.Put(call(a, node.Verify, "x", "a"))
	a.next(t)
	s.Freeze()
	for range maxFlight {
		n.Put(call(a, node.Verify, "x", "a"))
	}
	redistest.Eventually(t, "all are in flight", func() bool {
		n.lane.mu.Lock()
		defer n.lane.mu.Unlock()
		return len(n.lane.queue) == 0
	})
	late := call(a, node.Acquire, "x", "a")
	n.Put(late)
	if !late.Drop() {
		t.Fatal("it was sent already")
	}
	s.Thaw()
	for range maxFlight {
		a.next(t)
	}
	n.Put(call(a, node.Verify, "x", "a"))
	if v := a.next(t); v.Reason != node.Missing {
		t.Errorf("the dropped acquire was sent: %+v", v)
	}
}

func TestCloseAnswersWhatIsQueued(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	n := openLane(t, s)
	a := newAnswers()
	n.Put(call(a, node.Verify, "x", "a"))
	a.next(t)
	s.Freeze()
	defer s.Thaw()
	for range 10 {
		n.Put(call(a, node.Acquire, "x", "a"))
	}
	if err := n.Close(); err != nil { // does not wait for the node, or the answers would name the limit
		t.Error(err)
	}
	for range 10 {
		if v := a.next(t); v.Verdict != node.Unknown || !errors.Is(v.Err, errClosed) {
			t.Errorf("%+v", v)
		}
	}
	n.Put(call(a, node.Acquire, "x", "a"))
	if v := a.next(t); v.Delivery != node.Unsent {
		t.Errorf("after Close: %+v", v)
	}
}

func TestAConnectionIsReplacedWhenTheUserWantsIt(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	for _, opt := range []*redis.Options{{ConnMaxLifetime: time.Millisecond}, {ConnMaxIdleTime: time.Nanosecond}} {
		opt.Addr = s.Addr
		n := serve(t, new(ServerRegistry).Open(s.Addr, opt, limit))
		a := newAnswers()
		logins := s.Calls("hello")
		redistest.Eventually(t, "there were three connections", func() bool {
			n.Put(call(a, node.Verify, "x", "a"))
			if v := a.next(t); v.Err != nil {
				t.Fatal(v.Err)
			}
			return s.Calls("hello") >= logins+3
		})
	}
}

// go-redis repeats a command whose answer was lost, unless it is told not to. A repeated script would draw two
// numbers, and count twice.
func TestALostAnswerIsNotRepeatedByTheClient(t *testing.T) {
	s := redistest.Start(t, 1)[0]
	user := redis.NewClient(&redis.Options{Addr: s.Addr, ReadTimeout: short}) // three retries by default
	t.Cleanup(func() { _ = user.Close() })
	n := serve(t, Wrap("user", user, limit))
	a := newAnswers()
	n.Put(call(a, node.Acquire, "x", "a"))
	a.next(t)
	before := s.Calls("evalsha")
	s.Freeze()
	n.Put(call(a, node.Acquire, "x", "a"))
	v := a.next(t)
	s.Thaw()
	if v.Delivery != node.InDoubt {
		t.Fatalf("%+v", v)
	}
	redistest.Eventually(t, "the late command ran", func() bool { return s.Calls("evalsha") > before })
	time.Sleep(short) // a repeated command would come now
	if ran := s.Calls("evalsha") - before; ran != 1 {
		t.Errorf("the command ran %d times", ran)
	}
}
