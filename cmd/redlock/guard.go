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

// plan says when the command must end. This depends on what is left of its lease.
type plan struct {
	grace     time.Duration // from TERM to KILL, if the lease is running out
	margin    time.Duration // from KILL to the end of the lease
	killAfter time.Duration // from TERM to KILL, if the lease goes on
	hold      time.Duration // TERM when the lock was held for this long; 0: no limit
}

// newPlan fits the time between TERM and KILL into the lease.
//
// Extensions begin every ttl/3, so about ttl·2/3 is left when the first of them fails. TERM comes when ttl/3 is left.
// So the masters have as much time to come back as the command has to end. The margin is for the time from the decision
// to kill until the command is gone: on a busy machine that may take a while.
func newPlan(ttl, killAfter, maxHold time.Duration) plan {
	p := plan{
		grace:     min(killAfter, ttl/3),
		margin:    min(max(50*time.Millisecond, ttl/50), ttl/10),
		killAfter: killAfter,
	}
	if maxHold > 0 { // the end is known from the start, so the command can have all of killAfter
		p.margin = min(p.margin, maxHold/10)
		p.grace = min(p.grace, maxHold/3)
		p.hold = maxHold - p.margin - p.tick() - min(killAfter, maxHold/2)
	}
	return p
}

// tick is the time between two looks at the lease. It is so short that KILL uses up half of its margin at most.
func (p plan) tick() time.Duration { return min(p.margin/2, 100*time.Millisecond) }

// action is what has to happen to the command.
type action int

const (
	carryOn action = iota
	ask            // TERM
	kill
)

// next decides what to do. left is what is left of the lease, held is how long the command has had the lock, and asked
// is how long ago it got TERM, or negative if it has not.
func (p plan) next(left, held, asked time.Duration) action {
	switch {
	case left <= p.margin, asked >= p.killAfter:
		return kill
	case asked >= 0:
		return carryOn
	case left <= p.margin+p.grace, p.hold > 0 && held >= p.hold:
		return ask
	default:
		return carryOn
	}
}

// guard makes sure that the command does not outlive the lease (I4).
//
// It polls, for two reasons: an extension moves the end of the lease at any time, and timers stand still while the
// machine is suspended. Validity takes both into account.
type guard struct {
	lease    *redlock.Lease
	child    *child
	plan     plan
	acquired time.Time

	told  bool      // the command got a termination signal
	asked time.Time // when TERM was sent; zero: not yet
	why   error     // why the command had to end, or may not have been alone
}

// leftoverPollInterval is how often the guard checks whether leftover processes have exited.
const leftoverPollInterval = 20 * time.Millisecond

// wait passes signals on until the command has ended and its leftover processes have had their grace period. It writes
// nothing to stderr, as that could block while the lease runs out.
func (g *guard) wait(signals <-chan os.Signal) ending {
	end := g.waitForCommand(signals)
	if (g.told || end.by != 0) && g.asked.IsZero() {
		// Not earlier: a running command may relay signals to the groups it has created, which would get them twice.
		g.child.signalOtherGroups(syscall.SIGTERM)
	}
	g.waitForLeftovers(signals)
	if g.lease.Validity() == 0 { // the lease has ended first, so the command may not have been alone
		g.blame()
	}
	return end
}

func (g *guard) waitForCommand(signals <-chan os.Signal) ending {
	ticker := time.NewTicker(g.plan.tick())
	defer ticker.Stop()
	over := g.lease.Context().Done()
	for {
		select {
		case end := <-g.child.exited:
			return end
		case sig := <-signals:
			g.child.signal(sig)
			g.told = g.told || slices.Contains(forwarded, sig)
		case <-over:
			over = nil
			g.look()
		case <-ticker.C:
			g.look()
			g.child.foreground()
		}
	}
}

// waitForLeftovers gives the processes that outlive the command killAfter to finish, or less if the lease ends sooner.
func (g *guard) waitForLeftovers(signals <-chan os.Signal) {
	ticker := time.NewTicker(min(g.plan.tick(), leftoverPollInterval))
	defer ticker.Stop()
	for start := time.Now(); time.Since(start) < g.plan.killAfter && g.child.hasLeftovers(); {
		g.look()
		select {
		case sig := <-signals:
			if slices.Contains(forwarded, sig) {
				g.child.signal(sig)
				g.child.signalOtherGroups(sig)
			}
		case <-g.lease.Context().Done():
			return
		case <-ticker.C:
		}
	}
}

// look does what is due now. It may repeat a step: KILL is sent until the command is gone.
func (g *guard) look() {
	asked := time.Duration(-1)
	if !g.asked.IsZero() {
		asked = time.Since(g.asked)
	}
	switch g.plan.next(g.lease.Validity(), time.Since(g.acquired), asked) {
	case ask:
		g.child.signal(syscall.SIGTERM)
		g.child.signalOtherGroups(syscall.SIGTERM)
		g.asked = time.Now()
		g.blame()
	case kill:
		g.child.kill()
		g.blame()
	case carryOn:
	}
}

// blame notes why the command has to end, unless there is a reason already.
func (g *guard) blame() {
	switch {
	case g.why != nil:
	case g.lease.Validity() == 0:
		<-g.lease.Context().Done() // it ends at the same time, or a moment later
		g.why = context.Cause(g.lease.Context())
	case g.plan.hold > 0 && time.Since(g.acquired) >= g.plan.hold:
		g.why = fmt.Errorf("hold %q: the maximum hold was reached, so the command was ended", g.lease.Name())
	default:
		g.why = fmt.Errorf("hold %q: the lease was not extended in time, so the command was ended", g.lease.Name())
	}
}
