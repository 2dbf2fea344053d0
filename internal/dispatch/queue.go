// Package dispatch delivers events and log records asynchronously, so that slow user code cannot delay a lock.
package dispatch

import (
	"context"
	"sync"
	"time"
)

const (
	// Capacity is the maximum number of items in a Queue. Further ones are dropped.
	Capacity = 1 << 16
	// batchDelay is how long the first item waits, so that others can join it. To start a goroutine for each would cost busy
	// callers more than all the rest.
	batchDelay = 5 * time.Millisecond
)

// Queue passes items to one function, one by one and in order. put does not wait, so its caller may hold locks. There
// is a goroutine only while the Queue has items.
type Queue[T any] struct {
	Handle  func(T)
	OnPanic func(panicked any) // is called if handle panics

	mu      sync.Mutex
	items   []T
	running bool          // run is running, or will start soon
	start   *time.Timer   // starts run
	empty   chan struct{} // closed when the Queue is empty; nil if nobody waits for that
}

// Put adds an item. It returns false if the Queue is full.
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
		if !ended { // handle has ended the goroutine, as t.FailNow does, so another one goes on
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

// takeBatch returns all items. If there are none, the calling goroutine must end.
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

// Flush starts run at once, and waits until the Queue is empty or ctx ends.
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
