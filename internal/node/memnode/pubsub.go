package memnode

import (
	"sync"
	"time"
)

// subscription models a pub/sub connection that is subscribed to one channel.
type subscription struct {
	node      *Node
	channel   string
	onMessage func(message string)
	onState   func(err error)
	quit      func() // stops the delivery goroutine; idempotent
	done      chan struct{}
	wake      chan struct{}

	// Guarded by the master's mu:
	active bool       // the master publishes to it
	queue  []delivery // in transit, oldest first
}

// delivery is a message, or a change of state.
type delivery struct {
	at      time.Time
	message string
	isState bool
	err     error
}

// Listen subscribes to channel. One goroutine delivers messages and state changes, each after half a round trip.
func (n *Node) Listen(channel string, onMessage func(message string), onState func(err error)) (stop func()) {
	quit := make(chan struct{})
	s := &subscription{
		node: n, channel: channel, onMessage: onMessage, onState: onState, done: make(chan struct{}), wake: make(chan struct{}, 1),
		quit: sync.OnceFunc(func() { close(quit) }),
	}
	n.mu.Lock()
	err := n.unreachable()
	s.active = err == nil
	if !n.closed {
		n.subscriptions[s] = true
	}
	s.enqueue(delivery{isState: true, err: err})
	n.mu.Unlock()
	go func() {
		defer close(s.done)
		for n.deliverNext(s, quit) {
		}
	}()
	return func() {
		n.mu.Lock()
		delete(n.subscriptions, s)
		n.mu.Unlock()
		s.quit()
		<-s.done
	}
}

// enqueue schedules d for delivery. The caller holds mu.
func (s *subscription) enqueue(d delivery) {
	d.at = time.Now().Add(s.node.delay / 2)
	if last := len(s.queue) - 1; last >= 0 && d.at.Before(s.queue[last].at) {
		d.at = s.queue[last].at
	}
	s.queue = append(s.queue, d)
	select {
	case s.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// deliverNext runs the callback for the next delivery if it is due, and otherwise waits. It reports false once quit is
// closed.
func (n *Node) deliverNext(s *subscription, quit <-chan struct{}) bool {
	n.mu.Lock()
	var next delivery
	var due <-chan time.Time // nil blocks forever
	now := time.Now()
	if len(s.queue) > 0 {
		next = s.queue[0]
		if next.at.After(now) {
			due = time.After(next.at.Sub(now))
		} else {
			s.queue = s.queue[1:]
		}
	}
	n.mu.Unlock()
	switch {
	case next.at.IsZero(), due != nil:
		select {
		case <-s.wake:
		case <-due:
		case <-quit:
			return false
		}
	case next.isState:
		s.onState(next.err)
	default:
		s.onMessage(next.message)
	}
	select {
	case <-quit:
		return false
	default:
		return true
	}
}

// publish implements PUBLISH. The caller holds mu.
func (m *Master) publish(channel, message string) (receivers int) {
	for s := range m.subscriptions {
		if s.active && s.channel == channel {
			receivers++
			s.enqueue(delivery{message: message})
		}
	}
	return receivers
}

// setSubscriptionState marks all subscriptions as active if err is nil and as inactive otherwise, and notifies those
// that change. The caller holds mu.
func (m *Master) setSubscriptionState(err error) {
	for s := range m.subscriptions {
		if active := err == nil; active != s.active {
			s.active = active
			s.enqueue(delivery{isState: true, err: err})
		}
	}
}
