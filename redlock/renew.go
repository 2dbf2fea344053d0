package redlock

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

// Extend makes the lease last for ttl from now. If masters do not answer, it tries again until the lease is over or ctx
// ends. On success a majority of the masters has extended the lock. The token stays the same. If ttl is shorter than
// what was left, the lease ends earlier, but the lock may stay taken for as long as before.
//
// On failure the lease lasts no longer than before. The error matches
//
//   - ErrLeaseLost if the lease is over,
//   - ErrReleased or ErrClosed if you have released the lock or closed the client,
//   - ErrNoQuorum if too few masters answer,
//   - the error of ctx if that ends first,
//   - ErrInvalid if ttl is below MinDuration or above MaxDuration.
func (l *Lease) Extend(ctx context.Context, ttl time.Duration) (err error) {
	l = l.orNone()
	endCall := l.spec.beginCall(ctx, "Extend", ttl)
	defer func() { endCall(nil, err) }()
	return l.extend(ctx, ttl)
}

// extend is Extend without the witness.
func (l *Lease) extend(ctx context.Context, ttl time.Duration) error {
	if problem := checkDuration("Extend", ttl); problem != "" {
		return invalidError("extend", l.spec.name, "%s", problem)
	}
	l.client.config.warnIfLong(ttl)
	ttl = ttl.Truncate(time.Millisecond)
	var last *Error
	for {
		retry, err := l.extendOnce(ctx, ttl)
		if err == nil || !retry {
			return err
		}
		errors.As(err, &last)
		if !l.client.sleep(ctx, extendRetryDelay(l.spec.config.interval, l.Validity())) {
			causes := []error{ErrClosed}
			if !l.client.isClosed() {
				causes = causesOf(ctx)
			}
			failure := *last // a copy, as observers may have the original
			failure.causes = slices.Concat(causes, last.causes)
			return &failure
		}
	}
}

// extendOnce asks the masters once. retry says whether another attempt may succeed.
func (l *Lease) extendOnce(ctx context.Context, ttl time.Duration) (retry bool, err error) {
	if err := l.beginOp(ctx, "extend"); err != nil {
		return false, err
	}
	x := l.sendExtension(ttl)
	res := x.Wait(ctx)
	if l.client.engine.Reconnect(res) && l.Validity() > 0 {
		x = l.sendExtension(ttl)
		res = x.Wait(ctx)
	}
	return l.finishExtension(ctx, x, res)
}

// sendExtension asks the masters for an extension. The caller has the turn.
func (l *Lease) sendExtension(ttl time.Duration) *quorum.Extension {
	l.shortenDeadline(ttl)
	return l.claim.Extend(ttl)
}

// finishExtension applies the result of an extension, tells the observers, and gives the turn back.
func (l *Lease) finishExtension(ctx context.Context, x *quorum.Extension, res quorum.Result) (retry bool, err error) {
	defer l.endOp()
	defer func() { l.emitExtension(x, res, err) }()
	l.recordExtension(res)
	if res.Won() {
		l.applyExtension(res)
		return false, l.checkHeld("extend")
	}
	return !res.Interrupted && !res.Refuted() && !isPermanent(res), l.handleFailedRound(ctx, "extend", res)
}

// emitExtension tells the observers how an extension has ended. If the lease is over, they know already.
func (l *Lease) emitExtension(x *quorum.Extension, res quorum.Result, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.endErr != nil {
		return
	}
	left := max(0, l.remaining())
	l.emit(func(a Acquisition, now time.Time) Event {
		return ExtendEvent{Acquisition: a, Time: now, Took: now.Sub(x.Began()), Left: left, Votes: l.spec.eventVotes(res), Err: err}
	})
	switch {
	case err == nil:
		l.renewal.atRisk = false
	case l.renewal.auto && !l.renewal.atRisk && left < l.spec.config.ttl/3:
		l.renewal.atRisk = true
		l.emit(func(a Acquisition, now time.Time) Event {
			return RiskEvent{Acquisition: a, Time: now, Left: left, Err: err}
		})
	}
}

