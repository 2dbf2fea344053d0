package doctor

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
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

// otherGuardNote is printed if the masters show the guard in use, but the settings do not turn it on.
const otherGuardNote = `note: other clients use the restart guard on these masters, but these settings do not turn it on
  All clients need it, including redlock run. Set REDLOCK_RESTART_GUARD=on, and REDLOCK_MAX_TTL to their WithMaxTTL.
  If they have all stopped using it, set REDLOCK_RESTART_GUARD=off.`

// unguardedNote is a format string that takes the label of a client.
const unguardedNote = `note: these settings turn the restart guard on, but client %q does not use it
  That client trusts a master that is restarted, flushed or replaced by a replica, and can acquire a held lock.
  Give it redlock.WithRestartGuard(true). Only redlock.OpenEnv and this command read REDLOCK_RESTART_GUARD.
`

// firstUseNote is a format string that takes --max-ttl.
const firstUseNote = `note: no client has used the restart guard on this master since it was last empty
  The first one will be granted no lock for up to %v, because a new master looks like one that has lost its locks.
  To take that pause ahead of a deployment, run redlock doctor --wait with these settings.
`

// volatileNote is a format string that takes the names of masters.
const volatileNote = `note: no append-only file is written by %s
  The restart guard makes that safe, but held leases are lost if a majority of the masters restarts at once.
  To keep them, set appendonly yes in the configuration file.
`

// maxTTLNote is a format string that takes the clients' settings.
const maxTTLNote = `note: the clients disagree on WithMaxTTL: %s
  After a restart, a lock that lasts longer than the shortest of them can get a second holder.
  Give all clients the same REDLOCK_MAX_TTL.
`

// printNotes prints the advice that does not affect the exit code of doctor.
func (o *options) printNotes(out io.Writer, s *cli.Survey) {
	var volatile []string
	for i := range s.Nodes {
		h := s.Nodes[i]
		if major, _ := majorVersion(h); major == 6 && o.Endpoints[i].Sentinel != nil {
			fmt.Fprintf(out, sentinelNote, cli.Escape(h.Node))
		}
		if isVolatile(h) && s.IsProtected() {
			volatile = append(volatile, cli.Escape(h.Node))
		}
	}
	if s.Unused {
		fmt.Fprintf(out, firstUseNote, o.MaxTTL)
	}
	switch unguarded := s.UnguardedClient(); {
	case s.IsSlotted():
	case s.WantsGuard && unguarded != nil:
		fmt.Fprintf(out, unguardedNote, unguarded.Label)
	case s.WantsGuard:
	case s.ShowsGuard():
		fmt.Fprintln(out, otherGuardNote)
	default:
		fmt.Fprintln(out, guardNote)
	}
	if len(volatile) > 0 {
		fmt.Fprintf(out, volatileNote, strings.Join(volatile, ", "))
	}
	if mayBeShared(s.Nodes) {
		fmt.Fprintln(out, fenceNote)
	}
	if settings := guardSettings(s.Clients()); len(settings) > 1 && s.UnguardedClient() == nil {
		fmt.Fprintf(out, maxTTLNote, cli.Escape(strings.Join(settings, ", ")))
	}
	for _, w := range o.UnknownVariables() {
		if !w.Misspelled {
			fmt.Fprintf(out, "note: %s\n  %s %s\n", w.Problem, w.Consequence, w.Advice)
		}
	}
}

// mayBeShared reports whether the masters look like servers that were not set up for locks alone.
func mayBeShared(nodes []redlock.NodeHealth) bool {
	return len(nodes) == 1 && nodes[0].Err == nil || slices.ContainsFunc(nodes, mayEvict)
}
