package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// Each client is nearest to another master, so all masters see the callers in a different order.
func TestSharedLocks_NoRefusalWhileThereIsRoom(t *testing.T) {
	for name, lock := range map[string]func(c *peer) redlock.Locker{
		"reader":    func(c *peer) redlock.Locker { return c.RWMutex("a").Reader() },
		"semaphore": func(c *peer) redlock.Locker { return c.Semaphore("a", 1000) },
	} {
		for _, masters := range []int{3, 5} {
			t.Run(fmt.Sprint(name, masters), func(t *testing.T) {
				bubble(t, masters, func(t *testing.T, w *world) {
					const callers = 100
					clients := make([]*peer, masters)
					for i := range clients {
						clients[i] = w.client()
						clients[i].meddle(latency(20 * ms))
						clients[i].lines[i].meddle(nil)
					}
					var tokens sync.Map
					var tries sync.WaitGroup
					for i := range callers {
						time.Sleep(ms)
						tries.Go(func() {
							lease, err := lock(clients[i%masters]).TryAcquire(t.Context())
							if _, duplicate := tokens.Swap(lease.Token(), nil); err != nil || duplicate {
								t.Errorf("token %d, duplicate: %v, error: %v", lease.Token(), duplicate, err)
							}
						})
					}
					tries.Wait()
					raises := 0
					for _, c := range clients {
						raises += len(c.sent(node.Raise))
					}
					if raises > callers*5/4 {
						t.Errorf("%d raises for %d leases", raises, callers)
					}
				})
			})
		}
	}
}

func TestWaiters_ShareHeartbeatsAndKeepOrder(t *testing.T) {
	for name, lock := range map[string]func(c *peer) redlock.Locker{
		"fair group": func(c *peer) redlock.Locker { return c.Group([]string{"a", "b"}, redlock.WithFair(true)) },
		"semaphore":  func(c *peer) redlock.Locker { return c.Semaphore("a", 1) },
		"writer":     func(c *peer) redlock.Locker { return c.RWMutex("a").Writer() },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, w *world) {
				const waiters = 100
				crowded, late := w.client(), w.client()
				held := acquire(t, lock(late))
				served := make(chan int, waiters+1)
				for i, c := range append(slices.Repeat([]*peer{crowded}, waiters), late) {
					go func() {
						_ = redlock.Do(t.Context(), lock(c), func(context.Context) error { served <- i; return nil })
					}()
					time.Sleep(ms)
				}
				before := crowded.lines[0].calls()
				time.Sleep(2 * node.TicketTTL)
				if sent := crowded.lines[0].calls() - before; sent > 2*waiters {
					t.Errorf("%d scripts for %d waiters in %v", sent, waiters, 2*node.TicketTTL)
				}
				release(t, held)
				for want := range waiters + 1 {
					if got := <-served; got != want {
						t.Fatalf("waiter %d was served before waiter %d", got, want)
					}
				}
			})
		})
	}
}

// An expiry sends no wake-ups, so each waiter must pass the news on.
func TestWaiters_ParkedOnesNoticeExpiry(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		rw := w.client().RWMutex("a", redlock.WithTTL(time.Second), redlock.WithWait(1300*ms))
		crashed := w.client()
		acquire(t, crashed.RWMutex("a", redlock.WithTTL(time.Second)).Writer())
		crashed.meddle(cut)
		var readers sync.WaitGroup
		for range 100 {
			readers.Go(func() {
				if _, err := rw.Reader().Acquire(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		readers.Wait()
	})
}

func TestWaiters_ParkedOnesDequeueWithoutQuorum(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c, observer := w.client(), w.client().Semaphore("a", 1)
		acquire(t, observer)
		for range 400 {
			go func() { _, _ = c.Semaphore("a", 1).Acquire(t.Context()) }()
		}
		time.Sleep(limit)
		w.nodes[1].Freeze()
		w.nodes[2].Freeze()
		time.Sleep(node.TicketTTL)
		left := map[string]bool{}
		for _, s := range c.sent(node.Dequeue) {
			left[s.op.Ticket.Waiter] = true
		}
		if len(left) < 400 {
			t.Errorf("%d of 400 waiters have left the master that they still reach", len(left))
		}
	})
}

func TestAcquire_CrowdedNameDelaysNoOther(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		c.meddle(latency(10 * ms))
		for range 2000 {
			go func() { _, _ = c.Semaphore("crowded", 1).Acquire(t.Context()) }()
		}
		synctest.Wait()
		wantTook(t, 10*ms, func() { acquire(t, c.Mutex("other")) })
	})
}

// 32 acquires per round trip admit the last of the woken readers only after its ticket would have expired.
func TestWaiters_KeepTicketAtInFlightLimit(t *testing.T) {
	bubble(t, 1, func(t *testing.T, w *world) {
		const readers = 400
		c, writer := w.client(redlock.WithNodeTimeout(time.Second)), w.client().RWMutex("a").Writer()
		held := acquire(t, writer)
		for range readers {
			go func() { _ = redlock.Do(t.Context(), c.RWMutex("a").Reader(), nothing) }()
		}
		time.Sleep(limit)
		c.meddle(latency(450 * ms))
		release(t, held)
		time.Sleep(node.TicketTTL + time.Second)
		status, err := w.client().RWMutex("a").Inspect(t.Context())
		if served := 9 * 32; err != nil || status.Waiting < readers-served {
			t.Errorf("%d tickets after at most %d of %d readers were served: %v", status.Waiting, served, readers, err)
		}
		c.meddle(nil)
	})
}
