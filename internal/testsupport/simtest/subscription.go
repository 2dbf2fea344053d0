package simtest

import (
	"errors"
	"sync"
	"time"
)

var errSubscribeDenied = errors.New("no permission")

// A subscription is a pub/sub subscription over a link. Messages are delayed or lost, but never reordered.
type subscription struct {
	*link
	mu      sync.Mutex // held during delivery
	stopped bool
	count   uint64
	last    time.Duration // when the last message arrives
}

// Listen subscribes to a channel.
func (l *link) Listen(channel string, onMessage func(message string), state func(err error)) (stop func()) {
	s := &subscription{link: l}
	if l.net.plan.Clients[l.client].NoPubSub {
		s.after(0, func() { state(errSubscribeDenied) })
		return s.stop
	}
	unsubscribe := l.conn.Listen(channel,
		func(m string) { s.deliver(false, func() { onMessage(m) }) },
		func(err error) { s.deliver(true, func() { state(err) }) })
	return func() {
		s.stop()
		unsubscribe()
	}
}

// deliver calls f after a network delay. Unless reliable is set, the message may be lost.
func (s *subscription) deliver(reliable bool, f func()) {
	p, now := s.net.plan, s.net.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.count++
	b := batch{link: s.link, seed: mix(p.Seed, uint64(s.client), uint64(s.node), s.count, 77)}
	b.drawDelivery()
	if !reliable && (b.fault != noFault && b.fault != slowDelivery || p.faultEnd(now, s.client, s.node, Cut, Kill) > 0) {
		return
	}
	at := max(s.last+1, now+b.outbound+b.queued)
	if end := p.faultEnd(at, s.client, s.node, Pause); end > 0 {
		at = end + b.stagger()
	}
	s.last = at
	s.after(at-now, f)
}

// after calls f after d, unless the subscription has ended.
func (s *subscription) after(d time.Duration, f func()) {
	time.AfterFunc(max(1, d), func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if !s.stopped {
			f()
		}
	})
}

// stop ends the subscription. No callback runs after it returns.
func (s *subscription) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
}
