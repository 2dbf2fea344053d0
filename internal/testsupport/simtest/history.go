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

	mu           sync.Mutex
	events       []event
	violations   []string
	acquisitions []*acquisition
	byTTL        map[time.Duration]*acquisition // by the TTL of the visit
	byHolder     map[string]*acquisition        // by the holder ids of its attempts
	byWaiter     map[string]*acquisition        // by the id of its ticket
	slots        map[string][]int               // of semaphores, by holder and node: the slot that it got last
	wipes        []wipe
	store        store
	lossStopped  atomic.Bool // there are no more mishaps
	anyVoted     atomic.Bool // a master has voted

	hasVoted      []bool             // by master
	copies        map[placement]bool // every copy that was sent to a master
	missedRelease sync.Map           // set of the holders of which a release has failed on some master
}

// acquisition is a visit, from its call on.
type acquisition struct {
	lock                Lock
	client, caller      int
	longestTTL, minHold time.Duration // the longest TTL that it asks for, and its minimum hold
	usesDo              bool          // with Do
	hasDeadline         bool          // it waits, up to a deadline of its own
	called              time.Duration
	settled             time.Duration // when a majority knew its place in line; 0: not yet
	settledOn           []bool        // by node: it knows the place
	refused             time.Duration // when it was told that it does not get the lock
	err                 error         // what it was told

	lease          *redlock.Lease
	token          fencing.Token
	granted        time.Duration
	ended          time.Duration // when it gave up its lease, or lost it
	free           time.Duration // when the lock became free for others
	downgraded     bool          // it was a writer before it was downgraded
	minHoldApplies bool          // nobody may have the lock until the minimum hold is over

	handover *handover // set once it is detached
	resumes  *handover // set if the call is Resume

	forced      bool // it was released by force: the assumption "No forced release"
	unprotected bool // a master that has lost it may grant it again: see resolved
	erased      bool // the same, and without any quarantine
}

func (a *acquisition) isWaiting() bool { return a.refused == 0 && a.granted == 0 }
func (a *acquisition) isReader() bool  { return a.lock.Kind == node.Reader && !a.downgraded }
func (a *acquisition) isHeld() bool    { return a.granted != 0 && a.ended == 0 && a.lease.Validity() > 0 }

// String returns whose stay this is.
func (a *acquisition) String() string { return fmt.Sprintf("c%d.%d", a.client+1, a.caller+1) }

// wipe is the moment at which a master lost all its data.
type wipe struct {
	at   time.Duration
	node int
}

// expirySlack is how long it may take until somebody notices that a lease has run out, as nobody is woken for this.
const expirySlack = 700 * time.Millisecond

// maxBackoff is the longest time that a waiter stays away after an outage.
const maxBackoff = 7500 * time.Millisecond

// event is something that happened: what a caller says, or an operation on a master.
type event struct {
	at             time.Duration
	client, caller int // -1: none
	node           int
	text           string
	async          bool // somebody else says it about the caller
	op             *node.Op
	vote           node.Vote
	transit        time.Duration // how long the operation was on its way
}

func (h *History) now() time.Duration { return time.Since(h.start) }

// Violations returns what was wrong, or nothing if all promises were kept.
func (h *History) Violations() []string { return h.violations }

// logf records what a caller does or learns.
func (h *History) logf(a *acquisition, format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, event{at: h.now(), client: a.client, caller: a.caller, text: fmt.Sprintf(format, args...)})
}

// violatef records that a promise was broken. The caller holds mu.
func (h *History) violatef(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	h.violations = append(h.violations, text)
	h.events = append(h.events, event{at: h.now(), client: -1, text: "WRONG: " + text})
}

// recordVote records an operation on a master, and its vote.
func (h *History) recordVote(l *link, sent time.Duration, op *node.Op, v node.Vote) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(op.Keys) > 0 && op.Keys[0].Lock == "lock:"+bystanderName {
		return
	}
	h.trackRestarts(l, op, v)
	h.events = append(h.events, event{at: h.now(), client: l.client, caller: -1, node: l.node, op: op, vote: v, transit: h.now() - sent})
	if op.Kind == node.Acquire {
		h.byHolder[op.Holder] = h.byTTL[op.TTL]
		if v.Verdict != node.Unknown {
			h.anyVoted.Store(true)
			h.hasVoted[l.node] = true
		}
	}
	if op.Primitive == node.Semaphore && v.Verdict == node.Granted {
		h.recordSlot(l.node, op, v)
	}
	if op.Ticket != nil {
		h.recordTicket(l.node, op, v)
	}
}

