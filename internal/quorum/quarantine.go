package quorum

import (
	"context"
	"time"

	"github.com/redquorum/locks/internal/node"
)

const (
	// maxRoundSpan is how long a round may take for its votes to count together. A node that has forgotten locks is silent
	// until they have ended, and the other nodes know when that is. But they do not know a lease whose round is still
	// under way. So their answers count only after the node has been silent for maxRoundSpan.
	maxRoundSpan = time.Second

	// minCheckInterval is the pause before the nodes are asked again what they remember. Each further pause is twice as long.
	minCheckInterval = 3 * time.Millisecond

	// maxTries is how often a node is asked before a quarantine is resolved without it, or copying is abandoned.
	maxTries = 3
)

// SetRestartGuard makes acquires use g: a node that may have forgotten locks is silent until Recall ends that. limit is how long
// Recall waits for answers. Call SetRestartGuard before the first operation.
func (e *Engine) SetRestartGuard(g *node.RestartGuard, timeout time.Duration) {
	e.guard, e.checkTimeout = g, timeout
	g.OnUnresolved = func() { e.ResolveQuarantine() }
}

// AwaitQuarantine waits until Recall is done, but no longer than limit. It returns false if ctx has ended.
func (e *Engine) AwaitQuarantine(ctx context.Context, timeout time.Duration) bool {
	timer := e.getTimer(timeout)
	defer e.putTimer(timer)
	select {
	case <-e.ResolveQuarantine():
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// ResolveQuarantine finds out how long silent nodes must stay silent, and tells them. It does this in the background, and closes
// the channel when all of them that answer know it.
func (e *Engine) ResolveQuarantine() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.resolved == nil && !e.closed {
		e.resolved = make(chan struct{})
		e.inflight++
		go func() {
			defer e.EndOp()
			e.resolveQuarantines()
			e.mu.Lock()
			defer e.mu.Unlock()
			close(e.resolved)
			e.resolved = nil
		}()
	}
	return e.resolved
}

// resolveQuarantines asks the nodes what they remember, and tells the silent ones how long they must stay silent. It repeats
// this until all of them know. If a majority did not answer when it was told, it is told again, as new nodes are known
// to be new only together.
//
// If another client whose clock is ahead noticed the silence, this one cannot know how long it has lasted. So the
// silence begins again, but only after a second or so: the other client needs that time to tell all nodes.
func (e *Engine) resolveQuarantines() {
	resolutions := make([]node.Op, len(e.nodes))
	for delay, incomplete := minCheckInterval, 0; ; {
		start := e.clock.Now()
		res, _ := e.broadcastOnce(context.Background(), e.checkTimeout, func(i int) *node.Op {
			return &node.Op{Kind: node.Check, Guard: e.guard, Floor: start.Wall.UnixMicro(), Expected: resolutions[i].Expected, TTL: resolutions[i].TTL, RestartQuarantine: delay == maxRoundSpan}
		})
		states := newRestartStates(res.Votes, e.clock.Since(start))
		incomplete++
		if states.replies() == len(e.nodes) {
			incomplete = 0
		}
		unresolved, decided, missed := e.prepareResolutions(resolutions, states, incomplete >= maxTries)
		switch {
		case unresolved == 0 && missed < Size(len(e.nodes)):
			return
		case decided == 0:
			select {
			case <-time.After(delay):
				delay = min(2*delay, maxRoundSpan)
			case <-e.draining:
				return
			}
		}
	}
}

// prepareResolutions sets told to what the next Check tells each node, after copying the long locks to it. It returns
// how many quarantines are unresolved, how many of them it has decided, and how many nodes missed their resolution.
func (e *Engine) prepareResolutions(resolutions []node.Op, states restartStates, retried bool) (unresolved, decided, missed int) {
	for i, state := range states.nodes {
		if state == nil && resolutions[i].Expected != "" {
			missed++
			continue
		}
		resolutions[i] = node.Op{}
		if state == nil || !state.Record.Unresolved() {
			continue
		}
		unresolved++
		if left, ok := states.remainingQuarantine(i, retried); ok && e.copyLongLocks(states.nodes, i) {
			resolutions[i] = node.Op{Expected: state.Record, TTL: left}
			decided++
		}
	}
	return unresolved, decided, missed
}
