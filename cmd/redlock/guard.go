package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/redquorum/locks/redlock"
)

// stopPolicy says when the command must end. This depends on what is left of its lease.
type stopPolicy struct {
	grace     time.Duration // from TERM to KILL, if the lease is running out
	margin    time.Duration // from KILL to the end of the lease
	killAfter time.Duration // from TERM to KILL, if the lease goes on
	termAfter time.Duration // TERM when the lock was held for this long; 0: no limit
}

// newStopPolicy fits the time between TERM and KILL into the lease.
//
// Extensions begin every ttl/3, so about ttl·2/3 is left when the first of them fails. TERM comes when ttl/3 is left.
// So the masters have as much time to come back as the command has to end. The margin is for the time from the decision
// to kill until the command is gone: on a busy machine that may take a while.
func newStopPolicy(ttl, killAfter, maxHold time.Duration) stopPolicy {
	p := stopPolicy{
		grace:     min(killAfter, ttl/3),
		margin:    min(max(50*time.Millisecond, ttl/50), ttl/10),
		killAfter: killAfter,
	}
	if maxHold > 0 { // the end is known from the start, so the command can have all of killAfter
		p.margin = min(p.margin, maxHold/10)
		p.grace = min(p.grace, maxHold/3)
		p.termAfter = maxHold - p.margin - p.pollInterval() - min(killAfter, maxHold/2)
	}
	return p
}

// pollInterval is the time between two looks at the lease. It is so short that KILL uses up half of its margin at most.
func (p stopPolicy) pollInterval() time.Duration { return min(p.margin/2, 100*time.Millisecond) }

// action is what has to happen to the command.
type action int

const (
	actionNone      action = iota
	actionTerminate        // TERM
	actionKill
)

// nextAction decides what to do. left is what is left of the lease, held is how long the command has had the lock, and asked
// is how long ago it got TERM, or negative if it has not.
func (p stopPolicy) nextAction(validity, held, sinceTerm time.Duration) action {
	switch {
	case validity <= p.margin, sinceTerm >= p.killAfter:
		return actionKill
	case sinceTerm >= 0:
		return actionNone
	case validity <= p.margin+p.grace, p.termAfter > 0 && held >= p.termAfter:
		return actionTerminate
	default:
		return actionNone
	}
}

// watchdog makes sure that the command does not outlive the lease (I4).
//
// It polls, for two reasons: an extension moves the end of the lease at any time, and timers stand still while the
// machine is suspended. Validity takes both into account.
type watchdog struct {
	lease    *redlock.Lease
	child    *child
	policy   stopPolicy
	acquired time.Time

	signaled bool      // the command got a termination signal
	termSent time.Time // when TERM was sent; zero: not yet
	cause    error     // why the command had to end, or may not have been alone
}

// leftoverPollInterval is how often the guard checks whether leftover processes have exited.
const leftoverPollInterval = 20 * time.Millisecond

// wait passes signals on until the command has ended and its leftover processes have had their grace period. It writes
// nothing to stderr, as that could block while the lease runs out.
func (w *watchdog) wait(signals <-chan os.Signal) exitStatus {
	status := w.waitForCommand(signals)
	if (w.signaled || status.signal != 0) && w.termSent.IsZero() {
		// Not earlier: a running command may relay signals to the groups it has created, which would get them twice.
		w.child.signalOtherGroups(syscall.SIGTERM)
	}
	w.waitForLeftovers(signals)
	if w.lease.Validity() == 0 { // the lease has ended first, so the command may not have been alone
		w.recordCause()
	}
	return status
}

func (w *watchdog) waitForCommand(signals <-chan os.Signal) exitStatus {
	ticker := time.NewTicker(w.policy.pollInterval())
	defer ticker.Stop()
	leaseDone := w.lease.Context().Done()
	for {
		select {
		case status := <-w.child.exited:
			return status
		case sig := <-signals:
			w.child.signal(sig)
			w.signaled = w.signaled || slices.Contains(terminationSignals, sig)
		case <-leaseDone:
			leaseDone = nil
			w.enforcePolicy()
		case <-ticker.C:
			w.enforcePolicy()
			w.child.foregroundIfStopped()
		}
	}
}

// waitForLeftovers gives the processes that outlive the command killAfter to finish, or less if the lease ends sooner.
func (w *watchdog) waitForLeftovers(signals <-chan os.Signal) {
	ticker := time.NewTicker(min(w.policy.pollInterval(), leftoverPollInterval))
	defer ticker.Stop()
	for start := time.Now(); time.Since(start) < w.policy.killAfter && w.child.hasLeftovers(); {
		w.enforcePolicy()
		select {
		case sig := <-signals:
			if slices.Contains(terminationSignals, sig) {
				w.child.signal(sig)
				w.child.signalOtherGroups(sig)
			}
		case <-w.lease.Context().Done():
			return
		case <-ticker.C:
		}
	}
}

// enforcePolicy does what is due now. It may repeat a step: KILL is sent until the command is gone.
func (w *watchdog) enforcePolicy() {
	sinceTerm := time.Duration(-1)
	if !w.termSent.IsZero() {
		sinceTerm = time.Since(w.termSent)
	}
	switch w.policy.nextAction(w.lease.Validity(), time.Since(w.acquired), sinceTerm) {
	case actionTerminate:
		w.child.signal(syscall.SIGTERM)
		w.child.signalOtherGroups(syscall.SIGTERM)
		w.termSent = time.Now()
		w.recordCause()
	case actionKill:
		w.child.kill()
		w.recordCause()
	case actionNone:
	}
}

// recordCause notes why the command has to end, unless there is a reason already.
func (w *watchdog) recordCause() {
	switch {
	case w.cause != nil:
	case w.lease.Validity() == 0:
		<-w.lease.Context().Done() // it ends at the same time, or a moment later
		w.cause = context.Cause(w.lease.Context())
	case w.policy.termAfter > 0 && time.Since(w.acquired) >= w.policy.termAfter:
		w.cause = fmt.Errorf("hold %q: the maximum hold was reached, so the command was ended", w.lease.Name())
	default:
		w.cause = fmt.Errorf("hold %q: the lease was not extended in time, so the command was ended", w.lease.Name())
	}
}
