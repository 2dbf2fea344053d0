package simtest

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/redlock"
)

// History is everything that happened in a run, and what was wrong.
type History struct {
	plan  *Plan
	start time.Time
	net   *network

	mu       sync.Mutex
	events   []event
	wrongs   []string
	stays    []*stay
	byTTL    map[time.Duration]*stay // by the TTL of the visit
	byHolder map[string]*stay        // by the holder ids of its attempts
	waiters  map[string]*stay        // by the id of its ticket
	slots    map[string][]int        // of semaphores, by holder and node: the slot that it got last
	wipes    []wipe
	store    store
	calm     atomic.Bool // there are no more mishaps
	known    atomic.Bool // a master has voted

	hasVoted      []bool             // by master
	copies        map[placement]bool // every copy that was sent to a master
	missedRelease sync.Map           // set of the holders of which a release has failed on some master
}

// stay is a visit, from its call on.
type stay struct {
	lock           Lock
	client, caller int
	longest, least time.Duration // the longest TTL that it asks for, and its minimum hold
	works          bool          // with Do
	limited        bool          // it waits, up to a deadline of its own
	called         time.Duration
	settled        time.Duration // when a majority knew its place in line; 0: not yet
	places         []bool        // by node: it knows the place
	gave           time.Duration // when it was told that it does not get the lock
	err            error         // what it was told

	lease   *redlock.Lease
	token   fencing.Token
	granted time.Duration
	ended   time.Duration // when it gave up its lease, or lost it
	free    time.Duration // when the lock became free for others
	wrote   bool          // it was a writer before it was downgraded
	rests   bool          // nobody may have the lock until the minimum hold is over

	handover *handover // set once it is detached
	resumes  *handover // set if the call is Resume

	forced      bool // it was released by force: the assumption "No forced release"
	unprotected bool // a master that has lost it may grant it again: see resolved
	erased      bool // the same, and without any quarantine
}

func (s *stay) waits() bool { return s.gave == 0 && s.granted == 0 }
func (s *stay) reads() bool { return s.lock.Kind == node.Reader && !s.wrote }
func (s *stay) holds() bool { return s.granted != 0 && s.ended == 0 && s.lease.Validity() > 0 }

// String returns whose stay this is.
func (s *stay) String() string { return fmt.Sprintf("c%d.%d", s.client+1, s.caller+1) }

// wipe is the moment at which a master lost all its data.
type wipe struct {
	at   time.Duration
	node int
}

// slack is how long it may take until somebody notices that a lease has run out, as nobody is woken for this.
const slack = 700 * time.Millisecond

// backOff is the longest time that a waiter stays away after an outage.
const backOff = 7500 * time.Millisecond

// event is something that happened: what a caller says, or an operation on a master.
type event struct {
	at             time.Duration
	client, caller int // -1: none
	node           int
	words          string
	aside          bool // somebody else says it about the caller
	op             *node.Op
	vote           node.Vote
	way            time.Duration // how long the operation was on its way
}

func (h *History) now() time.Duration { return time.Since(h.start) }

// Wrongs returns what was wrong, or nothing if all promises were kept.
func (h *History) Wrongs() []string { return h.wrongs }

// say records what a caller does or learns.
func (h *History) say(s *stay, format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, event{at: h.now(), client: s.client, caller: s.caller, words: fmt.Sprintf(format, args...)})
}

// wrong records that a promise was broken. The caller holds mu.
func (h *History) wrong(format string, args ...any) {
	words := fmt.Sprintf(format, args...)
	h.wrongs = append(h.wrongs, words)
	h.events = append(h.events, event{at: h.now(), client: -1, words: "WRONG: " + words})
}

