package redlock

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/redquorum/locks/internal/dispatch"
)

// Observer is called for everything that happens to a client's locks and masters. It gets one event at a time, in
// order, a few milliseconds later. It runs in its own goroutine, so only Shutdown waits for it. If it falls behind by
// more than 65,536 events, it misses some. If it panics, it still gets the next event. The log tells of both.
//
// ctx has the values of the context that the lock was acquired with, but does not end with it. For a NodeEvent or
// a QuorumEvent it has no values. Some web frameworks reuse their context for the next request: then use Client.ObserveWith.
type Observer func(ctx context.Context, e Event)

// WithObserver adds an observer that gets all events from the beginning. See Client.Observe.
func WithObserver(o Observer) ClientOption {
	return clientOption(func(c *clientConfig) {
		if o != nil {
			c.observers = append(c.observers, o)
		}
	})
}

// Observe calls o for every event from now on, until you call detach. You can add any number of observers.
//
// detach returns when o has got all earlier events. After that, o is not called again. If o hangs, or calls detach
// itself, detach returns after two seconds. Shutdown and Close also wait for o, for two seconds at most.
func (c *Client) Observe(o Observer) (detach func()) {
	return c.ObserveWith(nil, o)
}

// ObserveWith is Observe for an observer that needs values of the callers' contexts. Use it if a web framework reuses
// contexts for the next request, as gin does.
//
// keep is called with the context of every Acquire and TryAcquire, which wait for it. It returns the context with the
// values that o needs, added by context.WithValue. The events and the context of the lease then have them.
func (c *Client) ObserveWith(keep func(ctx context.Context) context.Context, o Observer) (detach func()) {
	if c.config == nil || o == nil {
		return func() {}
	}
	var detached atomic.Bool
	sub := &subscriber{keep: keep, Queue: dispatch.Queue[envelope]{
		Handle: func(item envelope) {
			if !detached.Load() {
				o(item.ctx, item.event)
			}
		},
		OnPanic: func(p any) {
			c.config.logs.Log(slog.LevelError, "redlock: an observer panicked", slog.String("panic", fmt.Sprint(p)))
		},
	}}
	c.observers.add(sub)
	return func() {
		c.observers.remove(sub)
		ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
		defer cancel()
		sub.Flush(ctx)
		detached.Store(true)
	}
}

// observerSet has the observers of a client.
type observerSet struct {
	mu          sync.RWMutex
	subscribers []*subscriber
}

// subscriber is an observer with the events that it has not got yet.
type subscriber struct {
	dispatch.Queue[envelope]
	keep       func(ctx context.Context) context.Context // nil: there is none
	warnedSlow sync.Once
}

type envelope struct {
	ctx   context.Context
	event Event
}

func (set *observerSet) add(sub *subscriber) {
	set.mu.Lock()
	defer set.mu.Unlock()
	set.subscribers = append(set.subscribers, sub)
}

func (set *observerSet) remove(sub *subscriber) {
	set.mu.Lock()
	defer set.mu.Unlock()
	set.subscribers = slices.DeleteFunc(set.subscribers, func(other *subscriber) bool { return other == sub })
}

// captureValues returns the caller's context with the values that observers need after the call has returned.
func (set *observerSet) captureValues(ctx context.Context) context.Context {
	set.mu.RLock()
	defer set.mu.RUnlock()
	for _, sub := range set.subscribers {
		if sub.keep != nil {
			ctx = sub.keep(ctx) //nolint:fatcontext // it grows once for each observer
		}
	}
	return ctx
}

// flush waits until the observers have got all events, or ctx ends.
func (set *observerSet) flush(ctx context.Context) {
	set.mu.RLock()
	subscribers := slices.Clone(set.subscribers)
	set.mu.RUnlock()
	for _, sub := range subscribers {
		sub.Flush(ctx)
	}
}

// emit passes an event to every observer. It does not wait for them, so the caller may hold locks. event is called only
// if there are observers.
func (c *Client) emit(ctx context.Context, event func() Event) {
	c.observers.mu.RLock()
	defer c.observers.mu.RUnlock()
	if len(c.observers.subscribers) == 0 {
		return
	}
	item := envelope{context.WithoutCancel(ctx), event()}
	for _, sub := range c.observers.subscribers {
		if !sub.Put(item) {
			sub.warnedSlow.Do(func() {
				c.config.logs.Log(slog.LevelError, "redlock: an observer is too slow and misses events; logged once", slog.Int("behind", dispatch.Capacity))
			})
		}
	}
}
