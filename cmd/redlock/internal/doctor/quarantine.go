package doctor

import (
	"fmt"
	"slices"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/internal/roster"
	"github.com/redquorum/locks/redlock"
)

const lengthenedAdvice = "To end it safely, see docs/operations.md#ending-a-lengthened-quarantine."

// checkQuarantines says when each quarantine ends, and why if that is later than these settings imply.
func checkQuarantines(s *survey) (all []finding) {
	for i, h := range s.Nodes {
		if !isQuarantined(h) {
			continue
		}
		stored := s.Servers[i].Stored
		f := finding{
			severity:    warning,
			problem:     h.Node + " does not vote yet: its quarantine ends within " + cli.FormatDuration(h.Silent),
			consequence: "It may have lost locks in a restart, flush or failover, so it grants none until they have expired.",
			advice:      "Nothing needs repair. Do not restart it: that would start the quarantine over.",
		}
		if len(s.Nodes) > 1 {
			f.advice = "Nothing needs repair. Restart no master until redlock doctor --wait DURATION succeeds."
		}
		_, length := stored.Quarantine()
		switch {
		case s.AwaitsMajority(i):
			f.problem = h.Node + " does not vote: its quarantine cannot end until a majority of the masters answers"
			f.advice = "Bring the other masters back. Do not restart this one: that would start the quarantine over."
		case stored.RunID() != h.ID:
			f.problem += ", counted from when a client with the restart guard reaches it"
		case stored.Unresolved() && length > s.config.MaxTTL+s.config.LagAllowance():
			f.consequence = fmt.Sprintf("%s has lengthened it to %v with a greater WithMaxTTL than the %v of these settings.",
				s.clientWithGreaterMaxTTL(), length, s.config.MaxTTL)
			f.advice = lengthenedAdvice
		case h.Silent > s.config.LongestQuarantine():
			f.advice = "It exceeds twice --max-ttl. " + lengthenedAdvice
		}
		all = append(all, f)
	}
	return all
}

func isQuarantined(h redlock.NodeHealth) bool {
	return h.Err == nil && h.Role != "slave" && h.Silent > 0
}

// clientWithGreaterMaxTTL names the client if it can. The cards are often lost together with the locks.
func (s *survey) clientWithGreaterMaxTTL() string {
	clients := s.Clients()
	if i := slices.IndexFunc(clients, func(e *roster.Entry) bool { return e.MaxTTL > s.config.MaxTTL }); i >= 0 {
		return fmt.Sprintf("Client %q", clients[i].Label)
	}
	return "A client"
}

func checkQuorum(s *survey) []finding {
	if s.outage == nil {
		return nil
	}
	f := finding{
		severity:    failure,
		problem:     "too few masters vote",
		consequence: "No lock can be acquired without a quorum.",
		advice:      "Resolve the problems reported for each master.",
	}
	if quorum.Majority(s.Nodes, func(h redlock.NodeHealth) bool { return h.Votes() || isQuarantined(h) }) {
		f.advice = "Locking resumes by itself when the quarantine ends."
	}
	return []finding{f}
}