// recordExtension counts extensions that failed because too few masters answered. They may explain a later loss.
func (l *Lease) recordExtension(res quorum.Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case res.Won():
		l.renewal.failures, l.renewal.lastVotes = 0, nil
	case !res.Interrupted && !res.Refuted():
		l.renewal.failures++
		l.renewal.lastVotes = res.Votes
	}
}

// shortenDeadline moves the deadline to ttl from now if this is earlier. It comes before the request to the masters. So the
// lease never lasts longer than the last request says, whatever happens to the answers.
func (l *Lease) shortenDeadline(ttl time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if span := l.client.engine.MaxValidity(ttl); span < l.span-l.client.clock.Since(l.start) {
		l.setDeadline(l.client.clock.Now(), span)
	}
}

// setDeadline sets the deadline, and makes sure that the next automatic extension comes earlier. The caller holds mu.
func (l *Lease) setDeadline(start drift.Instant, span time.Duration) {
	l.start, l.span = start, span
	if l.renewal.auto {
		l.renewal.delay = min(l.renewal.delay, l.client.clock.Since(l.renewal.began)+span/3)
	}
	l.reschedule()
}

// applyExtension sets the deadline of a successful extension. If the old deadline has passed meanwhile, the lease stays over.
func (l *Lease) applyExtension(res quorum.Result) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.endErr == nil && l.remaining() > 0 {
		l.setDeadline(res.Start, res.Validity)
	}
}

const (
	// maxInflightRenewals is the maximum number of extensions that are under way. More would not fit into the masters' queues.
	maxInflightRenewals = 2048
	// pollInterval is how long the extender waits for one extension before it looks at the others.
	pollInterval = time.Millisecond
	// minRetryDelay prevents a hot loop if masters fail and the leases are short.
	minRetryDelay = 2 * time.Millisecond
	// repairChecks is how often in each interval a lease checks whether a master needs a repair.
	repairChecks = 4
)

// renewer extends the leases of a client. The agenda puts leases that are due into its line. One goroutine takes all
// of them and asks the masters, so their messages travel together. It ends each extension as soon as it is decided, so
// no lease waits for another. The goroutine exists only while it has work.
type renewer struct {
	mu      sync.Mutex
	queue   []*Lease
	running bool
}

func (r *renewer) enqueue(l *Lease) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queue = append(r.queue, l)
	if !r.running {
		r.running = true
		go r.run()
	}
}

func (r *renewer) run() {
	var inflight []renewalAttempt
	for leases := r.dequeue(0); len(leases)+len(inflight) > 0; leases = r.dequeue(len(inflight)) {
		for _, l := range leases {
			inflight = append(inflight, l.beginRenewal())
		}
		now := time.Now()
		inflight = slices.DeleteFunc(inflight, func(a renewalAttempt) bool { return a.tryFinish(now) })
		if len(inflight) > 0 {
			select {
			case <-inflight[0].extension.Decided():
			case <-time.After(pollInterval):
			}
		}
	}
}

// dequeue returns the leases in line, as many as there is room for. If there are none, and no extension is under way, the
// calling goroutine must end.
func (r *renewer) dequeue(inflight int) []*Lease {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := min(len(r.queue), maxInflightRenewals-inflight)
	r.running = n+inflight > 0
	leases := r.queue[:n:n]
	if r.queue = r.queue[n:]; len(r.queue) == 0 {
		r.queue = nil // otherwise it would keep them in memory
	}
	return leases
}

// renewalState is the state of a lease's automatic extension. The lease's mu guards it.
type renewalState struct {
	auto       bool          // the lease extends itself
	queued     bool          // it is being extended, or waits for that
	began      drift.Instant // when the last extension began or failed
	delay      time.Duration // time from then until the next one
	checksLeft int           // how many checks for repairs are left until then
	failures   int           // how many extensions in a row got too few answers
	lastVotes  []node.Vote   // the answers to the last of them
	atRisk     bool          // the observers know that extensions fail
}

