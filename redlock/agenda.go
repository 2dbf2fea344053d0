package redlock

import (
	"container/heap"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/drift"
)

// suspendCheck is how often a client with leases checks whether the machine was suspended. Timers stand still meanwhile.
const suspendCheck = 100 * time.Millisecond

// agenda has the leases of a client, in the order in which they need attention: for an extension or at the deadline.
// All of them share one timer. If each had its own, thousands could fire at the same time after a pause, and each would
// start a goroutine.
type agenda struct {
	clock drift.Clock

	mu        sync.Mutex
	leases    leaseHeap
	closed    bool
	timer     *time.Timer   // runs while there are leases; nil before the first
	firesAt   time.Time     // when the timer fires
	lastClock drift.Instant // when it last fired, or a little earlier, by the clock
	lastTimer time.Time     // the same by the time of timers
	gap       time.Duration // time between the last two times that it fired
}

// Add adds a lease that needs attention at the time due. It returns false if the agenda is closed.
func (a *agenda) Add(l *Lease, due time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.closed {
		return false
	}
	l.due = due
	heap.Push(&a.leases, l)
	if len(a.leases) == 1 {
		a.lastClock, a.lastTimer, a.gap = l.start, time.Now(), 0 // reading the clock again would cost a system call
		a.resetTimer()
	} else if due.Before(a.firesAt) {
		a.resetTimer()
	}
	return true
}

// Move changes the time at which a lease needs attention, if the lease is in the agenda.
func (a *agenda) Move(l *Lease, due time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if l.place == 0 {
		return
	}
	l.due = due
	heap.Fix(&a.leases, l.place-1)
	if due.Before(a.firesAt) {
		a.resetTimer()
	}
}

// Remove removes a lease.
func (a *agenda) Remove(l *Lease) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if l.place != 0 {
		heap.Remove(&a.leases, l.place-1)
	}
	if len(a.leases) == 0 && a.timer != nil {
		a.timer.Stop()
	}
}

// Close returns all leases, and accepts no more.
func (a *agenda) Close() []*Lease {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.closed = true
	return append([]*Lease(nil), a.leases...)
}

// resetTimer sets the timer for the first lease. The caller holds mu, and there is a lease.
func (a *agenda) resetTimer() {
	wait := max(0, min(suspendCheck, time.Until(a.leases[0].due)))
	a.firesAt = time.Now().Add(wait)
	if a.timer == nil {
		a.timer = time.AfterFunc(wait, a.fire)
		return
	}
	a.timer.Reset(wait)
}

// fire calls tick for the leases that need attention. If the clock has counted more time than the timers, these are
// late, and it calls tick for all leases (I4).
func (a *agenda) fire() {
	for _, l := range a.collectDue() {
		l.onDue()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.leases) > 0 {
		a.resetTimer()
	}
}

func (a *agenda) collectDue() []*Lease {
	a.mu.Lock()
	defer a.mu.Unlock()
	now, seen := time.Now(), a.clock.Now() // read both first: if the machine is suspended here, this is noticed now or the next time
	a.gap = a.clock.Since(a.lastClock)
	slept := a.gap-now.Sub(a.lastTimer) > suspendCheck/2
	a.lastClock, a.lastTimer = seen, now
	if slept {
		return append([]*Lease(nil), a.leases...)
	}
	var due []*Lease
	for len(a.leases) > 0 && !a.leases[0].due.After(now) {
		l := a.leases[0]
		due = append(due, l)
		l.due = now.Add(suspendCheck) // until tick sets the next time
		heap.Fix(&a.leases, 0)
	}
	return due
}

// LastStall is how long the process or the machine has just LastStall still. It is known because the timer fires often.
func (a *agenda) LastStall() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	return max(a.gap, a.clock.Since(a.lastClock))
}

// leaseHeap is a heap.Interface. The place of a lease is its index plus 1, or 0 if it is not in the heap.
type leaseHeap []*Lease

func (h leaseHeap) Len() int           { return len(h) }
func (h leaseHeap) Less(i, j int) bool { return h[i].due.Before(h[j].due) }

func (h leaseHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i+1, j+1
}

func (h *leaseHeap) Push(x any) {
	l, ok := x.(*Lease)
	if !ok {
		return // cannot happen, as only add calls Push
	}
	*h = append(*h, l)
	l.place = len(*h)
}

func (h *leaseHeap) Pop() any {
	last := len(*h) - 1
	l := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	l.place = 0
	return l
}
