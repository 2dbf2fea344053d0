package doctor

import (
	"fmt"
	"slices"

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