// startRenewing starts automatic extension. The caller holds mu.
func (l *Lease) startRenewing() {
	l.renewal.auto = true
	l.renewal.restart(l.start, l.jitteredInterval(2)) // not from now: slow masters or a fence check may have used most of the TTL
	l.reschedule()
}

// restart starts the delay until the next extension. After 1/16, 1/8, 1/4 and 1/2 of it, the lease checks whether a master
// needs a repair.
func (r *renewalState) restart(from drift.Instant, delay time.Duration) {
	r.began, r.delay, r.checksLeft = from, delay, repairChecks
}

// next is the time from the last extension to the next one, or to the next check for repairs.
func (r *renewalState) next() time.Duration { return r.delay >> r.checksLeft }

// jitteredInterval is the time until the next extension. It is shorter than configured by a random time, up to one divisor-th of
// the jitteredInterval. So leases from the same moment are not extended all at once.
func (l *Lease) jitteredInterval(divisor time.Duration) time.Duration {
	return l.spec.config.interval - l.client.config.rand.Below(l.spec.config.interval/divisor+1)
}

// renewalAttempt is an automatic extension that has begun.
type renewalAttempt struct {
	lease     *Lease
	at        time.Time // when it began, by the time of timers
	began     drift.Instant
	regular   bool              // a regular extension, not only a check for repairs
	extension *quorum.Extension // nil: the masters were not asked
	failed    bool
}

// beginRenewal begins an automatic extension. If it is only time for a check, it extends the lease only if a master needs a
// repair. So if somebody else had a master for a moment, the lease gets this master long before the regular extension.
func (l *Lease) beginRenewal() renewalAttempt {
	x := renewalAttempt{lease: l, at: time.Now(), began: l.client.clock.Now()}
	l.mu.Lock()
	x.regular = l.client.clock.Since(l.renewal.began) >= l.renewal.delay
	wanted := l.renewal.auto && l.remaining() < l.spec.config.ttl // not if it was stopped, or if Extend has made the lease longer
	l.mu.Unlock()
	if wanted && (x.regular || l.claim.NeedsRepair()) {
		x.extension = l.trySendRenewal()
		x.failed = x.extension == nil
	}
	return x
}

// trySendRenewal asks the masters for an automatic extension. It returns nil if the lease is over, or if another operation is
// under way, as other leases must not wait for that.
func (l *Lease) trySendRenewal() *quorum.Extension {
	select {
	case l.opSem <- struct{}{}:
	default:
		return nil
	}
	if l.admitOp("extend") != nil {
		return nil
	}
	return l.sendExtension(l.spec.config.ttl)
}

// tryFinish ends an extension if it is decided, and otherwise returns false. If it has failed, the next one comes sooner, and
// so on until the deadline. Only the deadline or a refusal by the masters ends the lease.
func (a renewalAttempt) tryFinish(now time.Time) bool {
	l := a.lease
	if a.extension != nil {
		if !a.extension.Ready(now.Sub(a.at)) {
			return false
		}
		ctx := context.Background()
		_, err := l.finishExtension(ctx, a.extension, a.extension.Wait(ctx))
		a.failed = err != nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewal.queued = false
	switch {
	case a.failed:
		l.renewal.began, l.renewal.delay, l.renewal.checksLeft = l.client.clock.Now(), extendRetryDelay(l.spec.config.interval, l.remaining()), 0
	case a.regular:
		l.renewal.restart(a.began, l.jitteredInterval(10))
	default:
		l.renewal.checksLeft--
	}
	l.reschedule()
	return true
}

// extendRetryDelay is the delay after a failed extension. remaining is what is left of the lease.
func extendRetryDelay(interval, remaining time.Duration) time.Duration {
	return max(minRetryDelay, min(interval, remaining/8))
}