// voted records an operation on a master, and its vote.
func (h *History) voted(l *link, sent time.Duration, op *node.Op, v node.Vote) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(op.Keys) > 0 && op.Keys[0].Lock == "lock:"+bystanderName {
		return
	}
	h.trackRestarts(l, op, v)
	h.events = append(h.events, event{at: h.now(), client: l.client, caller: -1, node: l.node, op: op, vote: v, way: h.now() - sent})
	if op.Kind == node.Acquire {
		h.byHolder[op.Holder] = h.byTTL[op.TTL]
		if v.Verdict != node.Unknown {
			h.known.Store(true)
			h.hasVoted[l.node] = true
		}
	}
	if op.Primitive == node.Semaphore && v.Verdict == node.Granted {
		h.slotted(l.node, op, v)
	}
	if op.Ticket != nil {
		h.lined(l.node, op, v)
	}
}

// trackRestarts follows quarantines and copies. The caller holds mu.
func (h *History) trackRestarts(l *link, op *node.Op, v node.Vote) {
	switch {
	case v.Reason == node.Quarantined:
		h.abstained(l, v)
	case op.Kind == node.Check && op.Expected != "" && v.Restart != nil:
		h.resolved(l, op.Expected, v.Restart)
	case op.Kind == node.CopyLong:
		h.copied(l.node, op.Page)
	case op.Kind == node.Acquire && h.isStaleCopy(l.node, v):
		h.excuse(l.node)
	}
}

// force records that the lease is about to be released by force.
func (h *History) force(s *stay) {
	h.end(s)
	h.mu.Lock()
	defer h.mu.Unlock()
	s.forced = true
}

// wiped records that a master has lost all its data.
func (h *History) wiped(master int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wipes = append(h.wipes, wipe{h.now(), master})
}

// call records that a caller now wants a lock.
func (h *History) call(v *Visit, client, caller int) *stay {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := &stay{
		lock: v.Lock, client: client, caller: caller, longest: v.longest(), least: v.Least, works: v.Do, limited: v.Wait > 0,
		called: h.now(), places: make([]bool, h.plan.Nodes),
	}
	h.stays = append(h.stays, s)
	h.byTTL[v.TTL] = s
	return s
}

// grant records that the caller has got the lock.
func (h *History) grant(s *stay, l *redlock.Lease) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s.lease, s.token, s.granted = l, l.Token(), h.now()
	h.checkAlone(s)
	h.checkToken(s)
	h.checkStands(s)
	if s.resumes != nil {
		h.checkResumed(s)
		return
	}
	h.checkOrder(s)
	h.checkProgress(s)
}

// refuse records that the caller does not get the lock.
func (h *History) refuse(s *stay, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.resumes != nil {
		h.checkNotResumed(s, err)
	} else {
		h.checkClass(s, err)
		h.checkProgress(s)
	}
	s.gave, s.err = h.now(), err
}

// extended records that the lease was extended.
func (h *History) extended(s *stay) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.lease.Validity() > 0 {
		h.checkAlone(s)
		h.checkStands(s)
	}
}

// end records that a holder gives up its lease.
func (h *History) end(s *stay) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.ended == 0 {
		if s.lease.Validity() > 0 {
			h.checkStands(s)
		}
		s.ended = h.now()
	}
}

// release records the result of a release.
func (h *History) release(s *stay, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.free != 0 { // the lease was lost before
		return
	}
	s.free = h.now()
	switch {
	case err == nil:
		if s.least > 0 {
			s.free, s.rests = max(s.free, s.granted+s.least+slack), !s.forced
		}
	case errors.Is(err, redlock.ErrNoQuorum):
		s.free += s.longest
	}
}

// lost records that a lease has ended without a release.
func (h *History) lost(s *stay, cause error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, event{at: h.now(), client: s.client, caller: s.caller, aside: true, words: fmt.Sprintf("lost its lease: %v", cause)})
	if s.ended == 0 {
		s.ended = h.now()
	}
	s.free = max(h.now(), s.granted+s.least) + slack
	if s.works && errors.Is(cause, redlock.ErrClosed) || !h.plan.reaches(s.client, h.now()) { // a client that closes may not wait for its functions
		s.free = h.now() + s.longest
	}
	h.checkLoss(s, cause)
}

// reads records that a writer becomes a reader.
func (h *History) reads(s *stay) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s.lock.Kind, s.wrote = node.Reader, true
}
