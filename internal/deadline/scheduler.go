// Package deadline schedules the expiry and renewal of leases on one timer, and detects system suspend.
package deadline

import (
	"container/heap"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/drift"
)

// suspendCheck is how often a client with entries checks whether the machine was suspended. Timers stand still meanwhile.
const suspendCheck = 100 * time.Millisecond

// Entry is the position of a value in a [Scheduler]. It can be a field of the value, which saves an allocation.
type Entry[T any] struct {
	Value T

	// Guarded by Scheduler.mu.
	due      time.Time
	position int // heap index plus 1; 0 if not scheduled
}

// Scheduler calls a function for each entry that is due. It is safe for concurrent use.
//
// All entries share one timer. With a timer each, thousands could fire together after a pause, and each would start a
// goroutine.
type Scheduler[T any] struct {
	clock drift.Clock
	onDue func(T)

	mu        sync.Mutex // not held while onDue runs
	entries   entryHeap[T]
	closed    bool
	timer     *time.Timer // runs while there are entries; nil before the first
	firesAt   time.Time
	lastClock drift.Instant // the last firing, or slightly earlier, by clock
	lastTimer time.Time     // the same by the runtime's timers
	gap       time.Duration // between the last two firings
}

// New returns a scheduler that calls onDue, which must not block and should move or remove the entry. After a suspend
// onDue is called for every entry, so it must check the time itself.
func New[T any](clock drift.Clock, onDue func(T)) *Scheduler[T] {
	return &Scheduler[T]{clock: clock, onDue: onDue}
}

// Add adds a lease that needs attention at the time due. It returns false if the agenda is closed.
func (s *Scheduler[T]) Add(e *Entry[T], now drift.Instant, due time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed {
		return false
	}
	e.due = due
	heap.Push(&s.entries, e)
	if len(s.entries) == 1 {
		s.lastClock, s.lastTimer, s.gap = now, time.Now(), 0 // reading the clock again would cost a system call
		s.resetTimer()
	} else if due.Before(s.firesAt) {
		s.resetTimer()
	}
	return true
}

// Move changes the time at which a lease needs attention, if the lease is in the agenda.
func (s *Scheduler[T]) Move(e *Entry[T], due time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.position == 0 {
		return
	}
	e.due = due
	heap.Fix(&s.entries, e.position-1)
	if due.Before(s.firesAt) {
		s.resetTimer()
	}
}

// Remove removes a lease.
func (s *Scheduler[T]) Remove(e *Entry[T]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if e.position != 0 {
		heap.Remove(&s.entries, e.position-1)
	}
	if len(s.entries) == 0 && s.timer != nil {
		s.timer.Stop()
	}
}

// Close returns all entries, and accepts no more.
func (s *Scheduler[T]) Close() []T {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	return s.entries.values()
}

// resetTimer sets the timer for the first lease. The caller holds mu, and there is a lease.
func (s *Scheduler[T]) resetTimer() {
	wait := max(0, min(suspendCheck, time.Until(s.entries[0].due)))
	s.firesAt = time.Now().Add(wait)
	if s.timer == nil {
		s.timer = time.AfterFunc(wait, s.fire)
		return
	}
	s.timer.Reset(wait)
}

// fire calls onDue for the entries that need attention. If the clock has counted more time than the timers, these are
// late, and it calls onDue for all entries (I4).
func (s *Scheduler[T]) fire() {
	for _, v := range s.collectDue() {
		s.onDue(v)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.entries) > 0 {
		s.resetTimer()
	}
}

func (s *Scheduler[T]) collectDue() []T {
	s.mu.Lock()
	defer s.mu.Unlock()
	now, seen := time.Now(), s.clock.Now() // read both first: if the machine is suspended here, this is noticed now or the next time
	s.gap = s.clock.Since(s.lastClock)
	suspended := s.gap-now.Sub(s.lastTimer) > suspendCheck/2
	s.lastClock, s.lastTimer = seen, now
	if suspended {
		return s.entries.values()
	}
	var due []T
	for len(s.entries) > 0 && !s.entries[0].due.After(now) {
		e := s.entries[0]
		due = append(due, e.Value)
		e.due = now.Add(suspendCheck) // until onDue sets the next time
		heap.Fix(&s.entries, 0)
	}
	return due
}

// LastStall is how long the process or the machine has just LastStall still. It is known because the timer fires often.
func (s *Scheduler[T]) LastStall() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	return max(s.gap, s.clock.Since(s.lastClock))
}

// leaseHeap is a heap.Interface. The position of a lease is its index plus 1, or 0 if it is not in the heap.
type entryHeap[T any] []*Entry[T]

func (h entryHeap[T]) Len() int           { return len(h) }
func (h entryHeap[T]) Less(i, j int) bool { return h[i].due.Before(h[j].due) }

func (h entryHeap[T]) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].position, h[j].position = i+1, j+1
}

func (h *entryHeap[T]) Push(x any) {
	e, ok := x.(*Entry[T])
	if !ok {
		return // cannot happen, as only Add calls Push
	}
	*h = append(*h, e)
	e.position = len(*h)
}

func (h *entryHeap[T]) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	e.position = 0
	return e
}

func (h entryHeap[T]) values() []T {
	values := make([]T, len(h))
	for i, e := range h {
		values[i] = e.Value
	}
	return values
}
