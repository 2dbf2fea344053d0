package memnode

import (
	"context"
	"time"
)

// subscription models a pub/sub connection that is subscribed to one channel.
type subscription struct {
	node      *Node
	channel   string
	onMessage func(message string)
	onState   func(err error)
	stop      func() // unsubscribes and waits for a running callback; idempotent
	wake      chan struct{}

	// Guarded by the master's mu:
	active bool       // the master publishes to it
	queue  []delivery // in transit, oldest first
}

// delivery is the callback for a message or a change of state, and when it is due.
type delivery struct {
	at       time.Time
	callback func()
}

// Listen subscribes to channel. One goroutine delivers messages and state changes, each after half a round trip.
func (n *Node) Listen(channel string, onMessage func(message string), onState func(err error)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	s := &subscription{node: n, channel: channel, onMessage: onMessage, onState: onState, wake: make(chan struct{}, 1)}
	s.stop = func() {
		n.mu.Lock()
		delete(n.subscriptions, s)
		n.mu.Unlock()
		cancel()
		<-done
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.closed {
		n.subscriptions[s] = true
	}
	s.setState(n.unreachable())
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			s.deliverNext(ctx)
		}
	}()
	return s.stop
}

// setState activates s if err is nil, deactivates it otherwise, and notifies it. The caller holds mu.
func (s *subscription) setState(err error) {
	s.active = err == nil
	s.enqueue(func() { s.onState(err) })
}

// enqueue schedules callback behind the earlier ones. The caller holds mu.
func (s *subscription) enqueue(callback func()) {
	s.queue = append(s.queue, delivery{time.Now().Add(s.node.delay / 2), callback})
	select {
	case s.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

// deliverNext runs the oldest callback if it is due, and otherwise waits for a reason to look again.
func (s *subscription) deliverNext(ctx context.Context) {
	var due <-chan time.Time // nil blocks forever
	s.node.mu.Lock()
	if len(s.queue) > 0 {
		next := s.queue[0]
		if !next.at.After(time.Now()) {
			s.queue = s.queue[1:]
			s.node.mu.Unlock()
			next.callback()
			return
		}
		due = time.After(time.Until(next.at))
	}
	s.node.mu.Unlock()
	select {
	case <-s.wake:
	case <-due:
	case <-ctx.Done():
	}
}

// publish implements PUBLISH. The caller holds mu.
func (m *Master) publish(channel, message string) (receivers int) {
	for s := range m.subscriptions {
		if s.active && s.channel == channel {
			receivers++
			s.enqueue(func() { s.onMessage(message) })
		}
	}
	return receivers
}

// setSubscriptionState marks all subscriptions as active if err is nil and as inactive otherwise, and notifies those
// that change. The caller holds mu.
func (m *Master) setSubscriptionState(err error) {
	for s := range m.subscriptions {
		if s.active != (err == nil) {
			s.setState(err)
		}
	}
}
