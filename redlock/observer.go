package redlock

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redquorum/locks/fencing"
)

// Observer is called for everything that happens to a client's locks and masters. It gets one event at a time, in
// order, a few milliseconds later. It runs in its own goroutine, so only Shutdown waits for it. If it falls behind by
// more than 65,536 events, it misses some. If it panics, it still gets the next event. The log tells of both.
//
// ctx has the values of the context that the lock was acquired with, but does not end with it. For a NodeEvent or
// a QuorumEvent it has no values. Some web frameworks reuse their context for the next request: then use Client.ObserveWith.
type Observer func(ctx context.Context, e Event)

// Event is a WaitEvent, AcquireEvent, ExtendEvent, RiskEvent, LossEvent, ReleaseEvent, NodeEvent or QuorumEvent.
// Later versions may add others.
type Event interface{ event() }

// Acquisition says which call of Acquire or TryAcquire an event belongs to. The events of its lease have the same one.
type Acquisition struct {
	ID        int64  // a random number, different for each call
	Primitive string // mutex, group, semaphore, reader or writer
	Name      string // as in Lease.Name
}

// WaitEvent says that a call of Acquire has to wait. It comes once for each call.
type WaitEvent struct {
	Acquisition
	Time     time.Time
	Position int // place in line, from 1; 0: not known. See Lease.Position
}

// AcquireEvent says that a call of Acquire, TryAcquire or Resume has returned.
type AcquireEvent struct {
	Acquisition
	Time     time.Time
	Took     time.Duration // including the wait
	Position int           // as in WaitEvent; 0 also if it did not wait
	Token    fencing.Token // 0 if it failed
	Votes    []NodeVote    // what the masters answered last; on success only those that were fast enough
	Err      error         // what the call returned; nil on success
	Resumed  bool          // the call was Resume
}

// ExtendEvent says that a lease was extended, or that this failed. It comes for automatic extension and for
// Lease.Extend.
type ExtendEvent struct {
	Acquisition
	Time  time.Time
	Took  time.Duration
	Left  time.Duration // as in Lease.Validity
	Votes []NodeVote    // as in AcquireEvent
	Err   error         // nil on success
}

// RiskEvent says that automatic extension fails, and that less than a third of the TTL is left. It comes once, and
// again only if an extension has succeeded in between.
type RiskEvent struct {
	Acquisition
	Time time.Time
	Left time.Duration // until the lease is lost
	Err  error         // why the last extension failed
}

// LossEvent says that a lease was lost. It is the last event of the lease.
type LossEvent struct {
	Acquisition
	Time time.Time
	Held time.Duration // since the lock was acquired
	Err  error         // why, and what the masters answered; it matches ErrLeaseLost
}

// ReleaseEvent says that a lock was released, by its holder or by Shutdown. It is the last event of the lease.
type ReleaseEvent struct {
	Acquisition
	Time     time.Time
	Held     time.Duration // from the moment it was acquired until the release began
	Took     time.Duration // how long the release took
	Votes    []NodeVote    // as in AcquireEvent
	Err      error         // nil if a majority of the masters has freed the lock
	Detached bool          // the lease ended with [Lease.Detach], so the lock is still in place
}

// NodeEvent says that a master gives no usable answers, or that it does again. There is no event if a master answers
// but does not vote for a while after a restart: see WithRestartGuard.
type NodeEvent struct {
	Node     string // as in NodeVote
	Time     time.Time
	Up       bool
	Err      error         // what is wrong; nil if Up
	Down     time.Duration // if Up: how long it was down
	Failures int           // if Up: how many answers were missing
}

// QuorumEvent says that too few masters vote, so that nobody can get a lock, or that enough vote again. The client
// notices both only when it calls the masters.
type QuorumEvent struct {
	Time time.Time
	Up   bool
}

func (WaitEvent) event()    {}
func (AcquireEvent) event() {}
func (ExtendEvent) event()  {}
func (RiskEvent) event()    {}
func (LossEvent) event()    {}
func (ReleaseEvent) event() {}
func (NodeEvent) event()    {}
func (QuorumEvent) event()  {}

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
	m := &subscriber{keep: keep, mailbox: mailbox[envelope]{
		Handle: func(t envelope) {
			if !detached.Load() {
				o(t.ctx, t.event)
			}
		},
		OnPanic: func(p any) {
			c.log.Log(slog.LevelError, "redlock: an observer panicked", slog.String("panic", fmt.Sprint(p)))
		},
	}}
	c.observers.add(m)
	return func() {
		c.observers.remove(m)
		ctx, cancel := context.WithTimeout(context.Background(), flushTimeout)
		defer cancel()
		m.Flush(ctx)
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
	mailbox[envelope]
	keep       func(ctx context.Context) context.Context // nil: there is none
	warnedSlow sync.Once
}

type envelope struct {
	ctx   context.Context
	event Event
}

func (a *observerSet) add(m *subscriber) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.subscribers = append(a.subscribers, m)
}

func (a *observerSet) remove(m *subscriber) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.subscribers = slices.DeleteFunc(a.subscribers, func(other *subscriber) bool { return other == m })
}

// captureValues returns the caller's context with the values that observers need after the call has returned.
func (a *observerSet) captureValues(ctx context.Context) context.Context {
	a.mu.RLock()
	defer a.mu.RUnlock()
	for _, m := range a.subscribers {
		if m.keep != nil {
			ctx = m.keep(ctx) //nolint:fatcontext // it grows once for each observer
		}
	}
	return ctx
}

// flush waits until the observers have got all events, or ctx ends.
func (a *observerSet) flush(ctx context.Context) {
	a.mu.RLock()
	members := slices.Clone(a.subscribers)
	a.mu.RUnlock()
	for _, m := range members {
		m.Flush(ctx)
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
	news := envelope{context.WithoutCancel(ctx), event()}
	for _, m := range c.observers.subscribers {
		if !m.Put(news) {
			m.warnedSlow.Do(func() {
				c.log.Log(slog.LevelError, "redlock: an observer is too slow and misses events; logged once", slog.Int("behind", mailboxSize))
			})
		}
	}
}
