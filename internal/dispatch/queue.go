// Package dispatch delivers events and log records asynchronously, so that slow user code cannot delay a lock.
package dispatch

import (
	"context"
	"sync"
	"time"
)

const (
	// Capacity is the maximum number of items that wait in a [Queue].
	Capacity = 1 << 16
	// batchDelay is how long the first item waits for others. A goroutine per item would dominate the cost of Put.
	batchDelay = 5 * time.Millisecond
)

// Queue passes items to Handle, one at a time and in order, on a goroutine that runs only while there are items. It is
// safe for concurrent use. Both functions must be set before the first Put.
type Queue[T any] struct {
	Handle  func(T)
	OnPanic func(panicked any) // called if Handle panics

	mu      sync.Mutex // last in the lock order; not held while Handle runs
	items   []T
	running bool          // run is running, or will start soon
	start   *time.Timer   // starts run
	empty   chan struct{} // closed when the queue drains; nil unless Flush has waited
}

// Put adds v without blocking, so the caller may hold locks. If the queue is full, it drops v and returns false.
func (q *Queue[T]) Put(v T) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.items) == Capacity {
		return false
	}
	q.items = append(q.items, v)
	if !q.running {
		q.running = true
		q.start = time.AfterFunc(batchDelay, q.run)
	}
	return true
}

func (q *Queue[T]) run() {
	var batch []T
	ended := false
	defer func() {
		if !ended { // Handle called runtime.Goexit, as t.FailNow does: continue on a new goroutine
			q.mu.Lock()
			defer q.mu.Unlock()
			q.items = append(batch, q.items...)
			go q.run()
		}
	}()
	for batch = q.takeBatch(); len(batch) > 0; batch = q.takeBatch() {
		for len(batch) > 0 {
			v := batch[0]
			batch = batch[1:]
			q.deliver(v)
		}
	}
	ended = true
}

// takeBatch removes and returns all items. If there are none, the calling goroutine must exit.
func (q *Queue[T]) takeBatch() []T {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch := q.items
	q.items = nil
	if q.running = len(batch) > 0; !q.running && q.empty != nil {
		close(q.empty)
		q.empty = nil
	}
	return batch
}

func (q *Queue[T]) deliver(v T) {
	defer func() {
		if p := recover(); p != nil {
			q.OnPanic(p)
		}
	}()
	q.Handle(v)
}

// Flush starts delivery immediately, and waits until all items are handled or ctx is done.
func (q *Queue[T]) Flush(ctx context.Context) {
	q.mu.Lock()
	if !q.running {
		q.mu.Unlock()
		return
	}
	if q.empty == nil {
		q.empty = make(chan struct{})
	}
	empty := q.empty
	if q.start.Stop() {
		go q.run()
	}
	q.mu.Unlock()
	select {
	case <-empty:
	case <-ctx.Done():
	}
}
