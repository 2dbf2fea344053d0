package simtest

import (
	"slices"
	"time"
)

// Fault is something that goes wrong for a while.
type Fault struct {
	At, For time.Duration
	Kind    FaultKind
	Node    int  // for Stop to Slow
	Client  int  // for Cut to Kill; -1: all clients
	Flush   bool // Wipe: the master loses its data, but goes on
	Partial bool // Wipe: it loses its locks but keeps its record, as with an old snapshot
	// Behind is for a host that has lost all its data: how far its clock is behind, until it is set soon after.
	Behind time.Duration
}

// FaultKind is a kind of fault.
type FaultKind uint8

// What goes wrong.
const (
	Stop   FaultKind = iota // the master is killed, and keeps its keys
	Wipe                    // it is killed and forgets everything; without the guard, it stays away for longer than any lease lasts
	Freeze                  // it stands still; what was sent to it comes late
	Cut                     // messages between client and master are lost
	Slow                    // messages take longer
	Pause                   // the client stands still
	Kill                    // the client never runs again
)

// forever is the length of a Kill.
const forever = time.Hour

// affects reports whether the fault lasts at this time, between this client and this node. -1 stands for any.
func (f *Fault) affects(at time.Duration, client, node int) bool {
	return f.At <= at && at < f.At+f.For &&
		(f.Kind >= Pause || node < 0 || f.Node == node) &&
		(f.Kind < Cut || client < 0 || f.Client < 0 || f.Client == client)
}

// faultEnd returns when the last fault of these kinds faultEnd that lasts at this time. If there is none, it returns 0.
func (p *Plan) faultEnd(at time.Duration, client, node int, kinds ...FaultKind) (end time.Duration) {
	for i := range p.Faults {
		if f := &p.Faults[i]; slices.Contains(kinds, f.Kind) && f.affects(at, client, node) {
			end = max(end, f.At+f.For)
		}
	}
	return end
}

// quorum returns how many nodes are a majority.
func (p *Plan) quorum() int { return p.Nodes/2 + 1 }

// reachesQuorum reports whether the client runs and can reach a majority of the masters.
func (p *Plan) reachesQuorum(client int, at time.Duration) bool {
	if p.faultEnd(at, client, -1, Pause, Kill) > 0 {
		return false
	}
	good := 0
	for i := range p.nodesOf(client) {
		excused := slices.ContainsFunc(p.excused, func(f Fault) bool { return f.affects(at, client, i) })
		if p.faultEnd(at, client, i, Stop, Wipe, Freeze, Cut, Slow) == 0 && !excused {
			good++
		}
	}
	return good >= p.quorumOf(client)
}

// quorumSince reports whether the client reaches a majority at this time, and quorumSince when this has not changed.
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

// keptQuorum reports whether the client has always reached a majority between these times.
func (p *Plan) keptQuorum(client int, from, to time.Duration) bool {
	since, reaches := p.quorumSince(client, to)
	return reaches && since <= from
}

// isolated reports whether so many masters have not answered the client between these times that the others are no
// majority.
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

// longestTTL returns the longestTTL TTL that the client asks for. With -1, it is that of all clients.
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

// longestTTL returns the longestTTL TTL or minimum hold that the visit asks for.
func (task *Task) longestTTL() time.Duration {
	ttl := max(task.TTL, task.MinHold)
	for _, action := range task.Actions {
		ttl = max(ttl, action.TTL)
	}
	return ttl
}
