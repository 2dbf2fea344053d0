package main

import (
	"fmt"
	"io"
	"slices"

	"github.com/redquorum/locks/internal/env"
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

// printNotes prints the advice that does not affect the exit code of doctor. nodes[i] is the health of masters[i].
func printNotes(out io.Writer, masters []env.Master, nodes []redlock.NodeHealth) {
	for i := range nodes {
		if major, _ := majorVersion(nodes[i]); major == 6 && masters[i].Sentinel != nil {
			fmt.Fprintf(out, sentinelNote, escape(nodes[i].Node))
		}
	}
	if mayBeShared(nodes) {
		fmt.Fprintln(out, fenceNote)
	}
}

// mayBeShared reports whether the masters look like servers that were not set up for locks alone.
func mayBeShared(nodes []redlock.NodeHealth) bool {
	return len(nodes) == 1 && nodes[0].Err == nil || slices.ContainsFunc(nodes, mayEvict)
}
