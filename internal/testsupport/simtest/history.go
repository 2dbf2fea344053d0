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

// A History records the events of a run and the invariants that it violated.
type History struct {
	plan  *Plan
	start time.Time
	net   *network

	mu           sync.Mutex
	events       []event
	violations   []string
	acquisitions []*acquisition
	byTTL        map[time.Duration]*acquisition // by the task's unique TTL
	byHolder     map[string]*acquisition        // by the holder ID of each attempt
	byWaiter     map[string]*acquisition        // by the waiter ID of the ticket
	slots        map[string][]int               // the latest semaphore slot, by holder and master
	wipes        []wipe
	steps        []Fault // the wipes after which a master's clock has been stepped forward
	store        store
	lossStopped  atomic.Bool // disables batch faults
	anyVoted     atomic.Bool // some master has voted

	failedAt   map[route]time.Duration // when a batch last failed
	lostQuorum map[int]time.Duration   // by client: when failed batches last left it without a quorum

	orphanExpiry         []time.Duration // by master: when the last ticket left by a late message expires
	orphansBlockedQuorum bool            // at some time, too few masters were free of such tickets

	fallbacks     map[quarantineID]fallback // see recordCheck
	closeTimedOut []bool                    // by client
	hasVoted      []bool                    // by master
	copies        map[placement]bool        // every copy that was sent to a master
	skippedCopies int                       // see SkippedCopies
	missedRelease sync.Map                  // set of holders whose release failed on some master

	reclaimInDoubt map[placement]bool // a reclaim was sent there, and got no reply
}

// An acquisition is the observed state of one task. Times count from the start of the run; zero means not yet.
type acquisition struct {
	lock                Lock
	client, caller      int
	longestTTL, minHold time.Duration
	usesDo, autoExtends bool
	hasDeadline         bool // the call waits, up to its own deadline
	called              time.Duration
	settled             time.Duration // when a majority had its final queue position
	settledOn           []bool        // which masters have that position
	refused             time.Duration // when the call failed
	err                 error         // why it failed

	lease          *redlock.Lease
	token          fencing.Token
	granted        time.Duration
	ended          time.Duration // when the lease was given up or lost
	expires        time.Duration // when it would otherwise have expired
	free           time.Duration // when the lock became free for others
	downgraded     bool          // from writer to reader
	minHoldApplies bool          // the lock must stay taken until minHold has elapsed

	handover *handover // set once it is detached
	resumes  *handover // set if the call is Resume

	rival         *acquisition // has got the lock while this holder was late; see isLate
	answered      bool         // a master has answered its release
	openQuestions int          // of its release; see checkTold

	forced      bool // violates assumption 6
	unprotected bool // a wiped master may grant the lock again; see markUnprotected
	erased      bool // unprotected, and not even delayed by a quarantine
}

func (a *acquisition) isWaiting() bool { return a.refused == 0 && a.granted == 0 }
func (a *acquisition) isReader() bool  { return a.lock.Kind == node.Reader && !a.downgraded }
func (a *acquisition) isHeld() bool    { return a.granted != 0 && a.ended == 0 && a.lease.Validity() > 0 }

// String identifies the caller, as in "c1.2".
func (a *acquisition) String() string { return fmt.Sprintf("c%d.%d", a.client+1, a.caller+1) }

// wipe is the moment at which a master lost all its data.
type wipe struct {
	at   time.Duration
	node int
}

// expirySlack bounds how long waiters take to notice an expired lease, since expiry sends no wake-up.
const expirySlack = 700 * time.Millisecond

// maxBackoff bounds a waiter's backoff after an outage.
const maxBackoff = 7500 * time.Millisecond

// An event is a timeline entry: a log line or an operation on a master.
type event struct {
	at             time.Duration
	client, caller int // -1: none
	node           int
	text           string
	async          bool // logged outside the caller's goroutine
	op             *node.Op
	vote           node.Vote
	transit        time.Duration // from sending to execution
}

func (h *History) now() time.Duration { return time.Since(h.start) }

// Violations describes each failed check, in order. It is empty for a correct run.
func (h *History) Violations() []string { return h.violations }

// logf adds a caller's event to the timeline.
func (h *History) logf(a *acquisition, format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, event{at: h.now(), client: a.client, caller: a.caller, text: fmt.Sprintf(format, args...)})
}

// violatef records a failed check. The caller holds mu.
func (h *History) violatef(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	h.violations = append(h.violations, text)
	h.events = append(h.events, event{at: h.now(), client: -1, text: "WRONG: " + text})
}

