package memnode_test

import (
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
)

type recorder struct {
	delivery atomic.Uint32
	at       atomic.Int64
}

func (r *recorder) Reply(c *node.Call) {
	r.delivery.Store(uint32(c.Delivery()) + 1)
	r.at.Store(time.Now().UnixNano())
}

type receiver func(c *node.Call)

func (r receiver) Reply(c *node.Call) { r(c) }

func TestMaster_RunsCallsAfterThaw(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnode.New("m", timeout)
		n.Freeze()
		var r recorder
		start := time.Now()
		n.Put(&node.Call{Op: acquire(t, "a", time.Minute), To: &r})
		time.Sleep(2 * timeout)
		if r.delivery.Load() != uint32(node.InDoubt)+1 || time.Unix(0, r.at.Load()).Sub(start) != timeout {
			t.Errorf("delivery %d after %v, want in doubt after %v", r.delivery.Load(), time.Unix(0, r.at.Load()).Sub(start), timeout)
		}
		if keys := n.Keys(); len(keys) != 0 {
			t.Errorf("a frozen master has %q", keys)
		}
		n.Thaw()
		time.Sleep(time.Millisecond)
		if keys := n.Keys(); !slices.Contains(keys, "lock:x") {
			t.Errorf("a thawed master has %q, the acquire was delivered late", keys)
		}
	})
}

func TestMaster_DelayPreservesOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnode.New("m", timeout)
		n.Delay(100 * time.Millisecond)
		start := time.Now()
		var order []string
		done := make(chan string, 2)
		for _, holder := range []string{"a", "b"} {
			n.Put(&node.Call{Op: acquire(t, holder, time.Minute), To: receiver(func(c *node.Call) { done <- c.Op.Holder })})
		}
		order = append(order, <-done, <-done)
		if d := time.Since(start); d != 100*time.Millisecond || !slices.Equal(order, []string{"a", "b"}) {
			t.Errorf("answers of %q after %v", order, d)
		}
	})
}

func TestMaster_StopKeepsKeys(t *testing.T) {
	n := memnode.New("m", timeout)
	nodetest.Ask(n, acquire(t, "a", time.Minute))
	n.Stop()
	if v := nodetest.Ask(n, acquire(t, "b", time.Minute)); v.Delivery != node.Unsent || v.Err == nil {
		t.Errorf("a stopped master answered %+v", v)
	}
	n.Start()
	if v := nodetest.Ask(n, acquire(t, "b", time.Minute)); v.Reason != node.Held {
		t.Errorf("after the start: %+v", v)
	}
	n.Wipe()
	if v := nodetest.Ask(n, acquire(t, "b", time.Minute)); v.Verdict != node.Granted {
		t.Errorf("after the wipe: %+v", v)
	}
}

func TestMaster_StopLeavesCallsInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnode.New("m", timeout)
		end := nodetest.Serve(t, n)
		n.Delay(100 * time.Millisecond)
		var r recorder
		n.Put(&node.Call{Op: acquire(t, "a", time.Minute), To: &r})
		n.Stop()
		if r.delivery.Load() != uint32(node.InDoubt)+1 {
			t.Errorf("delivery %d, want in doubt", r.delivery.Load())
		}
		time.Sleep(2 * timeout)
		_ = end()
		synctest.Wait()
		n.Start()
		if v := nodetest.Ask(n, acquire(t, "b", time.Minute)); v.Delivery != node.Unsent {
			t.Errorf("a closed master answered %+v", v)
		}
	})
}

// Calls on the new connection do not wait for those lost with the old one.
func TestMaster_DisconnectDropsInflight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnode.New("m", 2*time.Hour)
		var states []error
		stop := n.Listen("calls", func(string) {}, func(err error) { states = append(states, err) })
		synctest.Wait()
		n.Delay(time.Hour)
		var r recorder
		n.Put(&node.Call{Op: acquire(t, "a", time.Minute), To: &r})
		n.Disconnect()
		if r.delivery.Load() != uint32(node.InDoubt)+1 {
			t.Errorf("delivery %d, want in doubt", r.delivery.Load())
		}
		n.Delay(0)
		start := time.Now()
		if v := nodetest.Ask(n, acquire(t, "b", time.Minute)); v.Verdict != node.Granted || time.Since(start) != 0 {
			t.Errorf("%+v after %v", v, time.Since(start))
		}
		time.Sleep(time.Hour)
		stop()
		if len(states) != 3 || states[0] != nil || states[1] == nil || states[2] != nil {
			t.Errorf("the subscription reported %v, want that messages come, do not, and come again", states)
		}
	})
}

func TestMaster_RunIgnoresFaults(t *testing.T) {
	n := memnode.New("m", timeout)
	n.Delay(time.Hour)
	n.Freeze()
	n.Stop()
	if v := n.Run(acquire(t, "a", time.Minute)); v.Verdict != node.Granted {
		t.Errorf("%+v", v)
	}
	if v := n.Run(acquire(t, "b", time.Minute)); v.Reason != node.Held || v.Holder != "a" {
		t.Errorf("while it is held: %+v", v)
	}
}
