package simtest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// handover is a detached lease.
type handover struct {
	handle   string
	from, to *stay         // to is nil until a Resume succeeds
	until    time.Duration // when the lease would have expired
	attempts int
}

// handovers makes some visits detach their lease, and adds callers that resume it: none, one, or several that race.
func (d *dice) handovers(p *Plan) {
	var detaching []*Visit
	for _, c := range p.Clients {
		for _, visits := range c.Callers {
			if v := &visits[0]; v.Lock.Kind == node.Mutex && !v.Do && !v.Force {
				v.Detach, v.Forget = true, false
				detaching = append(detaching, v)
			}
		}
	}
	for _, v := range detaching {
		spread := []time.Duration{ms, 100 * ms, 2 * v.TTL}[d.IntN(3)]
		for range d.IntN(4) {
			next := d.visit()
			next.After, next.Lock, next.Client = d.upTo(spread), v.Lock, d.IntN(len(p.Clients))
			next.TTL, next.Acts, next.Least, next.Forget = d.unique(v.TTL), []Act{{After: d.upTo(300 * ms)}}, 0, false
			v.Successors = append(v.Successors, next)
		}
	}
}

// detach detaches the lease of s, and starts the successors of v.
func (c *caller) detach(s *stay, v *Visit) {
	c.end(s)
	until := c.now() + s.lease.Validity()*99/100
	handle, err := s.lease.Detach(context.Background())
	c.say(s, "detached %v: %v", s.lock, err)
	if err != nil {
		return
	}
	c.mu.Lock()
	s.handover, s.free = &handover{handle: handle, from: s, until: until}, c.now()+s.longest+slack
	c.mu.Unlock()
	for i := range v.Successors {
		next := &v.Successors[i]
		id := next.Client % len(c.clients) // shrinking removes clients
		successor := &caller{world: c.world, client: c.clients[id], id: id, number: 100*(1+c.id) + 10*c.number + i}
		c.callers.Go(func() { successor.resume(s.handover, next) })
	}
}

func (c *caller) resume(h *handover, v *Visit) {
	if !c.pause(context.Background(), v.After) {
		return
	}
	s := c.call(v, c.id, c.number)
	c.say(s, "resumes %v of %v", v.Lock, h.from)
	c.mu.Lock()
	s.resumes = h
	h.attempts++
	c.mu.Unlock()
	lease, err := c.client.Group(v.Lock.Names, v.options()...).Resume(context.Background(), h.handle)
	if err != nil {
		c.refused(s, err)
	} else if c.hold(s, v, lease, nil) {
		c.end(s)
		c.released(s, lease.Release(context.Background()))
	}
}

// checkResumed checks that s is the only successor, and that the lock had no holder in between (I11). The caller holds
// mu.
func (h *History) checkResumed(s *stay) {
	from := s.resumes.from
	if s.resumes.to != nil {
		h.wrong("I11: both %v and %v have resumed %v", s.resumes.to, s, s.lock)
	}
	s.resumes.to, from.free = s, h.now()
	if h.now() < s.resumes.until && !from.unprotected && slices.ContainsFunc(h.stays, func(o *stay) bool {
		return o != s && o.granted > from.granted && o.lock.excludes(s.lock)
	}) {
		h.wrong("I11: %v had another holder between %v and %v", s.lock, from, s)
	}
}

// checkNotResumed checks that a Resume fails only for a documented reason. The caller holds mu.
func (h *History) checkNotResumed(s *stay, err error) {
	undisturbed := h.plan.Loss == 0 && len(h.plan.Faults) == 0 && !h.plan.changesMembership()
	switch {
	case errors.Is(err, redlock.ErrClosed):
	case errors.Is(err, redlock.ErrLeaseLost) == errors.Is(err, redlock.ErrNoQuorum):
		h.wrong("I7: %v is told neither of a lost lease nor of an outage, or of both: %v", s, err)
	case undisturbed && s.resumes.attempts == 1 && h.now() < s.resumes.until:
		h.wrong("I11: %v cannot resume %v: %v", s, s.lock, err)
	}
}

// releasesPredecessor reports whether there is a successor whose release of the detached lock must have reached every
// master: the assumption "Releases arrive".
func (h *History) releasesPredecessor(successor *stay) bool {
	if successor == nil {
		return false
	}
	c := h.plan.Clients[successor.client]
	return !c.Fewer && c.Closes == 0 && h.plan.ends(h.now(), successor.client, -1, Kill) == 0
}
