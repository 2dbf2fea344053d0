package simtest

import (
	"slices"
	"time"
)

// A Fault is a failure of a master, link or client during the interval [At, At+For).
type Fault struct {
	At, For time.Duration
	Kind    FaultKind
	Node    int  // for Stop to Slow
	Client  int  // for Cut to Kill; -1: all clients
	Flush   bool // for Wipe: the master loses its data but keeps running
	Partial bool // for Wipe: the restart record survives, as with a stale snapshot
	OneWay  bool // for Cut: requests still arrive, and only replies are lost
	// Behind is how far the clock of a wiped host lags until it is synchronized, shortly after the restart.
	Behind time.Duration
}

// A FaultKind says what fails and how.
type FaultKind uint8

// The order matters: master faults come first, then link faults, then client faults.
const (
	Stop   FaultKind = iota // the master is killed but keeps its data
	Wipe                    // the master is killed and loses its data; see [Plan.Guard]
	Freeze                  // the master is suspended and runs its backlog afterward
	Cut                     // messages between client and master are lost
	Slow                    // messages are delayed
	Pause                   // the client is suspended
	Kill                    // the client never runs again
)

// forever is the length of a Kill.
const forever = time.Hour

// affects reports whether the fault applies to the client and node at the given time. An index of -1 matches any.
func (f *Fault) affects(at time.Duration, client, node int) bool {
	return f.At <= at && at < f.At+f.For &&
		(f.Kind >= Pause || node < 0 || f.Node == node) &&
		(f.Kind < Cut || client < 0 || f.Client < 0 || f.Client == client)
}

// faultEnd returns the latest end of the faults of the given kinds that apply at the given time, or 0 if none does.
func (p *Plan) faultEnd(at time.Duration, client, node int, kinds ...FaultKind) (end time.Duration) {
	for i := range p.Faults {
		if f := &p.Faults[i]; slices.Contains(kinds, f.Kind) && f.affects(at, client, node) {
			end = max(end, f.At+f.For)
		}
	}
	return end
}

// losesRequests reports whether a cut keeps the client's requests from reaching the master.
func (p *Plan) losesRequests(at time.Duration, client, node int) bool {
	return slices.ContainsFunc(p.Faults, func(f Fault) bool { return f.Kind == Cut && !f.OneWay && f.affects(at, client, node) })
}

func (p *Plan) quorum() int { return p.Nodes/2 + 1 }

// reachesQuorum reports whether the client is running and can reach a majority of the masters.
func (p *Plan) reachesQuorum(client int, at time.Duration) bool {
	if p.faultEnd(at, client, -1, Pause, Kill) > 0 {
		return false
	}
	good := 0
	for i := range p.nodesOf(client) {
		if p.isAvailable(client, i, at) {
			good++
		}
	}
	return good >= p.quorumOf(client)
}

// isAvailable reports whether the master can vote for the client.
func (p *Plan) isAvailable(client, master int, at time.Duration) bool {
	return p.faultEnd(at, client, master, Stop, Wipe, Freeze, Cut, Slow) == 0 &&
		!slices.ContainsFunc(p.excused, func(f Fault) bool { return f.affects(at, client, master) })
}

// quorumSince returns the result of reachesQuorum and the time at which it last changed.
func (p *Plan) quorumSince(client int, at time.Duration) (since time.Duration, reaches bool) {
	reaches = p.reachesQuorum(client, at)
	for _, f := range slices.Concat(p.Faults, p.excused) {
		for _, change := range []time.Duration{f.At, f.At + f.For} {
			if change <= at && change > since && p.reachesQuorum(client, change-1) != reaches {
				since = change
			}
		}
	}
	return since, reaches
}

// keptQuorum reports whether the client could reach a majority throughout the interval.
func (p *Plan) keptQuorum(client int, from, to time.Duration) bool {
	since, reaches := p.quorumSince(client, to)
	return reaches && since <= from
}

// isolated reports whether enough masters were unreachable throughout the interval to deny the client a quorum.
func (p *Plan) isolated(client int, from, to time.Duration) bool {
	unreachable := 0
	for i := range p.nodesOf(client) {
		for _, f := range p.Faults {
			if f.Kind <= Cut && f.affects(from, client, i) && f.affects(to, client, i) {
				unreachable++
				break
			}
		}
	}
	return unreachable > p.nodesOf(client)-p.quorumOf(client)
}

// longestTTL returns the longest TTL that the client requests, or that any client does if client is -1.
func (p *Plan) longestTTL(client int) (ttl time.Duration) {
	for i, c := range p.Clients {
		for _, task := range slices.Concat(c.Callers...) {
			if client < 0 || client == i {
				ttl = max(ttl, task.longestTTL())
			}
			for _, next := range task.Successors {
				if client < 0 || client == next.Client%len(p.Clients) {
					ttl = max(ttl, next.longestTTL())
				}
			}
		}
	}
	return ttl
}

// longestTTL returns the longest TTL or minimum hold that the task requests.
func (task *Task) longestTTL() time.Duration {
	ttl := max(task.TTL, task.MinHold)
	for _, action := range task.Actions {
		ttl = max(ttl, action.TTL)
	}
	return ttl
}
