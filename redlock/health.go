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
	// quiet is the minimum time between two log lines that a master has failed.
	quiet = time.Minute
	// manyFailures in a row get a second log line.
	manyFailures = 10
)

// health logs when masters stop voting, and when they vote again.
type health struct {
	client *Client

	mu      sync.Mutex
	masters []condition
	outage  illness // so many masters are ill or silent that there is no quorum
}

// condition is what is known of one master.
type condition struct {
	ill    illness   // it gives no usable answers
	silent illness   // it answers, but does not vote for a while
	back   time.Time // since when it answers again; zero: it does not, or has never failed
	met    time.Time // since when nobody has told it how long it must be silent
}

func newHealth(c *Client, masters int) *health {
	return &health{client: c, masters: make([]condition, masters)}
}

// illness is a series of failures. If one begins soon after the last, neither its beginning nor its end is logged,
// unless it lasts.
type illness struct {
	lasts atomic.Bool // changed only under the mutex of health

	began    time.Time
	failures int
	err      error     // the last
	told     bool      // it was logged
	spoke    time.Time // when a beginning was last logged
}

// isNews reports whether the answer of master i says something about its health. While the master is well, this costs
// next to nothing.
func (h *health) isNews(i int, v node.Vote) bool {
	if m := &h.masters[i]; v.Err == nil && !m.ill.lasts.Load() && !m.silent.lasts.Load() {
		return false
	}
	return v.Restart == nil && !errors.Is(v.Err, node.ErrQueueFull) && !h.client.isClosed()
}

// hear is called for every answer of a master, to an operation of kind k.
func (h *health) hear(i int, k node.Kind, v node.Vote) {
	if !h.isNews(i, v) {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	m := &h.masters[i]
	if answers := v.Err == nil || v.Reason == node.Quarantined; answers != m.answers() {
		h.turn(i, answers, v.Err)
	}
	switch {
	case v.Err != nil && v.Reason != node.Quarantined:
		if m.ill.count(v.Err) || m.ill.told && m.ill.failures == manyFailures {
			h.write(i, slog.LevelWarn, "redlock: a master gives no usable answer", slog.Any("error", v.Err), slog.Int("failures", m.ill.failures))
		}
	case v.Err != nil && (!v.Unresolved || m.isLate()):
		if m.met = (time.Time{}); m.silent.count(v.Err) {
			h.write(i, slog.LevelWarn, "redlock: a master does not vote for a while", slog.Any("reason", v.Err))
		}
	case v.Err == nil && (k == node.Acquire || !h.mayBeSilent(m)): // other answers say nothing about its vote
		h.recover(i)
	}
	h.look()
}

// turn notes that master i answers again, or that it no longer does.
func (h *health) turn(i int, answers bool, err error) {
	m, now := &h.masters[i], time.Now()
	e := NodeEvent{Node: h.name(i), Time: now, Err: err}
	m.back = time.Time{}
	if answers {
		m.back = now
		e.Up, e.Err, e.Down, e.Failures = true, nil, now.Sub(m.ill.began), m.ill.failures
	}
	h.client.tell(context.Background(), func() Event { return e })
}

// recover notes that master i votes.
func (h *health) recover(i int) {
	m := &h.masters[i]
	m.back = time.Time{}
	n, wasIll, wasSilent := &m.ill, m.ill.end(), m.silent.end()
	if !wasIll {
		n = &m.silent
	}
	if wasIll || wasSilent {
		h.write(i, slog.LevelInfo, "redlock: a master votes again", slog.Duration("after", time.Since(n.began)), slog.Int("failures", n.failures))
	}
}

// write logs something about master i.
func (h *health) write(i int, level slog.Level, message string, attrs ...slog.Attr) {
	h.client.journal.write(level, message, append([]slog.Attr{slog.String("node", h.name(i))}, attrs...)...)
}

func (h *health) name(i int) string { return h.client.engine.Nodes()[i].String() }

// answers reports whether the master gave a usable answer when it was last asked.
func (m *condition) answers() bool { return !m.ill.lasts.Load() || !m.back.IsZero() }

// isLate reports whether the master still does not know how long it must be silent. It normally learns this within a
// moment.
func (m *condition) isLate() bool {
	if m.met.IsZero() {
		m.met = time.Now()
	}
	return time.Since(m.met) > 2*time.Second
}

// mayBeSilent reports whether a master may have restarted so recently that it does not vote yet.
func (h *health) mayBeSilent(m *condition) bool {
	since := m.back
	if m.silent.lasts.Load() && m.silent.began.After(since) {
		since = m.silent.began
	}
	return h.client.config.guardActive() && time.Since(since) < h.client.config.maxTTL
}

// isIll reports whether master i gives no usable answers.
func (h *health) isIll(i int) bool { return h.masters[i].ill.lasts.Load() }

// look logs when there is no quorum any more, with the reason of each master, and when there is one again. The caller
// holds mu.
func (h *health) look() {
	var missing []any
	for i := range h.masters {
		m := &h.masters[i]
		n := &m.ill
		if m.silent.lasts.Load() && m.answers() {
			n = &m.silent
		}
		if n.lasts.Load() {
			missing = append(missing, slog.Any(h.name(i), n.err))
		}
	}
	up := len(missing) <= len(h.masters)-quorum.Size(len(h.masters))
	if up != h.outage.lasts.Load() {
		return // nothing has changed
	}
	h.client.tell(context.Background(), func() Event { return QuorumEvent{Time: time.Now(), Up: up} })
	if up {
		if h.outage.end() {
			h.client.journal.write(slog.LevelInfo, "redlock: there is a quorum again", slog.Duration("after", time.Since(h.outage.began)))
		}
	} else if h.outage.count(nil) {
		h.client.journal.write(slog.LevelError, "redlock: no quorum: nothing can be locked until more masters vote", slog.Group("answers", missing...))
	}
}

// count adds a failure. It reports whether to log that the illness has begun.
func (n *illness) count(err error) (tell bool) {
	now := time.Now()
	if !n.lasts.Load() {
		n.lasts.Store(true)
		n.began, n.failures, n.told = now, 0, false
	}
	n.failures++
	n.err = err
	if n.told || now.Sub(n.spoke) < quiet {
		return false
	}
	n.told, n.spoke = true, now
	return true
}

// end ends the illness, if there is one. It reports whether to log this.
func (n *illness) end() (tell bool) { return n.lasts.Swap(false) && n.told }
