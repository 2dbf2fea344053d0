package redisnode

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestSendQueue_IsFIFO(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	n := openNode(t, s)
	a := newVoteRecorder()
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

func TestSendQueue_DeadNodeLeavesNothingInDoubt(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	n := openNode(t, s)
	a := newVoteRecorder()
	n.Put(call(a, node.Verify, "x", "a"))
	a.next(t)
	s.Kill()
	n.Put(call(a, node.Acquire, "x", "a")) // may be sent over the dead connection
	a.next(t)
	redistest.Eventually(t, "the connection is refused", func() bool {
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

func TestSendQueue_TimesOutAndRecovers(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	n := openWithTimeout(t, s, shortTimeout)
	a := newVoteRecorder()
	replies := func() bool {
		n.Put(call(a, node.Verify, "x", "a"))
		return a.next(t).Err == nil
	}
	redistest.Eventually(t, "the node is connected", replies)
	s.Freeze()
	defer s.Thaw()
	n.Put(call(a, node.Acquire, "x", "a"))
	v := a.next(t)
	if v.Delivery != node.InDoubt {
		t.Fatalf("%+v", v)
	}
	if errors.Is(v.Err, context.DeadlineExceeded) {
		t.Errorf("the queue's own timeout looks like the caller's: %v", v.Err)
	}
	// From now on, nothing is sent until a login succeeds.
	n.Put(call(a, node.Acquire, "x", "b"))
	if v := a.next(t); v.Delivery != node.Unsent {
		t.Errorf("while frozen: %+v", v)
	}
	s.Thaw()
	redistest.Eventually(t, "the node is used again", replies)
}

func TestSendQueue_IsBounded(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	n := openNode(t, s)
	a := newVoteRecorder()
	n.Put(call(a, node.Verify, "x", "a"))
	a.next(t)
	s.Freeze()
	defer s.Thaw()
	full := 0
	const calls = maxQueued + maxInflight + 1000
	for range calls {
		n.Put(call(a, node.Verify, "x", "a"))
	}
	given := newVoteRecorder()
	n.Put(call(given, node.Release, "x", "a"))
	_ = n.Close() // answers the other calls
	for range calls {
		if v := a.next(t); errors.Is(v.Err, node.ErrQueueFull) {
			full++
		}
	}
	if v := given.next(t); errors.Is(v.Err, node.ErrQueueFull) {
		t.Error("a release was rejected")
	}
	if full < 1000 || full > 1000+maxInflight {
		t.Errorf("%d of %d calls were turned away", full, calls)
	}
}

func TestSendQueue_SkipsDroppedCall(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	n := openNode(t, s)
	a := newVoteRecorder()
	n.Put(call(a, node.Verify, "x", "a"))
	a.next(t)
	s.Freeze()
	for range maxInflight {
		n.Put(call(a, node.Verify, "x", "a"))
	}
	redistest.Eventually(t, "all are in flight", func() bool {
		n.queue.mu.Lock()
		defer n.queue.mu.Unlock()
		return len(n.queue.calls) == 0
	})
	late := call(a, node.Acquire, "x", "a")
	n.Put(late)
	if !late.Drop() {
		t.Fatal("it was sent already")
	}
	s.Thaw()
	for range maxInflight {
		a.next(t)
	}
	n.Put(call(a, node.Verify, "x", "a"))
	if v := a.next(t); v.Reason != node.Missing {
		t.Errorf("the dropped acquire was sent: %+v", v)
	}
}

func TestSendQueue_AllowsMoreTimeBehindFullPipeline(t *testing.T) {
	t.Parallel()
	for _, ahead := range []int{maxInflight - 1, maxInflight} {
		synctest.Test(t, func(t *testing.T) {
			c := &gatedConn{replies: make(chan struct{}, ahead)}
			q := newSendQueue(t.Context(), time.Minute, func(context.Context) (conn, error) { return c, nil })
			go q.run()
			defer q.cancel()
			defer close(c.replies)
			a := newVoteRecorder()
			for range ahead {
				q.put(call(a, node.Verify, "x", "a"))
			}
			synctest.Wait()
			last := call(a, node.Verify, "x", "a")
			q.put(last)
			synctest.Wait()
			for range ahead {
				c.replies <- struct{}{}
			}
			synctest.Wait()
			if got, want := last.Connecting(), ahead == maxInflight; got != want || c.sent.Load() != int32(ahead+1) {
				t.Errorf("behind %d calls: %d were sent, and the last is allowed more time: %v", ahead, c.sent.Load(), got)
			}
		})
	}
}

// gatedConn grants one command for each value in replies, and fails when that is closed.
type gatedConn struct {
	replies chan struct{}
	sent    atomic.Int32
}

func (c *gatedConn) Send(*script.Command)          { c.sent.Add(1) }
func (*gatedConn) Flush() error                    { return nil }
func (*gatedConn) SetReadDeadline(time.Time) error { return nil }
func (*gatedConn) Close() error                    { return nil }

func (c *gatedConn) Receive() (any, error) {
	if _, open := <-c.replies; !open {
		return nil, errConnLost
	}
	return int64(1), nil
}

func TestSendQueue_CloseFailsQueuedCalls(t *testing.T) {
	t.Parallel()
	s := redistest.Start(t, 1)[0]
	n := openNode(t, s)
	a := newVoteRecorder()
	n.Put(call(a, node.Verify, "x", "a"))
	a.next(t)
	s.Freeze()
	defer s.Thaw()
	for range 10 {
		n.Put(call(a, node.Acquire, "x", "a"))
	}
	if err := n.Close(); err != nil { // waiting for the node would turn the votes into timeouts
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
