package redlock

import (
	"log/slog"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/redisnode"
)

// minGuardedNodes is the number of masters from which the restart guard is on by default. With fewer, one master that does
// not vote would be an outage.
const minGuardedNodes = 3

const guardOffMessage = "redlock: the restart guard is off, because "

// WithRestartGuard sets whether a master that may have forgotten its locks stops voting until they have ended. That is
// a master that has restarted, was flushed, or was a replica until now. Without the guard somebody else could get a
// lock that is held. Default: on if there are three masters or more. It is refused for a single master, as only the
// others know how long its locks last: see WithMaxTTL.
//
// When you start a new set of masters, all of them vote at once. Turn the guard off in tests that flush their masters.
//
// The guard is off for a master that denies INFO or reports no run_id. It is off for all masters if one of them is a
// cluster, or turns out to check hash slots, as many managed services do. The log says so. Behind a proxy that shards
// keys without checking slots, turn it off yourself.
func WithRestartGuard(on bool) ClientOption {
	return clientOption(func(c *clientConfig) { c.guarded = &on })
}

// WithMaxTTL bounds the quarantine of a restarted master; it does not limit any TTL. Default 1 min.
//
// A master that may have lost locks does not vote until those that last up to d have ended. The other masters know when
// that is; if too few of them do, it waits for d. A lock that lasts longer, by its TTL or [WithMinHold], is copied from
// the other masters instead, and blocks only its own name. It can be granted twice if no master that knows it replies
// at that time. The log warns of such locks, once.
func WithMaxTTL(d time.Duration) ClientOption {
	return clientOption(func(c *clientConfig) {
		c.rejectOutOfRange("WithMaxTTL", d)
		c.maxTTL = d
	})
}

// isGuarded reports whether the restart guard is on for this number of masters.
func (c *clientConfig) isGuarded(nodes int) bool {
	if c.guarded != nil {
		return *c.guarded
	}
	return nodes >= minGuardedNodes
}

// completeGuard fills in the default of WithMaxTTL. It returns what is wrong with the settings, or "".
func (c *clientConfig) completeGuard(nodes int) string {
	if !c.isGuarded(nodes) {
		return ""
	}
	if c.maxTTL == 0 {
		c.maxTTL = defaultMaxTTL
	}
	if nodes == 1 {
		return "WithRestartGuard(true) needs more than one master: only the others know what one has forgotten"
	}
	return ""
}

// setGuard makes the restart guard. If it is off, it asks nothing of the masters. lag is how long a master that a
// Sentinel has replaced may still grant locks.
func (c *clientConfig) setGuard(nodes int, slotted bool, lag time.Duration) {
	var maxTTL time.Duration
	switch {
	case !c.isGuarded(nodes):
	case slotted:
		c.currentLogger().Warn(guardOffMessage + redisnode.ErrSlots.Error())
	default:
		maxTTL = c.maxTTL + lag
	}
	c.guard = node.NewRestartGuard(c.prefix, maxTTL)
}

// warnIfLong warns, once, if a lock lasts too long for the restart guard.
func (c *clientConfig) warnIfLong(lasts time.Duration) {
	if c.guardActive() && lasts > c.maxTTL {
		c.warnedLong.Do(func() {
			go c.currentLogger().Warn("redlock: a lock lasts longer than WithMaxTTL; if a majority of the masters restarts at once, it may be granted twice",
				slog.Duration("lasts", lasts), slog.Duration("maxTTL", c.maxTTL))
		})
	}
}

// guardActive reports whether the restart guard is on, and no master has turned out to check hash slots.
func (c *clientConfig) guardActive() bool { return c.guard.Enabled() && !c.servers.FoundSlots() }

// warnUnguarded warns, once for each reason, that the restart guard cannot work.
func (c *clientConfig) warnUnguarded(n *redisnode.Node, reason error) {
	if _, logged := c.warnedUnguarded.LoadOrStore(reason, true); !logged {
		go c.currentLogger().Warn(guardOffMessage+reason.Error(), slog.String("node", n.String()))
	}
}
