package doctor

import (
	"fmt"
	"slices"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/redlock"
)

func checkMasterCount(s *survey) []finding {
	n := len(s.Nodes)
	if n%2 == 1 {
		return nil
	}
	return []finding{{
		severity:    warning,
		problem:     fmt.Sprintf("there are %d masters", n),
		consequence: fmt.Sprintf("They tolerate no more failures than %d would.", n-1),
		advice:      "Use 3 or 5 masters.",
	}}
}

// checkSettings reports what the library would log about the settings.
func checkSettings(s *survey) (all []finding) {
	for _, w := range append(s.config.Warnings(s.config.Endpoints), env.PrefixWarnings(s.config.Prefix)...) {
		all = append(all, finding{warning, w.Problem, w.Consequence, w.Advice})
	}
	return all
}

// maxTTLCost follows any advice to raise WithMaxTTL, which is given only for one or two masters.
const maxTTLCost = "Each restart stops all locking for as long as REDLOCK_MAX_TTL."

// checkTTL reports a TTL that outlasts a quarantine.
func checkTTL(s *survey) []finding {
	name, ttl := "TTL", s.config.TTL
	if ttl == 0 {
		name, ttl = "default TTL", cli.DefaultTTL
	}
	if ttl <= s.config.MaxTTL || !s.WantsGuard || s.IsSlotted() {
		return nil
	}
	f := finding{
		severity:    warning,
		problem:     fmt.Sprintf("the %s of %v exceeds the maximum TTL of %v", name, ttl, s.config.MaxTTL),
		consequence: "A quarantine can end before a lock with that TTL does, so a restart can give it two holders.",
		advice:      fmt.Sprintf("Set REDLOCK_TTL=%v, or raise REDLOCK_MAX_TTL to %v for all clients. "+maxTTLCost, s.config.MaxTTL, ttl),
	}
	if s.copiesLongLocks() {
		f.advice = "Keep REDLOCK_MAX_TTL, as raising it lengthens quarantines: see docs/operations.md#choosing-withmaxttl."
	}
	switch {
	case len(s.Nodes) > 1:
		f.severity = note
		f.consequence = "Such a lock is protected against a loss of data only while another master that has it can be reached."
	case s.config.TTL == 0 && s.config.Name("REDLOCK_MAX_TTL") == "--max-ttl":
		f.severity = note // flags stand for options in the clients' code, and there is none for their TTL
	}
	return []finding{f}
}

// copiesLongLocks reports whether a quorum remains during a restart, so that WithMaxTTL need not cover every TTL.
func (s *survey) copiesLongLocks() bool { return len(s.Nodes) >= 3 }

func checkSlots(s *survey) []finding {
	i := slices.IndexFunc(s.Nodes, func(h redlock.NodeHealth) bool { return h.Slotted })
	if i < 0 || !s.WantsGuard {
		return nil
	}
	return []finding{{
		severity:    warning,
		problem:     "the restart guard is off, because " + s.Nodes[i].Node + " checks hash slots",
		consequence: "A master that loses its data is not quarantined, so a lock can be granted twice.",
		advice:      "Enforce fencing tokens, and set " + env.RestartGuard + "=off to accept the risk.",
	}}
}

// noteVariables reports the variables that are probably the user's own.
func noteVariables(s *survey) (all []finding) {
	for _, w := range s.config.UnknownVariables() {
		if !w.Misspelled {
			all = append(all, finding{note, w.Problem, w.Consequence, w.Advice})
		}
	}
	return all
}
