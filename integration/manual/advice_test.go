package manual_test

import (
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// configCommand matches the commands for a server in doctor's output and in the manual.
const configCommand = `(CONFIG (?:SET [\w-]+ \w+|REWRITE))`

// follow runs the CONFIG commands of advice on s, and restarts it.
func follow(t *testing.T, s *redistest.Server, advice text) {
	t.Helper()
	for _, command := range advice.find(t, configCommand) {
		deployment{}.run(t, "redis-cli -u redis://"+s.Addr+" "+command+" | grep -x OK")
	}
	redistest.Eventually(t, "the append-only file is written", func() bool {
		info := s.DB.Info(t.Context(), "persistence").Val()
		return strings.Contains(info, "aof_rewrite_in_progress:0") && strings.Contains(info, "aof_rewrite_scheduled:0")
	})
	s.Kill()
	s.Restart()
	s.WaitUp()
}

func TestPersistenceAdvice_KeepsLongLockThroughRestart(t *testing.T) {
	t.Parallel()
	for source, command := range map[string]string{
		"warning": "redlock doctor --restart-guard off",
		"note":    "redlock doctor --restart-guard on",
		"manual":  "",
	} {
		t.Run(source, func(t *testing.T) {
			t.Parallel()
			s := redistest.StartConfigured(t, "")
			d, advice := deployment{urls: []string{"redis://" + s.Addr}}, section(t, "Provisioning")
			if command != "" {
				_, out := d.try(t, command)
				advice = text(out)
			}
			d.run(t, "redlock run --min-hold 1h job -- true")
			follow(t, s, advice)
			if code, out := d.try(t, "redlock run --wait 0 job -- true"); code != exitHeld {
				t.Errorf("exit code %d, want that of a held lock:\n%s", code, out)
			}
		})
	}
}

func TestReplicaAdvice_SurvivesRestart(t *testing.T) {
	t.Parallel()
	s := redistest.StartConfigured(t, "appendonly yes")
	redistest.StartConfigured(t, "replicaof "+strings.Replace(s.Addr, ":", " ", 1))
	s.AwaitReplication(t, "connected_slaves:1")
	_, out := deployment{urls: []string{"redis://" + s.Addr}}.try(t, "redlock doctor")
	follow(t, s, text(out))
	const setting = "min-replicas-to-write"
	if got := s.DB.ConfigGet(t.Context(), setting).Val()[setting]; got != "1" {
		t.Errorf("%s is %q after this advice:\n%s", setting, got, out)
	}
}
