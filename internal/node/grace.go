package node

import (
	"errors"
	"time"
)

// GracePeriod is how long clients hold their acquires back from a server that may have lost locks, so that the holders
// can reclaim them. See "Reclaiming locks" in docs/design/algorithm.md.
const GracePeriod = time.Second

// ErrGracePeriod means that an acquire was not sent because of the [GracePeriod]. It indicates no failure of the node.
var ErrGracePeriod = errors.New("the server is new or has restarted, so acquires wait about 1s " +
	"(possibly longer behind Sentinel) for holders to reclaim their locks")

// GraceKey returns the key of the grace period.
func (g *RestartGuard) GraceKey() string { return g.siblingKey("grace") }

// Process is the reply to an [Identify].
type Process struct {
	RunID     string        // empty if the server does not tell, and so are the other fields
	Started   time.Time     // on the node's clock, rounded down to the second
	GraceLeft time.Duration // not positive if the grace period is over
	GraceID   int64         // tells its grace periods apart; 0 if it cannot store one, so each Identify reports a new one
}

// Watchable is a [Node] that can report which server process its connection leads to.
type Watchable interface {
	// Watch makes the node report to w, if it has a dedicated connection. Call it before [Node.Serve].
	Watch(w Watcher)
	// Heartbeat asks the node to notice promptly if its server is replaced, although it gets no calls. Repeat it every
	// 100 ms for as long as that matters. It does not block, and never makes a call fail.
	Heartbeat()
}

// Watcher decides what a [Watchable] sends to each server process. The node calls one method at a time.
type Watcher interface {
	// LoginOp returns the [Identify] that each login runs. Unlike the other methods, it may be called at any time.
	LoginOp() *Op
	// Connected takes the reply to that operation. The node sends the resulting calls, for which [Call.Send] has already
	// been called, ahead of all queued ones.
	Connected(p *Process) (first []*Call)
	// NeedsLogin reports whether a heartbeat must log in again, although the connection is healthy.
	NeedsLogin() bool
	// HoldsBack reports whether the node must fail op with [ErrGracePeriod] instead of sending it.
	HoldsBack(op *Op) bool
}
