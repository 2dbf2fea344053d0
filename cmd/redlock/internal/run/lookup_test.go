//go:build unix

package run_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// The holder installs or deletes venv/bin/job while another run waits. system/bin/job comes later in PATH.
func TestRun_LooksUpCommandAfterWait(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		command string
		deletes bool
		code    int
		stdout  string
	}{
		"installed":                {command: "job", stdout: "venv\n"},
		"installed, run by env":    {command: "env venv/bin/job", stdout: "venv\n"},
		"deleted":                  {command: "venv/bin/job", deletes: true, code: cli.ExitNotFound},
		"deleted, with a namesake": {command: "job", deletes: true, stdout: "system\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			servers, dir := redistest.Start(t, 1), t.TempDir()
			install := func(where string) {
				if err := os.MkdirAll(filepath.Join(dir, where, "bin"), 0o700); err != nil {
					t.Fatal(err)
				}
				clitest.WriteScript(t, filepath.Join(dir, where, "bin", "job"), "echo "+where)
			}
			install("system")
			if tt.deletes {
				install("venv")
			}
			nodes := redistest.URLs(servers)
			release := clitest.HoldLock(t, nodes, "app")
			script := `PATH="$PWD/venv/bin:$PWD/system/bin:$PATH" exec redlock run --min-hold 1m app -- ` + tt.command
			r := &clitest.Process{T: t, Cmd: clitest.Script(dir, nodes, script)}
			r.Cmd.Stdout, r.Cmd.Stderr = &r.Stdout, &r.Stderr
			r.Start()
			redistest.Eventually(t, "it waits", func() bool { return clitest.QueueLength(t, servers, "app") == 1 })

			if !tt.deletes {
				install("venv")
			} else if err := os.RemoveAll(filepath.Join(dir, "venv")); err != nil {
				t.Fatal(err)
			}
			release()
			r.ExpectText(tt.code, "")
			if got := r.Stdout.String(); got != tt.stdout {
				t.Errorf("stdout is %q, want %q", got, tt.stdout)
			}
			if tt.code != 0 { // a job that has not run leaves no minimum hold
				clitest.TryLock(t, nodes, "app").Expect(0, 0, "")
			}
		})
	}
}

// A host without the program must not take the lock, or other hosts would skip the job.
func TestRun_LooksUpCommandBeforeWait(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	plain, _ := clitest.TempPath(t, "plain")
	clitest.WriteFile(t, plain, "text", 0o600)
	release := clitest.HoldLock(t, nodes, "job")
	clitest.Start(t, nodes, "run", "job", "--", "no-such-command").Expect(cli.ExitNotFound, 1, "no-such-command")
	clitest.Start(t, nodes, "run", "job", "--", plain).Expect(cli.ExitCannotExecute, 1, "permission denied")
	release()
}
