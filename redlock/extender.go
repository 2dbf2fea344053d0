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
	// together is the maximum number of extensions that are under way. More would not fit into the masters' queues.
	together = 2048
	// glance is how long the extender waits for one extension before it looks at the others.
	glance = time.Millisecond
	// leastRetryPause prevents a hot loop if masters fail and the leases are short.
	leastRetryPause = 2 * time.Millisecond
	// looks is how often in each interval a lease checks whether a master needs a repair.
	looks = 4
)

// extender extends the leases of a client. The agenda puts leases that are due into its line. One goroutine takes all
// of them and asks the masters, so their messages travel together. It ends each extension as soon as it is decided, so
// no lease waits for another. The goroutine exists only while it has work.
type extender struct {
	mu      sync.Mutex
	line    []*Lease
	working bool
}

func (x *extender) add(l *Lease) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.line = append(x.line, l)
	if !x.working {
		x.working = true
		go x.work()
	}
}

func (x *extender) work() {
	var under []dueExtension
	for leases := x.next(0); len(leases)+len(under) > 0; leases = x.next(len(under)) {
		for _, l := range leases {
			under = append(under, l.beginDue())
		}
		now := time.Now()
		under = slices.DeleteFunc(under, func(d dueExtension) bool { return d.end(now) })
		if len(under) > 0 {
			select {
			case <-under[0].asked.Decided():
			case <-time.After(glance):
			}
		}
	}
}

// next returns the leases in line, as many as there is room for. If there are none, and no extension is under way, the
// calling goroutine must end.
func (x *extender) next(under int) []*Lease {
	x.mu.Lock()
	defer x.mu.Unlock()
	n := min(len(x.line), together-under)
	x.working = n+under > 0
	leases := x.line[:n:n]
	if x.line = x.line[n:]; len(x.line) == 0 {
		x.line = nil // otherwise it would keep them in memory
	}
	return leases
}

// renewal is the state of a lease's automatic extension. The lease's mu guards it.
type renewal struct {
	auto    bool          // the lease extends itself
	inLine  bool          // it is being extended, or waits for that
	began   drift.Instant // when the last extension began or failed
	pause   time.Duration // time from then until the next one
	looks   int           // how many checks for repairs are left until then
	vain    int           // how many extensions in a row got too few answers
	answers []node.Vote   // the answers to the last of them
	atRisk  bool          // the observers know that extensions fail
}

// startExtending starts automatic extension. The caller holds mu.
func (l *Lease) startExtending() {
	l.renewal.auto = true
	l.renewal.begin(l.start, l.interval(2)) // not from now: slow masters or a fence check may have used most of the TTL
	l.arm()
}

// begin starts the pause until the next extension. After 1/16, 1/8, 1/4 and 1/2 of it, the lease checks whether a master
// needs a repair.
func (r *renewal) begin(from drift.Instant, pause time.Duration) {
	r.began, r.pause, r.looks = from, pause, looks
}

// next is the time from the last extension to the next one, or to the next check for repairs.
func (r *renewal) next() time.Duration { return r.pause >> r.looks }

// interval is the time until the next extension. It is shorter than configured by a random time, up to one part-th of
// the interval. So leases from the same moment are not extended all at once.
func (l *Lease) interval(part time.Duration) time.Duration {
	return l.target.config.interval - l.client.chance.Below(l.target.config.interval/part+1)
}

// dueExtension is an automatic extension that has begun.
type dueExtension struct {
	lease   *Lease
	at      time.Time // when it began, by the time of timers
	began   drift.Instant
	regular bool              // a regular extension, not only a check for repairs
	asked   *quorum.Extension // nil: the masters were not asked
	failed  bool
}

// beginDue begins an automatic extension. If it is only time for a check, it extends the lease only if a master needs a
// repair. So if somebody else had a master for a moment, the lease gets this master long before the regular extension.
func (l *Lease) beginDue() dueExtension {
	x := dueExtension{lease: l, at: time.Now(), began: l.client.clock.Now()}
	l.mu.Lock()
	x.regular = l.client.clock.Since(l.renewal.began) >= l.renewal.pause
	wanted := l.renewal.auto && l.rest() < l.target.config.ttl // not if it was stopped, or if Extend has made the lease longer
	l.mu.Unlock()
	if wanted && (x.regular || l.claim.NeedsRepair()) {
		x.asked = l.askDue()
		x.failed = x.asked == nil
	}
	return x
}

// askDue asks the masters for an automatic extension. It returns nil if the lease is over, or if another operation is
// under way, as other leases must not wait for that.
func (l *Lease) askDue() *quorum.Extension {
	select {
	case l.turn <- struct{}{}:
	default:
		return nil
	}
	if l.enter("extend") != nil {
		return nil
	}
	return l.ask(l.target.config.ttl)
}

// end ends an extension if it is decided, and otherwise returns false. If it has failed, the next one comes sooner, and
// so on until the deadline. Only the deadline or a refusal by the masters ends the lease.
func (x dueExtension) end(now time.Time) bool {
	l := x.lease
	if x.asked != nil {
		if !x.asked.Ready(now.Sub(x.at)) {
			return false
		}
		ctx := context.Background()
		_, err := l.conclude(ctx, x.asked, x.asked.Wait(ctx))
		x.failed = err != nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.renewal.inLine = false
	switch {
	case x.failed:
		l.renewal.began, l.renewal.pause, l.renewal.looks = l.client.clock.Now(), retryPause(l.target.config.interval, l.rest()), 0
	case x.regular:
		l.renewal.begin(x.began, l.interval(10))
	default:
		l.renewal.looks--
	}
	l.arm()
	return true
}

// retryPause is the pause after a failed extension. rest is what is left of the lease.
func retryPause(interval, rest time.Duration) time.Duration {
	return max(leastRetryPause, min(interval, rest/8))
}
