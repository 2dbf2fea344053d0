//go:build unix

package main

import (
	"strings"
	"testing"
	"time"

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
	expectOutput(t, 0, "The master votes.\nnote: .* restart guard", "doctor", "--wait", "30s")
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
	expectOutput(t, 0, "^The master votes.\n$", "doctor", "--wait", "30s", "--restart-guard", "off")

	server.DB.Set(t.Context(), node.RecordKey("lock"), node.Record(record()).RunID(), 0) // the quarantine ends
	expectOutput(t, 0, "The master votes", "doctor", "--wait", "30s")
	expectClean(t, "other clients use the restart guard")
}

// The record of a trial outlives a failover, but no client is left to start or end a quarantine.
func TestStatus_BelievesCardsAfterFailover(t *testing.T) {
	server := redistest.Start(t, 1, "--appendonly", "yes")[0]
	t.Setenv(nodesVariable, server.Addr)
	failOver := func() { server.DB.Set(t.Context(), node.RecordKey("lock"), strings.Repeat("f", 40), 0) }
	expectOutput(t, 0, "", "run", "--restart-guard", "on", "--max-ttl", "1s", "--wait", "0", "job", "--", "true")
	failOver()
	t.Setenv("REDLOCK_MAX_TTL", "1h")
	expectOutput(t, exitNoQuorum, ` in (1h|59m)`, "status") // the only client has the restart guard

	ageCards(t, server, time.Hour)
	expectOutput(t, 0, "^$", "run", "--wait", "0", "job", "--", "true")
	expectOutput(t, 0, ` yes master `, "status")
	expectOutput(t, 0, "The master votes", "doctor", "--wait", "30s")
	expectClean(t, "the restart guard is off")
}

// ageCards makes the clients that have used a master look that much older.
func ageCards(t *testing.T, s *redistest.Server, by time.Duration) {
	t.Helper()
	const key = "{lock}:redlock:clients"
	for _, card := range s.DB.ZRange(t.Context(), key, 0, -1).Val() {
		s.DB.ZIncrBy(t.Context(), key, -float64(by.Milliseconds()), card)
	}
}

func TestDoctor_BelievesUnguardedClients(t *testing.T) {
	t.Setenv(nodesVariable, redistest.Start(t, 1)[0].Addr)
	expectOutput(t, 0, "^$", "run", "--label", "web-1", "job", "--", "true")
	output := expectOutput(t, exitWarnings, `(?s)warning: .* writes no append-only file.*client "web-1" does not use it`,
		"doctor", "--restart-guard", "on")
	if strings.Contains(output, "makes that safe") {
		t.Error(output)
	}
}

func TestDoctor_NotesWhatIsNoDanger(t *testing.T) {
	t.Setenv(nodesVariable, strings.Join(redistest.URLs(redistest.Start(t, 3)), ","))
	t.Setenv("REDLOCK_RETRY_COUNT", "3")
	expectOutput(t, 0, "^$", "run", "job", "--", "true")
	expectClean(t, `the variable "REDLOCK_RETRY_COUNT" is unknown`)
	expectOutput(t, 0, "^$", "run", "--max-ttl", "30s", "job", "--", "true")
	expectClean(t, "the clients disagree on WithMaxTTL")
	t.Setenv("REDLOCK_MAXTTL", "1h")
	expectOutput(t, exitWarnings, "warning: .*REDLOCK_MAXTTL", "doctor")
}

// That a user may not write says nothing about the masters. That a master refuses everybody's writes does.
func TestStatus_AcceptsReadOnlyUser(t *testing.T) {
	servers, _ := startMasters(t)
	for _, s := range servers {
		s.ACL(t, "monitor on >p allkeys allchannels +@all -@write")
		s.ACL(t, "prober on >p allkeys +eval +evalsha +info +ping +time +get")
	}
	t.Setenv("REDLOCK_PASSWORD", "p")
	for _, user := range []string{"monitor", "prober"} {
		t.Setenv("REDLOCK_USER", user)
		expectOutput(t, 0, `(\S+ yes master .*\n){3}`, "status")
		expectOutput(t, 0, "^All 3 masters vote.\n$", "doctor", "--wait", "30s")
		expectOutput(t, exitFailures, "does not give this user all rights", "doctor")
	}
	t.Setenv("REDLOCK_USER", "")
	t.Setenv("REDLOCK_PASSWORD", "")
	for _, s := range servers {
		s.DB.ConfigSet(t.Context(), "maxmemory", "1")
	}
	expectOutput(t, exitNoQuorum, "OOM", "status")
}
