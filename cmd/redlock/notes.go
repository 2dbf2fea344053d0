package main

import (
	"fmt"
	"io"
	"slices"

	"github.com/redquorum/locks/redlock"
)

// fenceNote warns of the memory that fence counters use.
const fenceNote = `note: each lock name leaves a fence counter for 7 days
  On a Redis that also holds other data, many distinct names can fill the memory or evict a cache.
  If names are rarely reused, set redlock.WithFenceIdleTTL(time.Hour) in your services.`

// sentinelNote is a format string that takes the name of a master.
const sentinelNote = `note: %s runs Redis 6 behind Sentinel
  Redis 6 does not apply min-replicas-to-write to scripts, so a replaced master can keep granting locks.
  Upgrade to Redis 7 or later, or Valkey.
`

// guardNote recommends the restart guard where it is off by default.
const guardNote = `note: the restart guard is off
  A master that is restarted, flushed or replaced by a replica can grant a held lock again.
  Set REDLOCK_RESTART_GUARD=on and REDLOCK_MAX_TTL to your longest TTL, to pause locking for that long instead.`

// printNotes prints the advice that does not affect the exit code of doctor.
func (c *clientConfig) printNotes(out io.Writer, nodes []redlock.NodeHealth) {
	for i := range nodes {
		if major, _ := majorVersion(nodes[i]); major == 6 && c.masters[i].Sentinel != nil {
			fmt.Fprintf(out, sentinelNote, escape(nodes[i].Node))
		}
	}
	if !c.wantsRestartGuard() && !slices.ContainsFunc(nodes, func(h redlock.NodeHealth) bool { return h.Slotted }) {
		fmt.Fprintln(out, guardNote)
	}
	if mayBeShared(nodes) {
		fmt.Fprintln(out, fenceNote)
	}
}

// mayBeShared reports whether the masters look like servers that were not set up for locks alone.
func mayBeShared(nodes []redlock.NodeHealth) bool {
	return len(nodes) == 1 && nodes[0].Err == nil || slices.ContainsFunc(nodes, mayEvict)
}
