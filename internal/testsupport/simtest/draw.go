package simtest

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
)

const ms = time.Millisecond

// Kinds are the kinds of plans, by the locks in them.
var Kinds = []string{"mutex", "group", "semaphore", "rw", "mixed"}

// dice draws a plan at random.
type dice struct {
	*rand.Rand
	kind    string
	timeout time.Duration // of nodes
	ttls    []time.Duration
	visits  int
	long    bool // some TTLs are long
	order   bool // mutexes are fair
	k       int  // permits
}

// Draw makes a plan from a seed. kind is one of Kinds.
func Draw(kind string, seed uint64) *Plan {
	d := &dice{Rand: rand.New(rand.NewPCG(seed, 1)), kind: kind, timeout: patience}
	d.long, d.order, d.k = d.odds(4), d.odds(2), 1+d.IntN(4)
	p := &Plan{Kind: kind, Seed: seed, Nodes: []int{1, 2, 3, 3, 3, 4, 4, 5, 5, 6}[d.IntN(10)], Reach: d.upTo(10 * ms)}
	for range p.Nodes {
		p.Rates = append(p.Rates, d.rate())
	}
	if d.odds(40) {
		d.crowd(p)
		return p
	}
	if d.odds(10) {
		d.simultaneousTries(p)
		return p
	}
	if d.odds(50) {
		d.distant(p)
		return p
	}
	if d.odds(3) {
		p.Timeout = 45*ms + d.upTo(75*ms).Truncate(ms)
	}
	d.timeout = p.timeout()
	for range 2 + d.IntN(4) {
		p.Clients = append(p.Clients, d.client())
	}
	if d.odds(2) {
		p.Loss = []float64{0.05, 0.05, 0.4}[d.IntN(3)] * d.Float64()
	}
	if d.odds(2) {
		p.Faults = d.faults(p)
	}
	d.environment(p)
	if d.odds(4) {
		d.handovers(p)
	}
	return p
}

// crowd makes a plan in which many callers want a lock at once, and all can have it: there are enough permits, or all
// are readers. They draw their tokens at the same moment, and most nodes grant them in a different order.
func (d *dice) crowd(p *Plan) {
	n := 8 << d.IntN(4)
	lock := d.lock()
	lock.Names = []string{"a"}
	lock.Permits = n
	for range 4 {
		c := Client{Rate: d.rate(), Far: d.upTo(ms)}
		for range n / 4 {
			c.Callers = append(c.Callers, Caller{{After: d.upTo(ms), Lock: lock, TTL: d.ttl(), Wait: 10 * time.Second}})
		}
		p.Clients = append(p.Clients, c)
	}
}

func (d *dice) odds(n int) bool { return d.IntN(n) == 0 }

func (d *dice) upTo(limit time.Duration) time.Duration {
	return 1 + time.Duration(d.Int64N(int64(limit)))
}

// rate returns the rate of a clock. Any two differ by less than the drift factor.
func (d *dice) rate() float64 { return 1 + 0.0045*(2*d.Float64()-1) }

func (d *dice) client() Client {
	c := Client{Rate: d.rate(), Far: d.upTo(ms), Deaf: d.odds(20), Callers: make([]Caller, 1+d.IntN(2))}
	for i := range c.Callers {
		for range 2 + d.IntN(5) {
			c.Callers[i] = append(c.Callers[i], d.visit())
		}
	}
	if d.odds(20) {
		c.Closes = d.upTo(4 * time.Second)
		if d.odds(2) {
			c.Hurry = d.upTo(2 * d.timeout)
		}
	}
	return c
}

func (d *dice) visit() Visit {
	v := Visit{After: d.upTo(300 * ms), Lock: d.lock(), TTL: d.ttl(), Extend: d.odds(2)}
	if !d.odds(5) {
		longest := 3 * time.Second
		switch d.IntN(10) {
		case 0: // a master may take longer than that
			longest = d.timeout
		case 1:
			longest = 15 * time.Second
		}
		v.Wait = 10*ms + d.upTo(longest)
	}
	if v.Wait > 0 && d.odds(15) {
		v.Tries = 1 + d.IntN(5)
	}
	v.Do, v.Force = d.odds(4), d.odds(25)
	if d.odds(10) {
		v.Forget = true
	}
	if v.Lock.Kind == node.Mutex && d.odds(10) {
		v.Least = 10*ms + d.upTo(v.TTL<<d.IntN(3)/2)
	}
	if d.odds(15) {
		v.Most = v.Least + 10*ms + d.upTo(v.TTL)
	}
	for range d.IntN(5) {
		v.Acts = append(v.Acts, Act{After: d.upTo(300 * ms), Verb: []Verb{Use, Extend, Extend, Verify, Downgrade}[d.IntN(5)], TTL: 10*ms + d.upTo(2*time.Second)})
	}
	return v
}

// ttl returns a TTL that no other visit has. Some are so short that a slow master uses them up.
func (d *dice) ttl() time.Duration {
	d.visits++
	if d.visits < 150 && d.odds(25) {
		return d.unique(2*d.timeout + time.Duration(d.visits)*ms)
	}
	ttl := time.Duration(1+d.IntN(8)) * 250 * ms
	if d.long && d.odds(3) {
		ttl *= 10
	}
	return d.unique(ttl + time.Duration(d.visits)*ms)
}

// unique returns the first TTL from ttl on that it has not returned before.
func (d *dice) unique(ttl time.Duration) time.Duration {
	for slices.Contains(d.ttls, ttl) {
		ttl += ms
	}
	d.ttls = append(d.ttls, ttl)
	return ttl
}

func (d *dice) lock() Lock {
	l := Lock{Names: []string{"a"}}
	kind := d.kind
	if kind == "mixed" {
		kind = Kinds[d.IntN(4)]
	}
	switch kind {
	case "mutex":
		l.Fair = d.order && !d.odds(5)
	case "group":
		l.Fair = d.order
		l.Names = [][]string{{"a"}, {"a", "b"}, {"b", "c"}, {"a", "b", "c"}, {"c"}}[d.IntN(5)]
	case "semaphore":
		l.Kind, l.Permits = node.Semaphore, d.k+d.IntN(5)/4
	case "rw":
		l.Kind = node.Reader
		if d.odds(3) {
			l.Kind = node.Writer
		}
	}
	return l
}

func (d *dice) faults(p *Plan) (faults []Fault) {
	for range 1 + d.IntN(4) {
		f := Fault{
			At: d.upTo(4 * time.Second), For: d.upTo(2 * time.Second), Kind: []FaultKind{Stop, Freeze, Cut, Slow, Pause, Kill}[d.IntN(6)],
			Node: d.IntN(p.Nodes), Client: d.IntN(len(p.Clients)+1) - 1,
		}
		if d.odds(8) {
			f.For *= 4
		}
		if f.Kind >= Pause {
			f.Client = max(f.Client, 0)
		}
		if f.Kind == Kill {
			f.For = forever
		}
		faults = append(faults, f)
	}
	return faults
}
