//go:build unix

package run_test

import (
	"strings"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/env"
)

func TestRun_WarnsOfMistypedWords(t *testing.T) {
	t.Setenv(env.Nodes, "redis://127.0.0.1:1")
	for args, want := range map[string]string{
		"-q --node redis://a redis://:secret@b job": `"redis://b" is used as a lock name, not as a master: write --node`,
		"--node=a:7001 b:7002 c:7003 job":           `"c:7003" is used as a lock name`,
		"--node a:1 10.0.0.2:7002 job":              `"10.0.0.2:7002" is used as a lock name`,
		"--node redis://a b:6379 job":               `"b:6379" is used as a lock name`,
		"--max-hold 1h 30m job":                     `"30m" is used as a lock name, not as a part of --max-hold 1h`,
		"--wait 0 seconds job":                      `"seconds" is used as a lock name`,
		"nightly kubectl exec pod":                  `"kubectl" is used as a lock name, and only the words after -- run`,
		"nightly go run":                            `"go" is used as a lock name`,
		"–shared job":                               `"–shared" is used as a lock name, not as a flag`,
		"--label --wait 0 job":                      `"--wait" is the value of --label`,
		"--key-prefix --node=redis://:secret@b x":   `"--node=redis://b" is the value of --key-prefix`,
		"first $(JOB)":                              `the name "$(JOB)" seems to contain an unexpanded variable`,
		`"public"."orders"`:                         "seems to contain quotes",
		"--key-prefix $Default job":                 `--key-prefix "$Default" seems to contain`,

		"-q --node a:1 b:2 job": "", "-q --max-hold 1h 30m job": "", "-q nightly go run": "", "-q --label --wait 0 job": "",
		"-q $Default": "", "%2Fvar%2Fdata": "", "--node a:6379 order:17": "", "10.0.0.2:22 --node a:6379": "",
		"30m --max-hold 1h job": "", "--ttl 5s 17": "", "go orders": "", "--label=--x job": "",
	} {
		// run looks for the command once it has accepted its arguments.
		code, _, stderr := clitest.RunInProcess(clitest.SplitArgs("run " + args + " -- no-such-command --ttl 1h 30m")...)
		if code != cli.ExitNotFound || strings.Contains(stderr, "warning") != (want != "") || !strings.Contains(stderr, want) ||
			strings.Contains(stderr, "secret") {
			t.Errorf("%s: exit code %d, stderr %q; want %q", args, code, stderr, want)
		}
	}
}

// The subcommand has no --quiet, so it prints only what is certain.
func TestStatus_WarnsOfMistypedSettings(t *testing.T) {
	t.Setenv("REDLOCK_RESTARTGUARD", "on")
	t.Setenv("REDLOCK_RETRY_COUNT", "3")
	_, _, stderr := clitest.RunInProcess("status", "--node", "127.0.0.1:1", "redis://127.0.0.1:2", "127.0.0.1:3", "job")
	if !strings.Contains(stderr, `2" is used as a lock name`) || !strings.Contains(stderr, "Name it REDLOCK_RESTART_GUARD") ||
		strings.Count(stderr, "warning") != 2 {
		t.Errorf("stderr %q has other warnings", stderr)
	}
}
