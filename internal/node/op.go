package node

import (
	"sync"
	"time"
)

// Kind says which step an Op is.
type Kind uint8

// The steps of all kinds of locks. Each of them can be repeated if its answer or its script was lost. Then a release or
// raise is refused, and an acquire draws a new number.
const (
	Acquire  Kind = iota + 1 // take the lock if it is free, and draw a number from the fence counter; otherwise leave a ticket
	Raise                    // raise the fence counter to the token, if the lock is still held
	Extend                   // give the lock its full TTL again, if it is still held
	Repair                   // set the lock again if this node has lost it, after a majority has confirmed it
	Release                  // delete the lock if it is still held, or leave it for the rest of its minimum hold; wake waiters
	Verify                   // tell whether the lock is held
	Enqueue                  // store a ticket, or its heartbeat
	Renew                    // store many settled tickets, or their heartbeats
	Dequeue                  // remove a ticket; if it was its turn, wake the next
	Inspect                  // tell who holds the lock and how many wait
	Check                    // tell what the node remembers; not about one lock
	Probe                    // tell what kind of server the node is; not about one lock
	ListLong                 // return a page of the index of long locks
	CopyLong                 // store copies of the long locks of another node
)

// String returns the verb.
func (k Kind) String() string {
	if k == 0 || int(k) >= len(kindNames) {
		return "unknown operation"
	}
	return kindNames[k]
}

var kindNames = [...]string{
	Acquire: "acquire", Raise: "raise", Extend: "extend", Repair: "repair", Release: "release", Verify: "verify",
	Enqueue: "join", Renew: "renew", Dequeue: "leave", Inspect: "inspect", Check: "check", Probe: "probe", ListLong: "list", CopyLong: "copy",
}

// Primitive is a kind of lock.
type Primitive uint8

// The kinds of locks. A Reader and a Writer of one name exclude each other, and so do a mutex and a group. Apart from
// that, different kinds of locks with the same name are independent.
const (
	Mutex     Primitive = iota // of one name, or of several: a group
	Semaphore                  // one of several permits
	Reader                     // together with other readers
	Writer                     // alone
)

// String returns the name of the kind.
func (p Primitive) String() string {
	switch p {
	case Mutex:
		return "mutex"
	case Semaphore:
		return "semaphore"
	case Reader:
		return "reader"
	case Writer:
		return "writer"
	default:
		return "unknown primitive"
	}
}

// TicketTTL is how long a ticket lives after a heartbeat. ReservationTTL is how long a free lock is kept for the waiter that
// was woken. Both go by the node's clock. The scripts have the same numbers.
const (
	TicketTTL      = 3 * time.Second
	ReservationTTL = 100 * time.Millisecond
)

// Ticket is a waiter's place in line.
type Ticket struct {
	Waiter  string // its id, the same for all attempts of a wait
	Channel string // on which its client listens
	Fair    bool   // of a mutex: grant it in order only; the other kinds always do
	New     bool   // no node has seen it yet
	// Number is the place in line. The lowest comes first, and of two equal ones the lower id. If it is 0, the node
	// draws one above all that it knows.
	Number int64
	// Settled means that the number counts: for a fair ticket, a majority of the nodes knows it. Until then, the ticket
	// is behind all others.
	Settled bool
}

// Op is one step, as it is sent to every node of a round. It does not change after that.
type Op struct {
	Kind      Kind
	Primitive Primitive
	Keys      []Keys // of the names: at least one, sorted, each once. All are locked or none. Only a Mutex has several

	// Permits and Slot are for a Semaphore: how many slots there are for this holder, and which one is meant. An
	// Acquire gets this slot or the next free one. With Ranked and few free slots, it gets that of its rank in line. With
	// Exact, it gets this slot or none, and is moved if it has another one. A Release of slot -1 is for any slot.
	Permits int
	Slot    int
	Exact   bool
	Ranked  bool

	// Ticket is that of the waiter, or nil. A node that refuses an Acquire keeps it, and a node that grants one removes
	// it. A Release brings it back where it frees the lock, as the waiter goes on waiting.
	Ticket  *Ticket
	Tickets []*Ticket // Renew: of one client, by rising number
	Fair    bool      // an Acquire without a ticket: grant it only if nobody waits

	Holder     string        // the id of the attempt, which nodes only compare
	TTL        time.Duration // Acquire, Extend, Repair: how long the lock lives on the node, in whole milliseconds. Check: see Seen
	Floor      int64         // Acquire, Check: the client's clock in µs; the lowest number to draw, if the node's clock agrees
	Token      int64         // Raise, Extend, Repair: the fencing token of the lease
	CounterTTL time.Duration // Acquire, Raise, Extend, Repair: how long the fence counter lives at least; 0: for ever

	// TombstoneTTL is how long the mark of a Release lives. With this mark, the node refuses an Acquire or Repair of the same
	// holder that arrives later. If the Release finds the lock and deletes it, that call has already arrived, and there
	// is no mark. MarkAlways leaves one all the same, as more than one call is in doubt.
	TombstoneTTL   time.Duration
	ForceTombstone bool

	// Replaces makes the Acquire of a Mutex take the locks over from this holder, whose tombstone then lives for Mark.
	Replaces string

	// MinHold is how long a Release of a Mutex leaves the locks there, but without a holder. If it is 0, the locks are
	// deleted.
	MinHold time.Duration

	// Guard lets only those nodes grant an Acquire that remember all their locks. If it is nil, every node may. Check
	// and Probe need one.
	Guard             *RestartGuard
	Lifetime          time.Duration // Acquire, Extend, Repair with a Guard: how long the lock can stay on the node, by its TTL or its minimum hold, unless that is long
	Expected          Record        // Check: if this is the node's record, its silence ends after TTL; "": change nothing. Copy: the record it must have
	RestartQuarantine bool          // Check: the silence begins again if another client noticed it whose clock is ahead
	Long              bool          // the lock is or may be long, so the step maintains the node's index; needs a Guard
	Page              *Page         // List: the previous page. Copy: what to store. Both start with an empty page

	// Rollback marks the Release of an attempt that was lost. For a mutex, it wakes only waiters that were refused
	// because of this attempt.
	Rollback bool

	// Cache, if set, lets the nodes share the arguments that they build. They do not depend on Guard or Long;
	// a copy that differs in anything else must not keep it.
	Cache *ArgCache
}

// ArgCache holds the script arguments of one [Op], so that they are built once for all nodes. It is safe for concurrent
// use.
type ArgCache struct {
	once sync.Once
	args []any
}

// Args returns build(op), from op.Cache if there is one. The caller must not modify the result.
func (op *Op) Args(build func(*Op) []any) []any {
	c := op.Cache
	if c == nil {
		return build(op)
	}
	c.once.Do(func() { c.args = build(op) })
	return c.args
}
