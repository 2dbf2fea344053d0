package simtest

import (
	"cmp"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// Plan is one schedule: everything that clients, links and masters will do, as data. The rest depends only on its seed:
// how long a message takes, what goes wrong with it, and the random numbers of the clients. So a plan can be repeated,
// and parts of it can be left out to see whether they matter.
type Plan struct {
	Kind         string // one of Kinds; empty if the plan was not drawn
	Seed         uint64
	Nodes        int
	Rates        []float64       // of the masters' clocks
	Offsets      []time.Duration `json:"Ahead"` // how far they are ahead at the start; nil: they are right
	Clients      []Client
	Faults       []Fault
	Loss         float64       // the share of batches with a mishap
	FenceIdleTTL time.Duration `json:"Idle"`  // how long fencing counters stay after their last lease; 0: the default
	Jitter       time.Duration `json:"Reach"` // the longest time that a message takes without a mishap
	Guard        bool          // masters that may have forgotten locks do not vote; otherwise a Wipe must last longer than any lease

	Timeout  time.Duration // of nodes; 0: patience
	Deployed bool          // the masters have been in use, so they are not new

	excused []Fault // when masters were seen not to vote for a documented reason; guarded by History.mu
}

func (p *Plan) timeout() time.Duration { return cmp.Or(p.Timeout, defaultNodeTimeout) }

// nodesOf returns how many masters the client uses.
func (p *Plan) nodesOf(client int) int {
	if p.Clients[client].OmitsLastNode {
		return p.Nodes - 1
	}
	return p.Nodes
}

func (p *Plan) quorumOf(client int) int { return p.nodesOf(client)/2 + 1 }

// Client is one client, with its own clock.
type Client struct {
	Rate          float64       // of its clock: at 1.01, it is one per cent too fast
	Offset        time.Duration `json:"Ahead"`  // how far its clock is ahead at the start
	Latency       time.Duration `json:"Far"`    // the shortest time that a message takes
	NoPubSub      bool          `json:"Deaf"`   // it gets no messages from the masters
	CloseAt       time.Duration `json:"Closes"` // when it is closed, whatever its callers do; 0: at the end
	CloseTimeout  time.Duration `json:"Hurry"`  // how long closing may take; 0: the default
	MaxTTL        time.Duration // 0: the longest TTL of the plan
	OmitsLastNode bool          `json:"Fewer"` // it does not use the last master, which is being added or removed
	Callers       []Caller
}

// Caller is what one goroutine of a client does: several visits, one after the other.
type Caller []Task

// Task acquires a lock, holds it and releases it.
type Task struct {
	After   time.Duration // time since the last visit
	Lock    Lock
	TTL     time.Duration // each visit has a different one, so that we know whose operations masters get
	Wait    time.Duration // how long it waits at most; 0: it tries once
	Extend  bool          // automatically
	Actions []Action      `json:"Acts"`
	MinHold time.Duration `json:"Least"` // minimum hold
	MaxHold time.Duration `json:"Most"`  // maximum hold; 0: none
	Tries   int           // how many attempts it may make; 0: no limit
	Do      bool          // with Do, which also releases the lock
	Abandon bool          `json:"Forget"` // it is never released
	Force   bool          // it is released by force first

	Detach     bool   // it is detached instead of released
	Successors []Task // these try to resume it; their After counts from then
	Client     int    // of a successor
}

// Lock is what a visit acquires.
type Lock struct {
	Kind    node.Primitive
	Names   []string // more than one: a group
	Permits int
	Fair    bool // for a mutex; other locks always are
}

// Action is something that a holder does.
type Action struct {
	After time.Duration // time since the last act
	Kind  ActionKind    `json:"Verb"`
	TTL   time.Duration // for Extend
}

// ActionKind is a kind of act.
type ActionKind uint8

// What a holder does.
const (
	Use       ActionKind = iota // change what the lock protects
	Extend                      // by hand
	Verify                      // ask the masters
	Downgrade                   // from writer to reader
)

// isFIFO reports whether waiters get the lock in the order in which they came.
func (l Lock) isFIFO() bool { return l.Fair || l.Kind != node.Mutex }

// sharesKeys reports whether both locks use the same keys.
func (l Lock) sharesKeys(o Lock) bool {
	return keyFamily(l.Kind) == keyFamily(o.Kind) && l.sharesName(o)
}

func keyFamily(p node.Primitive) node.Primitive {
	if p == node.Writer {
		return node.Reader
	}
	return p
}

// sharesName reports whether both locks have a fencing counter in common.
func (l Lock) sharesName(o Lock) bool {
	return slices.ContainsFunc(l.Names, func(n string) bool { return slices.Contains(o.Names, n) })
}

// excludes reports whether these locks can never be held at the same time. For a semaphore, the holders are counted
// instead.
func (l Lock) excludes(o Lock) bool {
	switch {
	case !l.sharesKeys(o):
		return false
	case l.Kind == node.Semaphore:
		return l.Permits == 1 && o.Permits == 1
	default:
		return l.Kind != node.Reader || o.Kind != node.Reader
	}
}
