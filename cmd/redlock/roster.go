package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/roster"
)

// diagnoseClients returns the findings about the clients that have used locks within the last minute.
func diagnoseClients(entries []*roster.Entry) (all []finding) {
	var maxTTLs []time.Duration
	var guards []string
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
		if e.Live() && !slices.Contains(maxTTLs, e.MaxTTL) {
			maxTTLs, guards = append(maxTTLs, e.MaxTTL), append(guards, fmt.Sprintf("%s in %q", formatGuard(e), e.Label))
		}
	}
	if len(guards) > 1 {
		all = append(all, finding{
			problem:     "the clients disagree on the restart guard: " + strings.Join(guards, ", "),
			consequence: "After a restart, the client with the weakest setting can acquire a lock that is still held.",
			advice:      "Give all clients the same REDLOCK_RESTART_GUARD and REDLOCK_MAX_TTL.",
		})
	}
	return all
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
	_ = writeTable(out, rows) // as for the rest of the report
}
