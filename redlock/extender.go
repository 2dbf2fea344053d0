package redlock

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/redquorum/locks/internal/drift"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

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

func (x *renewer) enqueue(l *Lease) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.queue = append(x.queue, l)
	if !x.running {
		x.running = true
		go x.run()
	}
}

func (x *renewer) run() {
	var under []renewalAttempt
	for leases := x.dequeue(0); len(leases)+len(under) > 0; leases = x.dequeue(len(under)) {
		for _, l := range leases {
			under = append(under, l.beginRenewal())
		}
		now := time.Now()
		under = slices.DeleteFunc(under, func(d renewalAttempt) bool { return d.tryFinish(now) })
		if len(under) > 0 {
			select {
			case <-under[0].extension.Decided():
			case <-time.After(pollInterval):
			}
		}
	}
}

// dequeue returns the leases in line, as many as there is room for. If there are none, and no extension is under way, the
// calling goroutine must end.
func (x *renewer) dequeue(under int) []*Lease {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := min(len(x.queue), maxInflightRenewals-under)
	x.running = n+under > 0
	leases := x.queue[:n:n]
	if x.queue = x.queue[n:]; len(x.queue) == 0 {
		x.queue = nil // otherwise it would keep them in memory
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

// restart starts the pause until the next extension. After 1/16, 1/8, 1/4 and 1/2 of it, the lease checks whether a master
// needs a repair.
func (r *renewalState) restart(from drift.Instant, pause time.Duration) {
	r.began, r.delay, r.checksLeft = from, pause, repairChecks
}

// next is the time from the last extension to the next one, or to the next check for repairs.
func (r *renewalState) next() time.Duration { return r.delay >> r.checksLeft }

// jitteredInterval is the time until the next extension. It is shorter than configured by a random time, up to one part-th of
// the jitteredInterval. So leases from the same moment are not extended all at once.
func (l *Lease) jitteredInterval(part time.Duration) time.Duration {
	return l.spec.config.interval - l.client.rand.Below(l.spec.config.interval/part+1)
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
func (x renewalAttempt) tryFinish(now time.Time) bool {
	l := x.lease
	if x.extension != nil {
		if !x.extension.Ready(now.Sub(x.at)) {
			return false
		}
		ctx := context.Background()
		_, err := l.finishExtension(ctx, x.extension, x.extension.Wait(ctx))
		x.failed = err != nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewal.queued = false
	switch {
	case x.failed:
		l.renewal.began, l.renewal.delay, l.renewal.checksLeft = l.client.clock.Now(), extendRetryDelay(l.spec.config.interval, l.remaining()), 0
	case x.regular:
		l.renewal.restart(x.began, l.jitteredInterval(10))
	default:
		l.renewal.checksLeft--
	}
	l.reschedule()
	return true
}

// extendRetryDelay is the pause after a failed extension. rest is what is left of the lease.
func extendRetryDelay(interval, rest time.Duration) time.Duration {
	return max(minRetryDelay, min(interval, rest/8))
}
