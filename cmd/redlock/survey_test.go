//go:build unix

package main

import (
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// expectClean checks that doctor prints a note and finds no problem, other than the latency of a busy machine.
func expectClean(t *testing.T, note string, flags ...string) {
	t.Helper()
	code, output, _ := runInProcess(append([]string{"doctor", "--node-timeout", "3s"}, flags...)...)
	slow := strings.Count(output, "takes 100ms or more")
	if code != slow || strings.Count(output, "warning: ") != slow || !strings.Contains(output, "note: "+note) {
		t.Errorf("doctor %q: exit code %d, want 0 and %q:\n%s", flags, code, note, output)
	}
}

// These are the set-ups of the README, on servers that were just started.
func TestDoctor_AcceptsNewGuardedMasters(t *testing.T) {
	urls := redistest.URLs(redistest.Start(t, 3))
	t.Setenv(nodesVariable, strings.Join(urls, ","))
	expectClean(t, "no append-only file")
	expectOutput(t, exitWarnings, "warning: .* writes no append-only file", "doctor", "--restart-guard", "off")
	t.Setenv(nodesVariable, urls[0])
	expectClean(t, "no client has used the restart guard", "--restart-guard", "on", "--max-ttl", "1h")
	expectOutput(t, exitWarnings, "warning: .* writes no append-only file", "doctor")
}

func TestDoctor_KnowsGuardFromMaster(t *testing.T) {
	server := redistest.Start(t, 1)[0]
	t.Setenv(nodesVariable, server.Addr)
	record := func() string { return server.DB.Get(t.Context(), node.RecordKey("lock")).Val() }
	expectOutput(t, 0, "All 1 masters vote.\nnote: .* restart guard", "doctor", "--wait", "30s")
	if record() != "" {
		t.Errorf("doctor has guessed the record %q", record())
	}

	redistest.Eventually(t, "a guarded client starts the quarantine", func() bool {
		runInProcess("doctor", "--wait", "200ms", "--restart-guard", "on", "--max-ttl", "1h")
		return record() != ""
	})
	expectOutput(t, exitFailures, `: in (1h|59m)`, "doctor", "--wait", "1s")
	expectOutput(t, exitFailures, "(?s)does not vote yet.*too few masters vote", "doctor")
	expectOutput(t, exitNoQuorum, ` in (1h|59m)`, "status")
	expectOutput(t, exitFailures, "too few masters vote", "doctor", "--restart-guard", "on")
	expectOutput(t, 0, "^All 1 masters vote.\n$", "doctor", "--wait", "30s", "--restart-guard", "off")

	server.DB.Set(t.Context(), node.RecordKey("lock"), node.Record(record()).RunID(), 0) // the quarantine ends
	expectOutput(t, 0, "All 1 masters vote", "doctor", "--wait", "30s")
	expectClean(t, "other clients use the restart guard")
}
