package simtest

import (
	"cmp"
	"slices"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// A Plan describes a schedule as data, so that it can be replayed and shrunk. Message delays, batch faults and the
// clients' random numbers derive from its seed. The JSON names are those of the plans in testdata.
type Plan struct {
	Kind         string // one of Kinds; empty if handwritten
	Seed         uint64
	Nodes        int
	Rates        []float64       // of the masters' clocks
	Offsets      []time.Duration `json:"Ahead"` // of the masters' clocks; nil: none
	Clients      []Client
	Faults       []Fault
	Loss         float64       // the fraction of batches that suffer a fault
	FenceIdleTTL time.Duration `json:"Idle"`  // 0: the default
	Jitter       time.Duration `json:"Reach"` // the largest random delay of a healthy message
	Guard        bool          // enables the restart guard; without it, a Wipe must outlast every lease
	Reclaim      bool          // the clients set no restart guard, so they reclaim their locks

	Timeout  time.Duration // node timeout; 0: the default
	Deployed bool          // the masters are past their first deployment
	Cost     time.Duration // how long each call occupies a master after calm; 0: their capacity is unlimited
	Roster   bool          // the clients store their cards and check those of the others

	excused []Fault // intervals in which a master abstained for a documented reason; guarded by History.mu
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

// A Client describes one simulated process.
type Client struct {
	Rate          float64       // of its clock; 1.01 is 1% fast
	Offset        time.Duration `json:"Ahead"`  // of its clock, at the start
	Latency       time.Duration `json:"Far"`    // the minimum one-way delay
	NoPubSub      bool          `json:"Deaf"`   // subscriptions are denied
	CloseAt       time.Duration `json:"Closes"` // regardless of its callers; 0: at the end
	CloseTimeout  time.Duration `json:"Hurry"`  // 0: the default
	MaxTTL        time.Duration // 0: the longest TTL of the plan
	OmitsLastNode bool          `json:"Fewer"` // the last master is being added or removed
	Callers       []Caller
}

// A Caller is the sequence of tasks that one goroutine runs.
type Caller []Task

// A Task acquires, holds and releases a lock.
type Task struct {
	After   time.Duration // delay after the previous task
	Lock    Lock
	TTL     time.Duration // unique, so that operations can be traced to their task
	Wait    time.Duration // acquisition timeout; 0: try once
	Extend  bool          // renew automatically
	Actions []Action      `json:"Acts"`
	MinHold time.Duration `json:"Least"`
	MaxHold time.Duration `json:"Most"` // 0: no limit
	Tries   int           // maximum attempts; 0: no limit
	Do      bool          // use Do, which also releases the lock
	Abandon bool          `json:"Forget"` // never release
	Force   bool          // release by force first

	Detach     bool   // detach instead of releasing
	Successors []Task // race to resume the lease; their After counts from the detach
	Client     int    // the client that runs a successor
}

// A Lock identifies what a task acquires.
type Lock struct {
	Kind    node.Primitive
	Names   []string // more than one: a group
	Permits int
	Fair    bool // for a mutex; other locks always are
}

// An Action is a step that a holder performs under its lease.
type Action struct {
	After time.Duration // delay after the previous action
	Kind  ActionKind    `json:"Verb"`
	TTL   time.Duration // for Extend
}

// An ActionKind selects what an [Action] does.
type ActionKind uint8

// The kinds of actions.
const (
	Use       ActionKind = iota // increment the protected counters
	Extend                      // call Lease.Extend
	Verify                      // call Lease.Verify
	Downgrade                   // call RWMutex.Downgrade
)

// isFIFO reports whether waiters acquire the lock in arrival order.
func (l Lock) isFIFO() bool { return l.Fair || l.Kind != node.Mutex }

// sharesKeys reports whether both locks have a lock key in common.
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

// excludes reports whether the locks are mutually exclusive. Semaphores with several permits are not; their holders are
// counted instead.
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
