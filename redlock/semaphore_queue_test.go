package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// releaseToWaiters fills a semaphore, queues one waiter of c for each permit, and releases all permits before the first
// waiter hears of it. It returns the slots in the order of the releases, and in that of the waiters.
func releaseToWaiters(t *testing.T, cl *locktest.Cluster, c *locktest.Client) (freed, taken []int) {
	t.Helper()
	const permits = 12
	leases, holder := make([]*redlock.Lease, permits), cl.Client(locktest.Seeded(1))
	for i := range leases {
		leases[i] = locktest.Acquire(t, holder.Semaphore("a", permits))
		freed = append(freed, leases[i].Permit())
	}
	c.Inject(locktest.Latency(ms))
	taken = make([]int, permits)
	rarely := redlock.WithRetry(redlock.RetryPolicy{Delay: time.Second})
	var waiters sync.WaitGroup
	for i := range taken {
		waiters.Go(func() { taken[i] = locktest.Acquire(t, c.Semaphore("a", permits, rarely)).Permit() })
		time.Sleep(10 * ms)
	}
	for _, l := range leases {
		locktest.Release(t, l)
		synctest.Wait()
	}
	if took := locktest.Elapsed(waiters.Wait); took > 500*ms {
		t.Errorf("the waiters have taken %v", took)
	}
	return freed, taken
}

// An offerFault calls send with what arrives instead of an offered slot.
type offerFault func(slot string, send func(slot string))

func (f offerFault) inject(l *locktest.Link) {
	l.Intercept = func(message string, deliver func(string)) {
		slot, waiter, _ := strings.Cut(message, " ")
		if slot, isOffer := strings.CutPrefix(slot, "#"); isOffer {
			f(slot, func(slot string) { deliver("#" + slot + " " + waiter) })
		} else {
			deliver(message)
		}
	}
}

func offering(text string) offerFault { return func(_ string, send func(string)) { send(text) } }

func TestOffer_WaitersTakeFreedSlots(t *testing.T) {
	for _, masters := range []int{1, 2, 3, 5} {
		locktest.Run(t, masters, func(t *testing.T, cl *locktest.Cluster) {
			c := cl.Client()
			if masters == 2 { // a waiter hears from both, and must follow the first
				offering("0").inject(c.Links[1])
			}
			if freed, taken := releaseToWaiters(t, cl, c); !slices.Equal(taken, freed) {
				t.Errorf("%d masters: the waiters have the slots %v, want %v", masters, taken, freed)
			}
		})
	}
}

func TestOffer_IsOnlyAHint(t *testing.T) {
	faults := map[string]offerFault{
		"lost":     func(string, func(string)) {},
		"late":     func(slot string, send func(string)) { time.AfterFunc(ms/2, func() { send(slot) }) },
		"too late": func(slot string, send func(string)) { time.AfterFunc(time.Second, func() { send(slot) }) },
		"repeated": func(slot string, send func(string)) { send(slot); send(slot) },
	}
	for _, text := range []string{"3", "12", "2147483647", "99999999999999999999", "-1", "-5", "", "x", "1.5", "1 2"} {
		faults["always "+text] = offering(text)
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			locktest.Run(t, 3, func(t *testing.T, cl *locktest.Cluster) {
				c := cl.Client()
				for _, l := range c.Links {
					fault.inject(l)
				}
				freed, taken := releaseToWaiters(t, cl, c)
				time.Sleep(2 * time.Second)
				if !slices.Equal(slices.Sorted(slices.Values(taken)), slices.Sorted(slices.Values(freed))) {
					t.Errorf("the waiters have the slots %v", taken)
				}
				for _, sent := range c.Sent(node.Acquire) {
					if !slices.Contains(freed, sent.Op.Slot) {
						t.Fatalf("a waiter has proposed slot %d", sent.Op.Slot)
					}
				}
			})
		})
	}
}

