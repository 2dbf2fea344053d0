package redlock

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/quorum"
)

const (
	// logInterval is the minimum time between two log lines that a master has failed.
	logInterval = time.Minute
	// manyFailures in a row get a second log line.
	manyFailures = 10
)

// health logs when masters stop voting, and when they vote again.
type health struct {
	client *Client

	mu      sync.Mutex
	masters []nodeState
	outage  failureStreak // so many masters are ill or silent that there is no quorum
}

// nodeState is what is known of one master.
type nodeState struct {
	failing         failureStreak // it gives no usable answers
	quarantined     failureStreak // it answers, but does not vote for a while
	reachableSince  time.Time     // since when it answers again; zero: it does not, or has never failed
	unresolvedSince time.Time     // since when nobody has told it how long it must be silent
}

func newHealth(c *Client, masters int) *health {
	return &health{client: c, masters: make([]nodeState, masters)}
}

// failureStreak is a series of failures. If one begins soon after the last, neither its beginning nor its end is logged,
// unless it lasts.
type failureStreak struct {
	active atomic.Bool // changed only under the mutex of health

	began      time.Time
	failures   int
	err        error     // the last
	logged     bool      // it was logged
	lastLogged time.Time // when a beginning was last logged
}

// isRelevant reports whether the answer of master i says something about its health. While the master is well, this costs
// next to nothing.
func (h *health) isRelevant(i int, v node.Vote) bool {
	if m := &h.masters[i]; v.Err == nil && !m.failing.active.Load() && !m.quarantined.active.Load() {
		return false
	}
	return v.Restart == nil && !errors.Is(v.Err, node.ErrQueueFull) && !h.client.isClosed()
}

// Observe is called for every answer of a master, to an operation of kind k.
func (h *health) Observe(i int, k node.Kind, v node.Vote) {
	if !h.isRelevant(i, v) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	m := &h.masters[i]
	if answers := v.Err == nil || v.Reason == node.Quarantined; answers != m.reachable() {
		h.setReachable(i, answers, v.Err)
	}
	switch {
	case v.Err != nil && v.Reason != node.Quarantined:
		if m.failing.record(v.Err) || m.failing.logged && m.failing.failures == manyFailures {
			h.logNode(i, slog.LevelWarn, "redlock: a master gives no usable answer", slog.Any("error", v.Err), slog.Int("failures", m.failing.failures))
		}
	case v.Err != nil && (!v.Unresolved || m.resolutionOverdue()):
		if m.unresolvedSince = (time.Time{}); m.quarantined.record(v.Err) {
			h.logNode(i, slog.LevelWarn, "redlock: a master does not vote for a while", slog.Any("reason", v.Err))
		}
	case v.Err == nil && (k == node.Acquire || !h.mayBeQuarantined(m)): // other answers say nothing about its vote
		h.markVoting(i)
	}
	h.updateQuorum()
}

// setReachable notes that master i answers again, or that it no longer does.
func (h *health) setReachable(i int, answers bool, err error) {
	m, now := &h.masters[i], time.Now()
	e := NodeEvent{Node: h.name(i), Time: now, Err: err}
	m.reachableSince = time.Time{}
	if answers {
		m.reachableSince = now
		e.Up, e.Err, e.Down, e.Failures = true, nil, now.Sub(m.failing.began), m.failing.failures
	}
	h.client.emit(context.Background(), func() Event { return e })
}

// markVoting notes that master i votes.
func (h *health) markVoting(i int) {
	m := &h.masters[i]
	m.reachableSince = time.Time{}
	n, wasIll, wasSilent := &m.failing, m.failing.end(), m.quarantined.end()
	if !wasIll {
		n = &m.quarantined
	}
	if wasIll || wasSilent {
		h.logNode(i, slog.LevelInfo, "redlock: a master votes again", slog.Duration("after", time.Since(n.began)), slog.Int("failures", n.failures))
	}
}

// logNode logs something about master i.
func (h *health) logNode(i int, level slog.Level, message string, attrs ...slog.Attr) {
	h.client.log.Log(level, message, append([]slog.Attr{slog.String("node", h.name(i))}, attrs...)...)
}

func (h *health) name(i int) string { return h.client.engine.Nodes()[i].String() }

// reachable reports whether the master gave a usable answer when it was last asked.
func (m *nodeState) reachable() bool { return !m.failing.active.Load() || !m.reachableSince.IsZero() }

// resolutionOverdue reports whether the master still does not know how long it must be silent. It normally learns this within a
// moment.
func (m *nodeState) resolutionOverdue() bool {
	if m.unresolvedSince.IsZero() {
		m.unresolvedSince = time.Now()
	}
	return time.Since(m.unresolvedSince) > 2*time.Second
}

// mayBeQuarantined reports whether a master may have restarted so recently that it does not vote yet.
func (h *health) mayBeQuarantined(m *nodeState) bool {
	since := m.reachableSince
	if m.quarantined.active.Load() && m.quarantined.began.After(since) {
		since = m.quarantined.began
	}
	return h.client.config.guardActive() && time.Since(since) < h.client.config.maxTTL
}

// Failing reports whether master i gives no usable answers.
func (h *health) Failing(i int) bool { return h.masters[i].failing.active.Load() }

// updateQuorum logs when there is no quorum any more, with the reason of each master, and when there is one again. The caller
// holds mu.
func (h *health) updateQuorum() {
	var missing []any
	for i := range h.masters {
		m := &h.masters[i]
		n := &m.failing
		if m.quarantined.active.Load() && m.reachable() {
			n = &m.quarantined
		}
		if n.active.Load() {
			missing = append(missing, slog.Any(h.name(i), n.err))
		}
	}
	up := len(missing) <= len(h.masters)-quorum.Size(len(h.masters))
	if up != h.outage.active.Load() {
		return // nothing has changed
	}
	h.client.emit(context.Background(), func() Event { return QuorumEvent{Time: time.Now(), Up: up} })
	if up {
		if h.outage.end() {
			h.client.log.Log(slog.LevelInfo, "redlock: there is a quorum again", slog.Duration("after", time.Since(h.outage.began)))
		}
	} else if h.outage.record(nil) {
		h.client.log.Log(slog.LevelError, "redlock: no quorum: nothing can be locked until more masters vote", slog.Group("answers", missing...))
	}
}

// record adds a failure. It reports whether to log that the illness has begun.
func (n *failureStreak) record(err error) (tell bool) {
	now := time.Now()
	if !n.active.Load() {
		n.active.Store(true)
		n.began, n.failures, n.logged = now, 0, false
	}
	n.failures++
	n.err = err
	if n.logged || now.Sub(n.lastLogged) < logInterval {
		return false
	}
	n.logged, n.lastLogged = true, now
	return true
}

// end ends the illness, if there is one. It reports whether to log this.
func (n *failureStreak) end() (tell bool) { return n.active.Swap(false) && n.logged }