// trackRestarts follows quarantines and copies. The caller holds mu.
func (h *History) trackRestarts(l *link, op *node.Op, v node.Vote) {
	switch {
	case v.Reason == node.Quarantined:
		h.checkQuarantine(l, v)
	case op.Kind == node.Check && op.Expected != "" && v.Restart != nil:
		h.markUnprotected(l, op.Expected, v.Restart)
	case op.Kind == node.CopyLong:
		h.recordCopies(l.node, op.Page)
	case op.Kind == node.Acquire && h.isStaleCopy(l.node, v):
		h.excuse(l.node)
	}
}

// recordForceRelease records that the lease is about to be released by recordForceRelease.
func (h *History) recordForceRelease(a *acquisition) {
	h.recordEnd(a)
	h.mu.Lock()
	defer h.mu.Unlock()
	a.forced = true
}

// recordWipe records that a master has lost all its data.
func (h *History) recordWipe(master int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wipes = append(h.wipes, wipe{h.now(), master})
}

// recordCall records that a caller now wants a lock.
func (h *History) recordCall(task *Task, client, caller int) *acquisition {
	h.mu.Lock()
	defer h.mu.Unlock()
	a := &acquisition{
		lock: task.Lock, client: client, caller: caller, longestTTL: task.longestTTL(), minHold: task.MinHold, usesDo: task.Do, hasDeadline: task.Wait > 0,
		called: h.now(), settledOn: make([]bool, h.plan.Nodes),
	}
	h.acquisitions = append(h.acquisitions, a)
	h.byTTL[task.TTL] = a
	return a
}

// recordGrant records that the caller has got the lock.
func (h *History) recordGrant(a *acquisition, l *redlock.Lease) {
	h.mu.Lock()
	defer h.mu.Unlock()
	a.lease, a.token, a.granted = l, l.Token(), h.now()
	h.checkExclusion(a)
	h.checkToken(a)
	h.checkMajority(a)
	if a.resumes != nil {
		h.checkResumed(a)
		return
	}
	h.checkOrder(a)
	h.checkProgress(a)
}

// recordRefusal records that the caller does not get the lock.
func (h *History) recordRefusal(a *acquisition, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a.resumes != nil {
		h.checkNotResumed(a, err)
	} else {
		h.checkErrorClass(a, err)
		h.checkProgress(a)
	}
	a.refused, a.err = h.now(), err
}

// recordExtension records that the lease was recordExtension.
func (h *History) recordExtension(a *acquisition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a.lease.Validity() > 0 {
		h.checkExclusion(a)
		h.checkMajority(a)
	}
}

// recordEnd records that a holder gives up its lease.
func (h *History) recordEnd(a *acquisition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a.ended == 0 {
		if a.lease.Validity() > 0 {
			h.checkMajority(a)
		}
		a.ended = h.now()
	}
}

// recordRelease records the result of a recordRelease.
func (h *History) recordRelease(a *acquisition, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a.free != 0 { // the lease was lost before
		return
	}
	a.free = h.now()
	switch {
	case err == nil:
		if a.minHold > 0 {
			a.free, a.minHoldApplies = max(a.free, a.granted+a.minHold+expirySlack), !a.forced
		}
	case errors.Is(err, redlock.ErrNoQuorum):
		a.free += a.longestTTL
	}
}

// recordLoss records that a lease has ended without a release.
func (h *History) recordLoss(a *acquisition, cause error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, event{at: h.now(), client: a.client, caller: a.caller, async: true, text: fmt.Sprintf("lost its lease: %v", cause)})
	if a.ended == 0 {
		a.ended = h.now()
	}
	a.free = max(h.now(), a.granted+a.minHold) + expirySlack
	if a.usesDo && errors.Is(cause, redlock.ErrClosed) || !h.plan.reachesQuorum(a.client, h.now()) { // a client that closes may not wait for its functions
		a.free = h.now() + a.longestTTL
	}
	h.checkLoss(a, cause)
}

// recordDowngrade records that a writer becomes a reader.
func (h *History) recordDowngrade(a *acquisition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	a.lock.Kind, a.downgraded = node.Reader, true
}
