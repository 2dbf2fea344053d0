package memnode_test

import (
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/memnode"
	"github.com/redquorum/locks/internal/testsupport/randtest"
)

// A master that has refused a waiter must wake it as soon as it can acquire. Polling hides a lost wake-up from the
// other tests, but leaves the lock unused for up to a second.
func TestQueue_LosesNoWakeup(t *testing.T) {
	for _, tc := range []struct {
		name           string
		primitives     []node.Primitive
		permits        int
		callers, steps int
	}{
		{"fair mutex", []node.Primitive{node.Mutex}, 0, 4, 5000},
		{"read-write lock", []node.Primitive{node.Reader, node.Reader, node.Writer}, 0, 6, 1000},
		{"small semaphore", []node.Primitive{node.Semaphore}, 3, 8, 1000},
		{"large semaphore", []node.Primitive{node.Semaphore}, 12, 24, 500},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, rng := memnode.New("m", timeout), randtest.New(t)
				callers := make([]contender, tc.callers)
				for i := range callers {
					c, id := &callers[i], strconv.Itoa(i)
					c.master, c.base = n.Master, *acquire(t, id, time.Minute)
					c.base.Primitive, c.base.Permits = tc.primitives[i%len(tc.primitives)], tc.permits
					c.base.Keys[0] = c.base.Keys[0].For(c.base.Primitive)
					t.Cleanup(n.Listen(id, func(message string) {
						if message == id { // an offer wakes nobody
							c.asleep.Store(false)
						}
					}, func(error) {}))
				}
				synctest.Wait()

				var history []string
				for range scaled(tc.steps) {
					i := rng.IntN(len(callers))
					history = append(history, fmt.Sprint(i, " ", callers[i].step(rng)))
					synctest.Wait()
					for i := range callers {
						if c := &callers[i]; c.asleep.Load() && c.master.Run(c.op(node.Enqueue)).Free {
							recent := history[max(0, len(history)-30):]
							t.Fatalf("caller %d can acquire, but was not woken:\n%s", i, strings.Join(recent, "\n"))
						}
					}
				}
			})
		})
	}
}

// The sequence is too rare for the random test.
func TestQueue_WakesOvertakenWaiterAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := memnode.New("m", timeout)
		var wakeups atomic.Int32
		defer n.Listen("late", func(string) { wakeups.Add(1) }, func(error) {})()
		holder := &contender{base: *acquire(t, "holder", time.Minute)}
		waiter := func(id string, number int64) *contender {
			return &contender{base: holder.base, ticket: &node.Ticket{Waiter: id, Channel: id, Number: number, Fair: true, Settled: true}}
		}
		early, late := waiter("early", 1), waiter("late", 2)

		n.Run(holder.op(node.Acquire))
		n.Run(late.op(node.Enqueue))
		n.Run(holder.op(node.Release)) // reserves the lock for late
		n.Run(early.op(node.Enqueue))
		n.Run(early.op(node.Dequeue))
		synctest.Wait()
		if got := wakeups.Load(); got != 2 {
			t.Errorf("got %d wake-ups, want one from the release and one from the dequeue", got)
		}
	})
}

func TestQueue_DequeueKeepsOtherReservation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, op := memnode.NewMaster("m"), acquire(t, "holder", time.Minute)
		run := func(kind node.Kind, ticket *node.Ticket) node.Vote {
			op.Kind, op.Ticket = kind, ticket
			return m.Run(op)
		}
		ticket := func(number int64) *node.Ticket {
			return &node.Ticket{Waiter: fmt.Sprint(number), Channel: "c", Number: number}
		}

		run(node.Acquire, nil)
		run(node.Enqueue, ticket(3))
		run(node.Release, nil) // reserves the lock for ticket 3
		run(node.Enqueue, ticket(1))
		run(node.Enqueue, ticket(2))
		run(node.Dequeue, ticket(1))
		if v := run(node.Acquire, ticket(3)); v.Verdict != node.Granted {
			t.Errorf("the waiter lost its reservation: %+v", v)
		}
	})
}

// A contender sends a master the operations of one caller. Random choices stand for the votes of the other masters.
type contender struct {
	master  *memnode.Master
	base    node.Op
	ticket  *node.Ticket // nil unless it is waiting
	granted bool
	asleep  atomic.Bool // refused, and not woken since
}

func (c *contender) op(kind node.Kind) *node.Op {
	op := c.base
	op.Kind, op.Ticket = kind, c.ticket
	return &op
}

// step takes a random step and describes it.
func (c *contender) step(rng *rand.Rand) string {
	c.asleep.Store(false)
	c.base.Slot = rng.IntN(max(c.base.Permits, 1))
	switch choice := rng.IntN(4); {
	case c.ticket == nil && !c.granted:
		c.ticket = &node.Ticket{Waiter: c.base.Holder, Channel: c.base.Holder, Fair: true}
		c.granted = c.master.Run(c.op(node.Acquire)).Verdict == node.Granted
		return fmt.Sprint("arrives: granted ", c.granted)
	case c.granted && (c.ticket == nil || choice == 0):
		op := c.op(node.Release)
		op.Slot, op.Rollback, c.granted = -1, c.ticket != nil, false
		c.master.Run(op)
		return fmt.Sprint("releases: rollback ", op.Rollback)
	case c.granted && c.base.Permits > 0 && choice > 1:
		op := c.op(node.Acquire)
		op.Exact = true
		return fmt.Sprint("requests another slot: ", c.master.Run(op).Verdict)
	case c.granted:
		c.ticket = nil
		return "wins"
	case !c.ticket.Settled:
		c.ticket.Number, c.ticket.Settled = c.master.Run(c.op(node.Enqueue)).Ticket+rng.Int64N(21)-10, true
		v := c.master.Run(c.op(node.Enqueue))
		c.asleep.Store(!v.Free)
		return fmt.Sprint("settles at position ", v.Position)
	case choice == 0:
		c.master.Run(c.op(node.Dequeue))
		c.ticket = nil
		return "leaves"
	default:
		c.granted = c.master.Run(c.op(node.Acquire)).Verdict == node.Granted
		c.asleep.Store(!c.granted)
		return fmt.Sprint("retries: granted ", c.granted)
	}
}
