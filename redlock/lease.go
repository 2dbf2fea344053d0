package redlock

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/deadline"
	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// Lease is what you get when you acquire a lock. It ends when you release it, when its time has run out, when a
// majority of the masters has lost it, when WithMaxHold is reached, or when the client is shut down. Then Validity is 0
// and Context has ended, for good.
//
// All methods are safe for concurrent use. Calls that ask the masters (Extend, Verify, Release) wait for each other,
// and for an automatic extension.
//
// You can use a nil *Lease, which you get from FromContext outside of Do, and a zero Lease. Both behave like a lease
// that is lost. The token is 0, which every fencing guard refuses, and all errors match ErrLeaseLost and ErrInvalid.
type Lease struct {
	id           int64 // of its acquisition
	spec         *lockSpec
	client       *Client
	holder       string // as the masters know it, with its label
	claim        *quorum.Claim
	acquireStart drift.Instant // when the successful attempt began
	acquireTook  time.Duration // how long that attempt took
	position     int           // place in line when it began to wait; 0: it did not wait
	ctx          context.Context
	cancel       context.CancelCauseFunc

	opSem chan struct{} // full while an operation is under way

	mu       sync.Mutex
	start    drift.Instant // when the round began from which the deadline counts
	span     time.Duration // from start to the deadline
	renewal  renewalState
	endErr   *Error        // why the lease has ended; nil while it is held
	workDone chan struct{} // closed when the function in Do has returned; nil if there is none
	endedAt  time.Time     // when it ended

	entry deadline.Entry[*Lease] // owned by the scheduler
}

func newLease(c *acquireCall, holder string, claim *quorum.Claim, res quorum.Result) *Lease {
	ls := c.spec
	l := &Lease{
		id:           c.id,
		spec:         ls,
		client:       ls.client,
		holder:       holder,
		claim:        claim,
		acquireStart: res.Start,
		acquireTook:  res.Validity - res.Remaining,
		opSem:        make(chan struct{}, 1),
		start:        res.Start,
		span:         res.Validity,
	}
	l.entry.Value = l
	scope := newScope(c.ctx, l)
	scope.Context = context.WithoutCancel(c.ctx)
	l.ctx, l.cancel = context.WithCancelCause(scope)
	if ls.config.autoExtend != nil && *ls.config.autoExtend {
		l.startRenewing()
	}
	return l
}

// Name returns the name that is locked. For a group it returns the sorted names, joined by commas.
func (l *Lease) Name() string { return l.orNone().spec.name }

// Names returns the names that are locked, one by one.
func (l *Lease) Names() []string { return slices.Clone(l.orNone().spec.names) }

// Holder returns the id by which the masters know this lease. It is a UUID, and new for every lease. Whoever knows it
// can release the lock, so keep it out of your logs.
func (l *Lease) Holder() string { return node.IDOf(l.orNone().holder) }

// Position returns the place in line at which Acquire began to wait, counted from 1. It is 0 if Acquire did not have to
// wait. If the lock is not fair, the callers of each client have their own line, and only the first of them stands in
// the line of all clients.
func (l *Lease) Position() int { return l.orNone().position }

// Permit returns the number of a semaphore's permit, from 0. No other lease has the same number at the same time. So
// you can give every holder a resource of its own, such as one of four databases. For other locks it is -1.
func (l *Lease) Permit() int {
	l = l.orNone()
	if l.spec.primitive != node.Semaphore {
		return -1
	}
	return l.claim.Slot()
}

// Token returns the fencing token. It is greater than the token of every earlier lease of the same name, and stays the
// same when the lease is extended. Storage that checks it can refuse the late writes of a paused process: see package
// fencing.
func (l *Lease) Token() fencing.Token { return fencing.Token(l.orNone().claim.Token()) }

// Until returns when the lease ends if it is not extended. Do not rely on the lock after that. If the lease is over, it
// returns when that happened.
func (l *Lease) Until() time.Time {
	l = l.orNone()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch until, last := l.start.Wall.Add(l.span), l.acquireStart.Wall.Add(l.spec.config.maxHold); {
	case l.endErr != nil:
		return l.endedAt
	case l.spec.config.maxHold > 0 && last.Before(until):
		return last
	default:
		return until
	}
}

// Validity returns how long you can still rely on the lock. It is 0 when the lease is over. Time for which the process
// was paused or the machine was suspended counts: see Time in the package documentation.
func (l *Lease) Validity() time.Duration {
	l = l.orNone()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.endErr != nil {
		return 0
	}
	return max(0, l.remaining())
}

// Context returns a context that ends when the lease is over. This works without the network. Its cause matches
// ErrLeaseLost, ErrReleased or ErrClosed. If the machine was suspended, the context ends within 100 ms of waking up,
// while Validity is 0 at once.
//
// The context has the values of the context that you acquired the lock with, but it does not end with that one.
// FromContext finds the lease in it.
func (l *Lease) Context() context.Context { return l.orNone().ctx }

// noLease stands for all leases that nobody has acquired.
var noLease = func() *Lease {
	over := &Error{Op: "hold", causes: []error{ErrLeaseLost, ErrInvalid}}
	over.reason = "there is no lease: you get one from Acquire and TryAcquire, or inside of Do from FromContext; for tests see testing/fakelock"
	ctx, cancel := context.WithCancelCause(context.Background())
	cancel(over)
	return &Lease{spec: &lockSpec{}, client: &Client{config: &clientConfig{}}, claim: &quorum.Claim{}, opSem: make(chan struct{}, 1), ctx: ctx, endErr: over}
}()

// orNone returns l, or noLease if l is nil or zero. Every exported method calls it first.
func (l *Lease) orNone() *Lease {
	if l == nil || l.client == nil {
		return noLease
	}
	return l
}

