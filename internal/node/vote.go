package node

import (
	"errors"
	"fmt"
	"time"
)

// Verdict is what a vote counts as.
type Verdict uint8

// There are three verdicts, as an unknown vote does not help to win, but does not prove a loss either.
const (
	Unknown Verdict = iota
	Granted
	Refused
)

// String returns the verdict in words.
func (v Verdict) String() string {
	switch v {
	case Granted:
		return "granted"
	case Refused:
		return "refused"
	default:
		return "unknown"
	}
}

// Reason says why a node refused.
type Reason uint8

// Why a node refuses.
const (
	Held       Reason = iota + 1 // somebody else holds the lock
	Missing                      // the holder does not have the lock here
	Tombstoned                   // this holder has withdrawn, so its call came late
	Outbid                       // the fence counter is already at the token or above it
	Ahead                        // somebody else comes first
)

// Quarantined is why a node answers but does not vote: it may have forgotten locks. The verdict is Unknown.
const Quarantined Reason = 101

// Delivery says what may have become of an operation.
type Delivery uint8

// The fates of an operation.
const (
	Replied Delivery = iota // the node has answered, so nothing more will happen
	Unsent                  // it was never sent, and never will be
	InDoubt                 // it was sent, but there is no answer: it may take effect at any time, even much later
	Pending                 // it is queued or on its way
)

// Vote is a node's answer to one Op. Every round has a Vote for each node, so the small fields stand together to save
// memory.
type Vote struct {
	Verdict  Verdict
	Reason   Reason   // of a refusal; also if the node answers but does not vote
	Delivery Delivery // Done for every answer, even an error

	// Permanent means that asking again does not help until somebody changes something: rights, a password, or the type
	// of a key.
	Permanent bool

	Shared     bool // Refused as Held: there are other holders too, of a semaphore or a reader's lock
	Free       bool // Join: an Acquire would be granted now
	Unresolved bool // Silent: nobody has told the node yet for how long
	VotesSoon  bool // Silent: it may vote as soon as it is told, because it may be new or has been silent for long

	NameIndex int           // Refused as Held, Missing or Ahead: the index of the name
	Holders   int32         // Refused as Outbid: how many others hold the name here
	Number    int64         // granted Acquire: the number drawn; Refused as Outbid: the counter
	Slot      int           // granted Acquire of a Semaphore: the slot
	Holder    string        // Refused as Held: who holds the lock
	TTL       time.Duration // Refused as Held or Ahead: how long that still lasts; negative: for ever. Silent: for how long
	Err       error         // Unknown: why there is no usable answer

	// For a refused Acquire that left its ticket, and for a Join:
	Ticket   int64 // the ticket's number here
	Position int   // its place in line, from 1

	Restart *RestartState // granted Check or List
	View    *View         // granted Inspect
	Server  *Server       // granted Probe
}

// RestartState is what a node tells about its own memory.
type RestartState struct {
	Record    Record
	Age       time.Duration // how long it has been silent
	Remaining time.Duration // until all locks, except long ones, have ended that it has granted or may have forgotten
	Longest   time.Duration // the longest time for which it has granted one of them
	Behind    time.Duration // how much its clock is behind the client's
	Indexed   int64         // the number of entries in its index of long locks
	Page      *Page         // the reply to a List, which has only this and Record
}

// Page is a part of a node's index of long locks.
type Page struct {
	Entries []Entry
	Next    int64 // cursor of the next page; 0 after the last
}

// Entry describes one name of a long lock.
type Entry struct {
	Key       string // Keys.Copies of the name
	Hold      string // who holds it, and how: see copies.lua
	Remaining time.Duration
}

// View is what a node tells about a lock.
type View struct {
	Holds   []Hold
	Waiting int   // tickets, including dead ones
	Number  int64 // the fence counter; for a group the highest
}

// Hold is what one holder has of a lock.
type Hold struct {
	Holder    string
	TTL       time.Duration // what is left; negative: no end
	NameIndex int           // index of the name
	Writer    bool          // it is the writer of a read-write lock
}

// Server is what a node tells about itself. What the client has no right to know is empty.
type Server struct {
	Time   time.Time         // by its own clock
	Record Record            // "": it has none
	Info   map[string]string // the fields of INFO
}

// ErrQueueFull is the error of a node that was not asked because this client already has too many operations waiting for it.
// This is not the node's fault.
var ErrQueueFull = errors.New("too many operations are waiting for this master: check why it is slow, or lock less at a time")

// Failed returns the vote of a node that answered with an error.
func Failed(err error, permanent bool) Vote { return Vote{Err: err, Permanent: permanent} }

// NotSent returns the vote of a node to which the operation was never sent.
func NotSent(err error) Vote { return Vote{Err: err, Delivery: Unsent} }

// Unanswered returns the vote of a node that got the operation, but did not answer.
func Unanswered(err error) Vote { return Vote{Err: err, Delivery: InDoubt} }

// Abstention returns the vote of a node that has been silent for ago, and will be for left. isOpen means that nobody
// has told it yet for how long. isNew means that the client that found it silent had never met any master.
func Abstention(age, remaining time.Duration, unresolved, isNew bool) Vote {
	what := "it restarted or lost its data"
	if isNew {
		what = "it is new or lost its data"
	}
	err := fmt.Errorf("does not vote for another %v: %s, and may have forgotten who holds a lock (silent for %v so far)", remaining, what, age)
	return Vote{Reason: Quarantined, TTL: remaining, Unresolved: unresolved, VotesSoon: isNew || unresolved && remaining == 0, Err: err}
}
