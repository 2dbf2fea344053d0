package simtest

import (
	"errors"
	"sync"
	"time"
)

var errDeaf = errors.New("no permission")

// ear is a subscription over a link. Messages come later, in order, or not at all.
type ear struct {
	*link
	mu      sync.Mutex // held while a message is handed over
	stopped bool
	count   uint64
	last    time.Duration // when the last message arrives
}

// Listen subscribes to a channel.
func (l *link) Listen(channel string, heard func(message string), state func(err error)) (stop func()) {
	e := &ear{link: l}
	if l.net.plan.Clients[l.client].Deaf {
		e.after(0, func() { state(errDeaf) })
		return e.stop
	}
	inner := l.conn.Listen(channel, func(m string) { e.pass(false, func() { heard(m) }) }, func(err error) { e.pass(true, func() { state(err) }) })
	return func() {
		e.stop()
		inner()
	}
}

// pass hands a message over after a while, by calling f. The message may be lost, unless it is sure.
func (e *ear) pass(sure bool, f func()) {
	p, now := e.net.plan, e.net.now()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.count++
	b := batch{link: e.link, chance: mix(p.Seed, uint64(e.client), uint64(e.node), e.count, 77)}
	b.draw()
	if !sure && (b.fate != none && b.fate != slow || p.ends(now, e.client, e.node, Cut, Kill) > 0) {
		return
	}
	at := max(e.last+1, now+b.there+b.queued)
	if end := p.ends(at, e.client, e.node, Pause); end > 0 {
		at = end + b.soon()
	}
	e.last = at
	e.after(at-now, f)
}

// after calls f after d, unless the subscription has ended.
func (e *ear) after(d time.Duration, f func()) {
	time.AfterFunc(max(1, d), func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if !e.stopped {
			f()
		}
	})
}

// stop ends the subscription. After that, nothing is handed over.
func (e *ear) stop() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.stopped = true
}
