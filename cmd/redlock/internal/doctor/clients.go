package doctor

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/roster"
)

// checkClientMasters reports the live clients that do not exclude one with these settings.
func checkClientMasters(s *survey) (all []finding) {
	for _, e := range roster.Distinct(s.Clients()) {
		if e.Mismatch() {
			all = append(all, finding{
				severity:    failure,
				problem:     fmt.Sprintf("client %q uses other masters: %s", e.Label, strings.Join(e.Nodes, ",")),
				consequence: "It and a client with these masters can hold the same lock at once.",
				advice: "Give all clients the same masters and databases, and add or remove only one per deployment. " +
					"Give unrelated services different key prefixes.",
			})
		}
	}
	return all
}

func checkClientGuards(s *survey) []finding {
	settings := guardSettings(s.Clients())
	if len(settings) < 2 || s.UnguardedClient() == nil {
		return nil
	}
	return []finding{{
		severity:    warning,
		problem:     "the clients disagree on the restart guard: " + strings.Join(settings, ", "),
		consequence: "After a restart, a client without it can acquire a lock that is still held.",
		advice:      "Give all clients the same REDLOCK_RESTART_GUARD and REDLOCK_MAX_TTL.",
	}}
}

// noteMaxTTL is no warning, because the cards do not show whether any lock outlasts the shortest setting.
func noteMaxTTL(s *survey) []finding {
	settings := guardSettings(s.Clients())
	if len(settings) < 2 || s.UnguardedClient() != nil {
		return nil
	}
	return []finding{{
		problem:     "the clients disagree on WithMaxTTL: " + strings.Join(settings, ", "),
		consequence: "A quarantine lasts for the longest, and may not protect a lock that outlasts the shortest.",
		advice:      "Give all clients the same REDLOCK_MAX_TTL.",
	}}
}

// guardSettings describes each setting of the restart guard that a live client has.
func guardSettings(entries []*roster.Entry) (settings []string) {
	seen := map[time.Duration]bool{}
	for _, e := range entries {
		if e.Live() && !seen[e.MaxTTL] {
			seen[e.MaxTTL] = true
			settings = append(settings, fmt.Sprintf("%s in %q", formatGuard(e), e.Label))
		}
	}
	return settings
}

// formatGuard returns the WithMaxTTL of e, or "off".
func formatGuard(e *roster.Entry) string {
	if !e.Guarded() {
		return "off"
	}
	return e.MaxTTL.String()
}

// printClients prints the configurations of the last day, which includes those of nightly jobs.
func printClients(out io.Writer, entries []*roster.Entry) {
	if len(entries) == 0 {
		return
	}
	rows := [][]string{{"LAST CLIENT", "SEEN", "VERSION", "QUARANTINE", "MASTERS"}}
	for _, e := range roster.Distinct(entries) {
		masters := strings.Join(e.Nodes, ",")
		if e.Disjoint {
			masters += " (mismatch)"
		}
		seen := e.Age.Round(time.Second).String() + " ago"
		rows = append(rows, []string{e.Label, seen, cmp.Or(e.Version, "-"), formatGuard(e), masters})
	}
	_ = cli.WriteTable(out, rows) // as for the rest of the report
}