// runAsWaiter runs an operation of the semaphore "a" on the first master. Ticket 0 stands for a try.
func runAsWaiter(cl *locktest.Cluster, kind node.Kind, ticket int64, permits int) node.Vote {
	op := &node.Op{
		Kind: kind, Primitive: node.Semaphore, Keys: []node.Keys{locktest.Keys(cl.T, "a").For(node.Semaphore)},
		Permits: permits, Holder: fmt.Sprint(ticket), TTL: time.Minute,
	}
	if ticket > 0 {
		op.Ticket = &node.Ticket{Waiter: op.Holder, Number: ticket, Settled: true}
	}
	return cl.Nodes[0].Run(op)
}

// The first waiter has yet to take its permit.
func TestSemaphore_SecondWaiterWithSmallerLimitHoldsUpCallers(t *testing.T) {
	for _, caller := range []int64{0, 3} {
		locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
			runAsWaiter(cl, node.Enqueue, 1, 9)
			runAsWaiter(cl, node.Enqueue, 2, 2)
			if v := runAsWaiter(cl, node.Acquire, caller, 9); v.Reason != node.Ahead {
				t.Errorf("ticket %d: %+v", caller, v)
			}
		})
	}
}

// The first waiter has yet to take its permit, and the second has crashed.
func TestSemaphore_ExpiredTicketReservesNoPermit(t *testing.T) {
	for _, caller := range []int64{0, 3} {
		locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
			for _, ticket := range []int64{2, 1} {
				runAsWaiter(cl, node.Enqueue, ticket, 2)
				time.Sleep(node.TicketTTL * 2 / 3)
			}
			if v := runAsWaiter(cl, node.Acquire, caller, 2); v.Verdict != node.Granted {
				t.Errorf("ticket %d: %+v", caller, v)
			}
		})
	}
}

// The same, with ticket numbers from a master whose clock is as far ahead as it may be.
func TestSemaphore_ExpiredTicketDelaysNoNewWaiter(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		first := time.Now().Add(time.Second).UnixMicro()
		runAsWaiter(cl, node.Enqueue, first+1, 2)
		time.Sleep(node.TicketTTL - 10*ms)
		runAsWaiter(cl, node.Enqueue, first, 2)
		time.Sleep(20 * ms)
		locktest.WantElapsed(t, 0, func() { locktest.Acquire(t, cl.Client().Semaphore("a", 2)) })
	})
}

// The ticket expires while the waiter sleeps, so only its next heartbeat can notice.
func TestSemaphore_HeartbeatIgnoresExpiredTicket(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		first := time.Now().UnixMicro()
		runAsWaiter(cl, node.Enqueue, first+1, 2)
		time.Sleep(node.TicketTTL - 500*ms)
		runAsWaiter(cl, node.Enqueue, first, 2)
		s := cl.Client().Semaphore("a", 2, redlock.WithRetry(redlock.RetryPolicy{Delay: time.Minute}))
		ctx, cancel := context.WithTimeout(t.Context(), node.TicketTTL/2) // between the first two heartbeats
		defer cancel()
		if _, err := s.Acquire(ctx); err != nil {
			t.Error(err)
		}
	})
}

func TestSemaphore_AcquireRestoresExpiredTicket(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		for _, ticket := range []int64{1, 2} {
			runAsWaiter(cl, node.Enqueue, ticket, 1)
			time.Sleep(node.TicketTTL * 2 / 3)
		}
		if v := runAsWaiter(cl, node.Acquire, 1, 1); v.Verdict != node.Granted {
			t.Errorf("the first waiter has lost its position: %+v", v)
		}
	})
}

// The master has missed the round that settled the waiter's number, and has it too far ahead.
func TestSemaphore_AcquireCorrectsTicketNumber(t *testing.T) {
	locktest.Run(t, 1, func(t *testing.T, cl *locktest.Cluster) {
		cl.Nodes[0].Run(&node.Op{
			Kind: node.Enqueue, Primitive: node.Semaphore, Keys: []node.Keys{locktest.Keys(t, "a").For(node.Semaphore)},
			Permits: 1, Ticket: &node.Ticket{Waiter: "3", Number: 1},
		})
		runAsWaiter(cl, node.Enqueue, 2, 1)
		if v := runAsWaiter(cl, node.Acquire, 3, 1); v.Reason != node.Ahead {
			t.Errorf("the waiter has overtaken another: %+v", v)
		}
	})
}
