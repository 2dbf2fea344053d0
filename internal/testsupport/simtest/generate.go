package simtest

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
)

const ms = time.Millisecond

// Kinds lists the kinds of plans, named after the locks that they use.
var Kinds = []string{"mutex", "group", "semaphore", "rw", "mixed"}

// A generator builds a random plan. Reordering its draws changes the schedule of every seed.
type generator struct {
	*rand.Rand
	kind     string
	timeout  time.Duration // node timeout
	ttls     []time.Duration
	tasks    int
	longTTLs bool // some TTLs are long
	fair     bool // mutexes are fair
	permits  int
}

// Generate returns the plan for a seed. The kind must be one of [Kinds].
func Generate(kind string, seed uint64) *Plan {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 1)), kind: kind, timeout: defaultNodeTimeout}
	g.longTTLs, g.fair, g.permits = g.oneIn(4), g.oneIn(2), 1+g.IntN(4)
	p := &Plan{Kind: kind, Seed: seed, Nodes: []int{1, 2, 3, 3, 3, 4, 4, 5, 5, 6}[g.IntN(10)], Jitter: g.upTo(10 * ms)}
	p.Roster = mix(seed)%2 == 0 // a draw would change the schedule of every seed
	for range p.Nodes {
		p.Rates = append(p.Rates, g.rate())
	}
	if mix(seed, 1)%40 == 0 { // likewise
		g.planOverload(p)
		return p
	}
	if mix(seed, 2)%10 == 0 { // likewise
		g.planReclaims(p)
		return p
	}
	if mix(seed, 3)%10 == 0 { // likewise
		g.planLateHolders(p)
		return p
	}
	if g.oneIn(40) {
		g.planBurst(p)
		return p
	}
	if g.oneIn(10) {
		g.planSimultaneousTries(p)
		return p
	}
	if g.oneIn(50) {
		g.planHighLatency(p)
		return p
	}
	if g.oneIn(3) {
		p.Timeout = 45*ms + g.upTo(75*ms).Truncate(ms)
	}
	g.timeout = p.timeout()
	for range 2 + g.IntN(4) {
		p.Clients = append(p.Clients, g.client())
	}
	if g.oneIn(2) {
		p.Loss = []float64{0.05, 0.05, 0.4}[g.IntN(3)] * g.Float64()
	}
	if g.oneIn(2) {
		p.Faults = g.faults(p)
	}
	g.addEnvironment(p)
	if g.oneIn(4) {
		g.addHandovers(p)
	}
	return p
}

// planBurst makes many callers request a lock at once, with enough permits for all. Shared holders then draw their
// tokens simultaneously, and the masters see them in different orders.
func (g *generator) planBurst(p *Plan) {
	n := 8 << g.IntN(4)
	lock := g.lock()
	lock.Names = []string{"a"}
	lock.Permits = n
	for range 4 {
		c := Client{Rate: g.rate(), Latency: g.upTo(ms)}
		for range n / 4 {
			c.Callers = append(c.Callers, Caller{{After: g.upTo(ms), Lock: lock, TTL: g.ttl(), Wait: 10 * time.Second}})
		}
		p.Clients = append(p.Clients, c)
	}
}

func (g *generator) oneIn(n int) bool { return g.IntN(n) == 0 }

func (g *generator) upTo(limit time.Duration) time.Duration {
	return 1 + time.Duration(g.Int64N(int64(limit)))
}

// rate returns the rate of a clock. Any two differ by less than the drift factor.
func (g *generator) rate() float64 { return 1 + 0.0045*(2*g.Float64()-1) }

func (g *generator) client() Client {
	c := Client{Rate: g.rate(), Latency: g.upTo(ms), NoPubSub: g.oneIn(20), Callers: make([]Caller, 1+g.IntN(2))}
	for i := range c.Callers {
		for range 2 + g.IntN(5) {
			c.Callers[i] = append(c.Callers[i], g.task())
		}
	}
	if g.oneIn(20) {
		c.CloseAt = g.upTo(4 * time.Second)
		if g.oneIn(2) {
			c.CloseTimeout = g.upTo(2 * g.timeout)
		}
	}
	return c
}

func (g *generator) task() Task {
	task := Task{After: g.upTo(300 * ms), Lock: g.lock(), TTL: g.ttl(), Extend: g.oneIn(2)}
	if !g.oneIn(5) {
		longest := 3 * time.Second
		switch g.IntN(10) {
		case 0: // may expire before a master replies
			longest = g.timeout
		case 1:
			longest = 15 * time.Second
		}
		task.Wait = 10*ms + g.upTo(longest)
	}
	if task.Wait > 0 && g.oneIn(15) {
		task.Tries = 1 + g.IntN(5)
	}
	task.Do, task.Force = g.oneIn(4), g.oneIn(25)
	if g.oneIn(10) {
		task.Abandon = true
	}
	if task.Lock.Kind == node.Mutex && g.oneIn(10) {
		task.MinHold = 10*ms + g.upTo(task.TTL<<g.IntN(3)/2)
	}
	if g.oneIn(15) {
		task.MaxHold = task.MinHold + 10*ms + g.upTo(task.TTL)
	}
	for range g.IntN(5) {
		task.Actions = append(task.Actions, Action{
			After: g.upTo(300 * ms), Kind: []ActionKind{Use, Extend, Extend, Verify, Downgrade}[g.IntN(5)],
			TTL: 10*ms + g.upTo(2*time.Second),
		})
	}
	return task
}

// ttl returns a TTL that identifies its task. Some are short enough to expire while a slow master replies.
func (g *generator) ttl() time.Duration {
	g.tasks++
	if g.tasks < 150 && g.oneIn(25) {
		return g.uniqueTTL(2*g.timeout + time.Duration(g.tasks)*ms)
	}
	ttl := time.Duration(1+g.IntN(8)) * 250 * ms
	if g.longTTLs && g.oneIn(3) {
		ttl *= 10
	}
	return g.uniqueTTL(ttl + time.Duration(g.tasks)*ms)
}

// uniqueTTL reserves and returns the first unused TTL at or above ttl.
func (g *generator) uniqueTTL(ttl time.Duration) time.Duration {
	for slices.Contains(g.ttls, ttl) {
		ttl += ms
	}
	g.ttls = append(g.ttls, ttl)
	return ttl
}

func (g *generator) lock() Lock {
	l := Lock{Names: []string{"a"}}
	kind := g.kind
	if kind == "mixed" {
		kind = Kinds[g.IntN(4)]
	}
	switch kind {
	case "mutex":
		l.Fair = g.fair && !g.oneIn(5)
	case "group":
		l.Fair = g.fair
		l.Names = [][]string{{"a"}, {"a", "b"}, {"b", "c"}, {"a", "b", "c"}, {"c"}}[g.IntN(5)]
	case "semaphore":
		l.Kind, l.Permits = node.Semaphore, g.permits+g.IntN(5)/4
	case "rw":
		l.Kind = node.Reader
		if g.oneIn(3) {
			l.Kind = node.Writer
		}
	}
	return l
}

func (g *generator) faults(p *Plan) (faults []Fault) {
	for range 1 + g.IntN(4) {
		f := Fault{
			At: g.upTo(4 * time.Second), For: g.upTo(2 * time.Second), Kind: []FaultKind{Stop, Freeze, Cut, Slow, Pause, Kill}[g.IntN(6)],
			Node: g.IntN(p.Nodes), Client: g.IntN(len(p.Clients)+1) - 1,
		}
		if g.oneIn(8) {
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
