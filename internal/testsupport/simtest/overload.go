package simtest

import (
	"errors"
	"strconv"
	"time"

	"github.com/redquorum/locks/redlock"
)

// calm is the time before an overload, in which calls cost the masters nothing. Plan.Cost is hundreds of times that of a
// real call, so clients would otherwise mistake it for the distance of a master.
const calm = time.Second

// planOverload makes callers with names of their own arrive at several times the masters' capacity. Meanwhile others
// hold leases that extend themselves, and wait for a contended lock.
func (g *generator) planOverload(p *Plan) {
	const rush = 2 * time.Second
	p.Timeout, p.Cost, p.Guard, p.Deployed = 500*ms, 10*ms+g.upTo(10*ms), g.oneIn(2), true
	for i := range 1 + g.IntN(2) {
		c := Client{Rate: g.rate(), Latency: g.upTo(ms)}
		job := Task{Lock: g.ownLock("job", i), TTL: g.uniqueTTL(5 * time.Second), Wait: time.Second, Extend: true}
		job.Actions = []Action{{After: 6 * time.Second}}
		c.Callers = append(c.Callers, Caller{job})
		for range 4 {
			contender := Task{After: calm + g.upTo(rush), Lock: g.lock(), TTL: g.uniqueTTL(5 * time.Second), Wait: 15 * time.Second}
			c.Callers = append(c.Callers, Caller{contender})
		}
		p.Clients = append(p.Clients, c)
	}
	wait := 200*ms + g.upTo(time.Second)
	for i := range 150 {
		c := &p.Clients[i%len(p.Clients)]
		request := Task{After: calm + g.upTo(rush), Lock: g.ownLock("order", i), TTL: g.uniqueTTL(5 * time.Second), Wait: wait}
		c.Callers = append(c.Callers, Caller{request})
	}
}

// ownLock returns a lock that no other task uses.
func (g *generator) ownLock(name string, i int) Lock {
	l := g.lock()
	l.Names = []string{name + strconv.Itoa(i)}
	return l
}

// awaitTurn queues the batch on a master of limited capacity, and then lets it arrive. As on a real connection, the
// time that its own calls take does not count against the timeout.
func (b *batch) awaitTurn() {
	n, cost := b.net, b.net.plan.Cost*time.Duration(len(b.calls))
	if cost == 0 || n.now() < calm {
		b.arrive()
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.busyUntil[b.node] = max(n.busyUntil[b.node], n.now()) + cost
	b.deadline += cost
	time.AfterFunc(n.busyUntil[b.node]-n.now(), b.arrive)
}

// checkSurvival checks that acquires cost no lease that extends itself. The caller holds mu.
func (h *History) checkSurvival(a *acquisition, cause error) {
	if h.plan.Cost > 0 && a.autoExtends && errors.Is(cause, redlock.ErrLeaseLost) {
		h.violatef("overload: %v loses %v: %v", a, a.lock, cause)
	}
}