// recordVote records an operation that a master executed, and its vote.
func (h *History) recordVote(l *link, sent time.Duration, op *node.Op, v node.Vote) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(op.Keys) > 0 && op.Keys[0].Lock == "lock:"+bystanderName {
		return
	}
	h.trackRestarts(l, op, v)
	h.events = append(h.events, event{
		at: h.now(), client: l.client, caller: -1, node: l.node, op: op, vote: v, transit: h.now() - sent,
	})
	if op.Kind == node.Acquire {
		h.byHolder[op.Holder] = h.byTTL[op.TTL]
		if v.Verdict != node.Unknown && v.Reason != node.Tombstoned { // a quarantined master checks tombstones too
			h.anyVoted.Store(true)
			h.hasVoted[l.node] = true
		}
	}
	if op.Primitive == node.Semaphore && v.Verdict == node.Granted {
		h.recordSlot(l.node, op, v)
	}
	if op.Ticket != nil {
		h.recordTicket(l.node, op, v)
		if h.now()-sent > h.plan.timeout() {
			h.recordLateTicket(l.node, op)
		}
	}
}

// SkippedCopies returns how many copies were sent to masters that knew their holder to be resumed.
func (h *History) SkippedCopies() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.skippedCopies
}

// trackRestarts follows quarantines and copies. The caller holds mu.
func (h *History) trackRestarts(l *link, op *node.Op, v node.Vote) {
	switch {
	case v.Reason == node.Quarantined:
		h.checkQuarantine(l, v)
	case op.Kind == node.Check && v.Restart != nil:
		h.recordCheck(l, v.Restart)
		if op.Resolution.Expected != "" {
			h.markUnprotected(l, op.Resolution.Expected, v.Restart)
		}
	case op.Kind == node.Identify && v.Server != nil:
		h.checkGracePeriod(l.node, v.Server.Process.GraceLeft)
	case op.Kind == node.CopyLong:
		h.recordCopies(l.node, op.Page)
	case op.Kind == node.Acquire && h.isStaleCopy(l.node, v):
		h.excuse(l.node)
	}
}

// recordForceRelease records that the lease is about to be released by force.
func (h *History) recordForceRelease(a *acquisition) {
	h.recordEnd(a)
	h.mu.Lock()
	defer h.mu.Unlock()
	a.forced = true
}

func (h *History) recordWipe(master int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wipes = append(h.wipes, wipe{h.now(), master})
}

func (h *History) recordStep(f Fault) {
	h.recordWipe(f.Node) // the step expires the locks granted since the restart
	h.mu.Lock()
	defer h.mu.Unlock()
	h.steps = append(h.steps, f)
	h.markExpiredByStep(f)
}

// recordCall starts tracking a task.
func (h *History) recordCall(task *Task, client, caller int) *acquisition {
	h.mu.Lock()
	defer h.mu.Unlock()
	a := &acquisition{
		lock: task.Lock, client: client, caller: caller, longestTTL: task.longestTTL(), minHold: task.MinHold,
		usesDo: task.Do, autoExtends: task.Extend, hasDeadline: task.Wait > 0,
		called: h.now(), settledOn: make([]bool, h.plan.Nodes),
	}
	h.acquisitions = append(h.acquisitions, a)
	h.byTTL[task.TTL] = a
	return a
}

// recordGrant records and checks a successful acquisition.
func (h *History) recordGrant(a *acquisition, l *redlock.Lease) {
	h.mu.Lock()
	defer h.mu.Unlock()
	a.lease, a.token, a.granted = l, l.Token(), h.now()
	h.recordRival(a)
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

// recordRefusal records and checks a failed acquisition.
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

// recordExtension rechecks a lease after it was extended.
func (h *History) recordExtension(a *acquisition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a.lease.Validity() > 0 {
		h.checkExclusion(a)
		h.checkMajority(a)
	}
}

// recordEnd records that the holder no longer relies on its lease.
func (h *History) recordEnd(a *acquisition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a.ended == 0 {
		if a.lease.Validity() > 0 {
			h.checkMajority(a)
		}
		a.ended, a.expires = h.now(), h.now()+a.lease.Validity()
	}
}

// recordRelease checks the result of a release, and derives from it when the lock becomes free.
func (h *History) recordRelease(a *acquisition, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if a.free != 0 { // already lost
		return
	}
	h.checkTold(a, err)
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

// recordLoss records and checks a lease that ended without a release.
func (h *History) recordLoss(a *acquisition, cause error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events = append(h.events, event{
		at: h.now(), client: a.client, caller: a.caller, async: true,
		text: fmt.Sprintf("lost its lease: %v", cause),
	})
	if a.ended == 0 {
		a.ended = h.now()
	}
	a.free = max(h.now(), a.granted+a.minHold) + expirySlack
	// A closing client may not wait for the functions passed to Do.
	if a.usesDo && errors.Is(cause, redlock.ErrClosed) || !h.plan.reachesQuorum(a.client, h.now()) {
		a.free = h.now() + a.longestTTL
	}
	h.checkLoss(a, cause)
	h.checkSurvival(a, cause)
}

func (h *History) recordDowngrade(a *acquisition) {
	h.mu.Lock()
	defer h.mu.Unlock()
	a.lock.Kind, a.downgraded = node.Reader, true
}
