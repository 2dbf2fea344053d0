package waitq

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// maxPolling is how many waiters of one client poll for a FIFO lock. More than one, so that permits that have expired
// together, which wakes no waiter, are not taken one round trip at a time.
const maxPolling = 8

// backlogs keeps the waiters of one client for each FIFO lock in ticket order. Only the first few of them poll. The
// others are parked: they sleep until they are woken or move up, and their tickets are refreshed in batches.
type backlogs struct {
	engine *quorum.Engine

	mu    sync.Mutex
	locks map[lockID]*backlog
}

type backlog struct {
	req     quorum.Request
	entries []*backlogEntry // in ticket order
	timer   *time.Timer     // for the next heartbeat; nil if there is none
}

type backlogEntry struct {
	ticket   node.Ticket
	backlog  *backlog
	parked   bool               // guarded by backlogs.mu
	promoted chan time.Duration // tells a parked waiter to poll after this delay
}

func (b *backlog) indexOf(e *backlogEntry) int {
	i, _ := slices.BinarySearchFunc(b.entries, e, func(x, y *backlogEntry) int {
		return cmp.Or(cmp.Compare(x.ticket.Number, y.ticket.Number), cmp.Compare(x.ticket.Waiter, y.ticket.Waiter))
	})
	return i
}

// add adds a settled ticket.
func (s *backlogs) add(req quorum.Request, ticket node.Ticket) *backlogEntry {
	id := idOf(req)
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.locks[id]
	if b == nil {
		b = &backlog{req: req}
		s.locks[id] = b
	}
	e := &backlogEntry{ticket: ticket, backlog: b, promoted: make(chan time.Duration, 1)}
	b.entries = slices.Insert(b.entries, b.indexOf(e), e)
	return e
}

// remove removes an entry, and promotes the waiter that moves up in its place.
func (s *backlogs) remove(e *backlogEntry, pollDelay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := e.backlog
	copy(b.entries[1:], b.entries[:b.indexOf(e)]) // most leave near the front
	b.entries[0], b.entries = nil, b.entries[1:]
	switch {
	case len(b.entries) == 0:
		delete(s.locks, idOf(b.req))
	case len(b.entries) >= maxPolling:
		b.entries[maxPolling-1].promote(pollDelay)
	}
}

// promote ends the waiter's sleep if it is parked. The caller holds backlogs.mu.
func (e *backlogEntry) promote(delay time.Duration) {
	if e.parked && len(e.promoted) == 0 {
		e.promoted <- delay
	}
}

// park takes over the heartbeats of a waiter until unpark. It returns false if the waiter is one of those that poll.
func (s *backlogs) park(e *backlogEntry) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := e.backlog
	e.parked = b.indexOf(e) >= maxPolling
	if e.parked && b.timer == nil {
		b.timer = time.AfterFunc(heartbeatInterval, func() { s.refresh(b) })
	}
	return e.parked
}

func (s *backlogs) unpark(e *backlogEntry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	e.parked = false
}

// refresh refreshes the tickets of the parked waiters. Without a quorum it lets all of them poll, so that they dequeue.
func (s *backlogs) refresh(b *backlog) {
	if !s.engine.BeginOp() {
		return
	}
	defer s.engine.EndOp()
	if wait := s.sendHeartbeats(b); wait == nil || !wait().Outage() {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, e := range b.entries {
		e.promote(0)
	}
}

// sendHeartbeats sends under mu, so that a heartbeat cannot follow the removal of its ticket and restore it. It returns nil
// if no waiter is parked.
func (s *backlogs) sendHeartbeats(b *backlog) (wait func() quorum.Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var tickets []*node.Ticket
	for _, e := range b.entries {
		if e.parked {
			tickets = append(tickets, &e.ticket)
		}
	}
	if len(tickets) == 0 {
		b.timer = nil
		return nil
	}
	b.timer.Reset(heartbeatInterval)
	return s.engine.SendHeartbeats(b.req, tickets)
}
