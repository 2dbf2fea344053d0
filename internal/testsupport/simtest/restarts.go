package simtest

import "time"

// environment draws the options, clocks and data loss of a plan, independently of each other. It leaves out only what
// breaks an assumption of docs/guarantees.md.
func (d *dice) environment(p *Plan) {
	p.Guard = p.Nodes > 1 && d.odds(2)
	if d.odds(8) {
		p.Idle = 300 * ms
	}
	if d.odds(6) {
		for range p.Nodes {
			p.Ahead = append(p.Ahead, d.skew())
		}
	}
	// Assumption "Membership": sets differ by one master, and with fewer than three there is no guard.
	skewed, changing := d.odds(3), d.odds(3) && (p.Nodes > 3 || p.Nodes > 1 && !p.Guard)
	short := p.Guard && !d.odds(3)
	for i := range p.Clients {
		c := &p.Clients[i]
		c.Fewer = changing && (i == 0) != d.odds(4)
		if skewed {
			c.Ahead = d.skew()
		}
		if short {
			c.MaxTTL = time.Second + d.upTo(time.Second<<d.IntN(4)).Truncate(ms)
		}
	}
	switch {
	case p.Guard && d.odds(2):
		d.bareMajority(p)
	case p.Guard:
		d.restarts(p, d.upTo(3*time.Second), d.IntN(p.Nodes), d.IntN(4))
	case d.odds(5): // assumption "Memory": without the guard, a master stays away until its locks have ended
		p.Faults = append(p.Faults, Fault{At: d.upTo(3 * time.Second), For: p.longest(-1) + 100*ms, Kind: Wipe, Node: d.IntN(p.Nodes)})
	}
}

// skew returns the offset of a clock: below a second, seconds, or hours.
func (d *dice) skew() time.Duration {
	limit := []time.Duration{time.Second, 5 * time.Second, 2 * time.Hour}[d.IntN(3)]
	return d.upTo(2*limit) - limit
}

// restarts lets n masters lose data, starting with this time and master. Their quarantines may overlap.
func (d *dice) restarts(p *Plan, at time.Duration, master, n int) {
	pause := d.upTo(3 * time.Second)
	if d.odds(3) {
		pause += p.largestMaxTTL() + 2*time.Second
	}
	for range n {
		f := Fault{At: at, For: d.upTo(500 * ms), Kind: Wipe, Node: master}
		switch d.IntN(6) {
		case 0:
			f.Behind = time.Hour
		case 1:
			f.Flush, f.For = true, 1
		case 2:
			f.Partial = true
		case 3: // a power cut, which the others survive with their data
			f.Partial = true
			for i := range p.Nodes {
				p.Faults = append(p.Faults, Fault{At: at, For: f.For - 1, Kind: Stop, Node: i})
			}
		}
		p.Faults = append(p.Faults, f)
		at, master = at+f.For+pause, d.IntN(p.Nodes)
	}
}

// bareMajority sets up what random callers rarely do: the first client keeps a lease that only a majority has granted,
// masters restart, and then the other clients want the lock, some of them without reaching every master.
func (d *dice) bareMajority(p *Plan) {
	const restart = time.Second
	lock, ttl := d.lock(), []time.Duration{0, 5 * time.Second, 20 * time.Second}[d.IntN(3)]
	for i := range p.Clients {
		c := &p.Clients[i]
		first := Visit{After: restart + d.upTo(3*time.Second), Lock: d.lock(), TTL: d.ttl(), Wait: 8 * time.Second}
		if i == 0 {
			first = Visit{After: d.upTo(restart), Lock: lock, TTL: d.unique(ttl + d.ttl()), Wait: time.Second, Forget: true}
		} else if d.odds(3) {
			p.Faults = append(p.Faults, Fault{At: restart, For: d.upTo(10 * time.Second), Kind: Cut, Client: i, Node: d.IntN(p.Nodes)})
		}
		c.Callers = []Caller{append(Caller{first}, c.Callers[0][:d.IntN(2)]...)}
	}
	masters := d.Perm(p.nodesOf(0))
	for _, i := range masters[p.quorumOf(0):] {
		p.Faults = append(p.Faults, Fault{For: 2 * restart, Kind: Cut, Node: i})
	}
	if d.odds(3) {
		p.Faults = append(p.Faults, Fault{At: restart, For: d.upTo(10 * time.Second), Kind: Cut, Client: -1, Node: masters[1]})
	}
	p.Deployed = true
	d.restarts(p, restart, masters[0], 1+d.IntN(3))
}

// distant makes a plan in which a round trip takes more than a second, within the node timeout. It has one caller, as
// waiting assumes shorter round trips ("Latency").
func (d *dice) distant(p *Plan) {
	p.Timeout, p.Guard, p.Deployed = 5*time.Second, p.Nodes > 1, true
	visit := Visit{Lock: d.lock(), TTL: time.Minute, Extend: true, Acts: []Act{{Verb: Extend, TTL: time.Minute}, {After: time.Minute}}}
	p.Clients = []Client{{Rate: d.rate(), Far: 500*ms + d.upTo(time.Second), Callers: []Caller{{visit}}}}
}
