package redlock

import (
	"context"
	"sync"
	"time"
)

const (
	// mailboxSize is the maximum number of items in a mailbox. Further ones are dropped.
	mailboxSize = 1 << 16
	// batchDelay is how long the first item waits, so that others can join it. To start a goroutine for each would cost busy
	// callers more than all the rest.
	batchDelay = 5 * time.Millisecond
)

// mailbox passes items to one function, one by one and in order. put does not wait, so its caller may hold locks. There
// is a goroutine only while the mailbox has items.
type mailbox[T any] struct {
	Handle  func(T)
	OnPanic func(panicked any) // is called if handle panics

	mu      sync.Mutex
	items   []T
	running bool          // run is running, or will start soon
	start   *time.Timer   // starts run
	empty   chan struct{} // closed when the mailbox is empty; nil if nobody waits for that
}

// Put adds an item. It returns false if the mailbox is full.
func (m *mailbox[T]) Put(v T) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(m.items) == mailboxSize {
		return false
	}
	m.items = append(m.items, v)
	if !m.running {
		m.running = true
		m.start = time.AfterFunc(batchDelay, m.run)
	}
	return true
}

func (m *mailbox[T]) run() {
	var batch []T
	ended := false
	defer func() {
		if !ended { // handle has ended the goroutine, as t.FailNow does, so another one goes on
			m.mu.Lock()
			defer m.mu.Unlock()
			m.items = append(batch, m.items...)
			go m.run()
		}
	}()
	for batch = m.takeBatch(); len(batch) > 0; batch = m.takeBatch() {
		for len(batch) > 0 {
			v := batch[0]
			batch = batch[1:]
			m.deliver(v)
		}
	}
	ended = true
}

// takeBatch returns all items. If there are none, the calling goroutine must end.
func (m *mailbox[T]) takeBatch() []T {
	m.mu.Lock()
	defer m.mu.Unlock()
	batch := m.items
	m.items = nil
	if m.running = len(batch) > 0; !m.running && m.empty != nil {
		close(m.empty)
		m.empty = nil
	}
	return batch
}

func (m *mailbox[T]) deliver(v T) {
	defer func() {
		if p := recover(); p != nil {
			m.OnPanic(p)
		}
	}()
	m.Handle(v)
}

// Flush starts run at once, and waits until the mailbox is empty or ctx ends.
func (m *mailbox[T]) Flush(ctx context.Context) {
	m.mu.Lock()
	if !m.running {
		m.mu.Unlock()
		return
	}
	if m.empty == nil {
		m.empty = make(chan struct{})
	}
	empty := m.empty
	if m.start.Stop() {
		go m.run()
	}
	m.mu.Unlock()
	select {
	case <-empty:
	case <-ctx.Done():
	}
}
