package doctor

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/roster"
)

// diagnoseClients returns the findings about the clients that have used locks within the last minute.
func diagnoseClients(entries []*roster.Entry) (all []finding) {
	for _, e := range roster.Distinct(entries) {
		if e.Mismatch() {
			all = append(all, finding{
				isFailure:   true,
				problem:     fmt.Sprintf("client %q uses other masters: %s", e.Label, strings.Join(e.Nodes, ",")),
				consequence: "It and a client with these masters can hold the same lock at once.",
				advice: "Give all clients the same masters, and add or remove only one per deployment. " +
					"Give unrelated services different key prefixes.",
			})
		}
	}
	isUnguarded := func(e *roster.Entry) bool { return e.Live() && !e.Guarded() }
	if settings := guardSettings(entries); len(settings) > 1 && slices.ContainsFunc(entries, isUnguarded) {
		all = append(all, finding{
			problem:     "the clients disagree on the restart guard: " + strings.Join(settings, ", "),
			consequence: "After a restart, a client without it can acquire a lock that is still held.",
			advice:      "Give all clients the same REDLOCK_RESTART_GUARD and REDLOCK_MAX_TTL.",
		})
	}
	return all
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
	if e.MaxTTL == 0 {
		return "off"
	}
	return e.MaxTTL.String()
}

// printClients prints the configurations of the last day, which includes those of nightly jobs.
func printClients(out io.Writer, entries []*roster.Entry) {
	if len(entries) == 0 {
		return
	}
	rows := [][]string{{"LAST CLIENT", "SEEN", "VERSION", "GUARD", "MASTERS"}}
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
