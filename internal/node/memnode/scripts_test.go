package memnode_test

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/nodetest"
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

// A counter's TTL never shrinks, and a persistent counter stays persistent.
func TestFenceCounter_KeepsLongestTTL(t *testing.T) {
	for _, tt := range []struct {
		name   string
		retain []time.Duration // of several acquires in a row
		lives  time.Duration   // 0: forever
	}{
		{"shorter after longer", []time.Duration{time.Hour, time.Minute}, time.Hour},
		{"longer after shorter", []time.Duration{time.Minute, time.Hour}, time.Hour},
		{"forever, then an hour", []time.Duration{0, time.Hour}, 0},
		{"an hour, then forever", []time.Duration{time.Hour, 0}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := memnode.New("m", timeout)
			for _, retain := range tt.retain {
				op := acquire(t, "a", time.Second)
				op.CounterTTL = retain
				nodetest.Ask(n, op)
			}
			fence := acquire(t, "a", time.Second).Keys[0].Fence
			time.Sleep(max(tt.lives, time.Minute) - time.Second)
			if !slices.Contains(n.Keys(), fence) {
				t.Errorf("%s: the counter is gone early", tt.name)
			}
			time.Sleep(2 * time.Hour)
			if has := slices.Contains(n.Keys(), fence); has != (tt.lives == 0) {
				t.Errorf("%s: three hours later the counter is there: %v", tt.name, has)
			}
		})
	}
}