// AutoExtending reports whether the lease extends itself.
func (l *Lease) AutoExtending() bool {
	l = l.orNone()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.renewal.auto && l.endErr == nil
}

// StopAutoExtend ends automatic extension, so the lease ends when its time has run out. An extension that has already
// begun may still succeed.
func (l *Lease) StopAutoExtend() {
	l = l.orNone()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.renewal.auto {
		l.renewal.auto = false
		l.reschedule()
	}
}

// Verify asks the masters whether you still hold the lock. It returns nil if a majority of them says yes. The error
// matches
//
//   - ErrLeaseLost if a majority says no, which ends the lease, or if it was lost before,
//   - ErrNoQuorum if too few masters answer,
//   - ErrReleased or ErrClosed if you have released the lock or closed the client,
//   - the error of ctx if that ends first.
func (l *Lease) Verify(ctx context.Context) (err error) {
	l = l.orNone()
	endCall := l.spec.beginCall(ctx, "Verify", l.spec.config.ttl)
	defer func() { endCall(nil, err) }()
	if err := l.beginOp(ctx, "verify"); err != nil {
		return err
	}
	defer l.endOp()
	res := l.claim.Verify(ctx)
	if l.client.engine.Reconnect(res) {
		res = l.claim.Verify(ctx)
	}
	if res.Won() {
		return l.checkHeld("verify")
	}
	return l.handleFailedRound(ctx, "verify", res)
}

// beginOp waits for the lease's turn, and begins an operation if the lease is not over.
func (l *Lease) beginOp(ctx context.Context, op string) error {
	if ctx.Err() != nil { // select would choose at random
		return &Error{Op: op, Name: l.spec.name, causes: causesOf(ctx)}
	}
	select {
	case l.opSem <- struct{}{}:
	case <-ctx.Done():
		return &Error{Op: op, Name: l.spec.name, causes: causesOf(ctx)}
	}
	return l.admitOp(op)
}

// admitOp begins an operation that has the turn. If the lease is over, it gives the turn back.
func (l *Lease) admitOp(op string) error {
	err := l.checkHeld(op)
	if err == nil && !l.client.engine.BeginOp() {
		err = &Error{Op: op, Name: l.spec.name, causes: []error{ErrClosed}}
	}
	if err != nil {
		<-l.opSem
	}
	return err
}

// endOp ends an operation, and gives the turn back.
func (l *Lease) endOp() {
	<-l.opSem
	l.client.engine.EndOp()
}

// remaining is the time until the deadline. The caller holds mu.
func (l *Lease) remaining() time.Duration {
	rest := l.span - l.client.clock.Since(l.start)
	if l.spec.config.maxHold > 0 {
		rest = min(rest, l.spec.config.maxHold-l.client.clock.Since(l.acquireStart))
	}
	return rest
}

// firstDue is the time until a new lease needs attention for the first time.
func (l *Lease) firstDue() time.Duration {
	due := l.span
	if l.spec.config.maxHold > 0 {
		due = min(due, l.spec.config.maxHold-l.client.clock.Since(l.acquireStart))
	}
	if l.renewal.auto {
		due = min(due, l.renewal.next()-l.acquireTook)
	}
	return due
}

// reschedule tells the agenda when the lease needs attention next. The caller holds mu.
func (l *Lease) reschedule() {
	if l.endErr != nil {
		return
	}
	next := l.remaining()
	if l.renewal.auto && !l.renewal.queued {
		next = min(next, l.renewal.next()-l.client.clock.Since(l.renewal.began))
	}
	l.client.scheduler.Move(&l.entry, time.Now().Add(next))
}

// onDue ends the lease if its deadline has passed, and starts an extension if one is due. It does not wait for the
// network.
func (l *Lease) onDue() {
	l.mu.Lock()
	if l.endErr != nil {
		l.mu.Unlock()
		return
	}
	if l.remaining() <= 0 {
		votes, causes := l.expiryCauses()
		l.mu.Unlock()
		l.markLost(votes, causes...)
		return
	}
	due := l.renewal.auto && !l.renewal.queued && l.client.clock.Since(l.renewal.began) >= l.renewal.next()
	if due {
		l.renewal.queued = true
	}
	l.reschedule()
	l.mu.Unlock()
	if due {
		l.client.renewer.enqueue(l)
	}
}

// register adds a new lease to the agenda, and tells the observers of it before any other event of the lease. It returns
// false if the client was closed meanwhile.
func (l *Lease) register(c *acquireCall, res quorum.Result) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.client.scheduler.Add(&l.entry, l.start, time.Now().Add(min(res.Remaining, l.firstDue()))) {
		return false
	}
	c.emitAcquired(l, res)
	return true
}

// expiryCauses says why the lease's time has run out. Often nobody has answered its extensions. The caller holds mu.
func (l *Lease) expiryCauses() (votes []node.Vote, causes []error) {
	why := "its time ran out"
	if stall := l.client.scheduler.LastStall(); stall >= time.Second {
		why += fmt.Sprintf(" while this process was paused for %v", stall.Round(time.Millisecond))
	}
	switch most := l.spec.config.maxHold; {
	case most > 0 && l.client.clock.Since(l.acquireStart) >= most:
		return nil, []error{fmt.Errorf("%w: the maximum hold of %v was reached", ErrLeaseLost, most)}
	case l.renewal.failures > 0:
		return l.renewal.lastVotes, []error{fmt.Errorf("%w: %s, and the last %d extensions had failed", ErrLeaseLost, why, l.renewal.failures), ErrNoQuorum}
	default:
		return nil, []error{fmt.Errorf("%w: %s", ErrLeaseLost, why)}
	}
}
