// Package manual_test takes commands and settings from the text of the manual, and runs them on real servers.
//
// With REDLOCK_LONG set, as by make manual, the procedures wait out the default WithMaxTTL, and the Sentinel failovers
// run too.
package manual_test

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// nodeTimeout is generous, so that a busy machine does not look like an outage.
const nodeTimeout = 5 * time.Second

var long = os.Getenv("REDLOCK_LONG") != ""

// programs is the directory of the redlock command.
var programs string

var build = sync.OnceValues(func() ([]byte, error) {
	return exec.Command("go", "build", "-C", "../..", "-ldflags=-s -w", "-o", programs, "./cmd/redlock").CombinedOutput()
})

func TestMain(m *testing.M) {
	var err error
	if programs, err = os.MkdirTemp("", "manual"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	defer func() { _ = os.RemoveAll(programs) }()
	m.Run()
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func requireLong(t *testing.T) {
	t.Helper()
	if !long {
		t.Skip("this test is slow: run make manual")
	}
}

// text is a page of the manual, or part of one.
type text string

func page(t *testing.T, path string) text {
	t.Helper()
	content, err := os.ReadFile(filepath.Join("..", "..", path))
	must(t, err)
	return text(content)
}

// section returns the text under a heading of docs/operations.md, up to the next heading.
func section(t *testing.T, heading string) text {
	t.Helper()
	return text(page(t, "docs/operations.md").find(t, `(?s)\n#+ `+heading+`\n(.*?)\n#+ `)[0])
}

// find returns the first group of each match of the pattern, and fails the test if there is none.
func (x text) find(t *testing.T, pattern string) (found []string) {
	t.Helper()
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(x), -1) {
		found = append(found, match[1])
	}
	if len(found) == 0 {
		t.Fatalf("nothing matches %s in:\n%s", pattern, x)
	}
	return found
}

// has reports whether the text contains a command, a setting or a link.
func (x text) has(part string) bool { return strings.Contains(string(x), part) }

// commands returns the calls of the redlock command in code blocks and inline code.
func (x text) commands(t *testing.T) []string {
	t.Helper()
	return x.find(t, "(?m)(?:^|`)(redlock [a-z][^`\n]*)(?:`|$)")
}

// settings returns the first column of a table, such as `appendonly yes`, as arguments for redis-server.
func (x text) settings(t *testing.T) (args []string) {
	t.Helper()
	for _, setting := range x.find(t, "(?m)^\\| `(.*?)`") {
		args = append(args, strings.Fields("--"+setting)...)
	}
	return args
}

// startMasters starts n masters with the settings of the section Provisioning, and a memory limit so that the
// eviction policy matters.
func startMasters(t *testing.T, n int) []*redistest.Server {
	t.Helper()
	return redistest.Start(t, n, append(section(t, "Provisioning").settings(t), "--maxmemory", "1gb")...)
}

// A deployment is the configuration that a service and its operator's shell share.
type deployment struct {
	urls []string
	env  []string // further variables for the shell
}

// maxTTL is the WithMaxTTL of all deployments.
func maxTTL() time.Duration {
	if long {
		return time.Minute
	}
	return 2 * time.Second
}

// run runs a line of the manual in a shell, and fails the test unless it succeeds.
func (d deployment) run(t *testing.T, line string) {
	t.Helper()
	if code, out := d.try(t, line); code != 0 && (code != 1 || !warnsOnlyOfSpeed(out)) {
		t.Fatalf("%s: exit code %d\n%s", line, code, out)
	}
}

// try runs a line of the manual in a shell. Scripts that it calls do nothing.
func (d deployment) try(t *testing.T, line string) (code int, output []byte) {
	t.Helper()
	cmd := d.command(t, line)
	output, _ = cmd.CombinedOutput()
	return cmd.ProcessState.ExitCode(), output
}

// output is like try, for a command whose exit code does not matter.
func (d deployment) output(t *testing.T, line string) text {
	t.Helper()
	_, out := d.try(t, line)
	return text(out)
}

// command prepares the shell for try, in a new directory.
func (d deployment) command(t *testing.T, line string) *exec.Cmd {
	t.Helper()
	if out, err := build(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	if strings.Contains(line, "--node ") {
		t.Fatalf("%s: the command would leave the test's masters; use REDLOCK_NODES", line)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
	cmd.Dir = t.TempDir()
	for _, script := range regexp.MustCompile(`\./[\w.-]+`).FindAllString(line, -1) {
		must(t, os.WriteFile(filepath.Join(cmd.Dir, script), []byte("#!/bin/sh\n"), 0o700))
	}
	cmd.Env = append([]string{
		"PATH=" + programs + ":" + os.Getenv("PATH"),
		"REDLOCK_NODES=" + strings.Join(d.urls, ","),
		"REDLOCK_NODE_TIMEOUT=" + nodeTimeout.String(),
	}, d.env...)
	return cmd
}

// warnsOnlyOfSpeed reports whether doctor has found slow masters and nothing else, as it may on a busy machine.
func warnsOnlyOfSpeed(out []byte) bool {
	slow := regexp.MustCompile(`(?m)^warning: .* or more to answer$`).FindAll(out, -1)
	return len(slow) > 0 && len(slow) == bytes.Count(out, []byte("warning: "))
}

// await runs the first command of a procedure, which must return only when all masters vote. It returns a new client.
func (d deployment) await(t *testing.T, procedure text) *redlock.Client {
	t.Helper()
	line := procedure.commands(t)[0]
	d.env = append(d.env, "REDLOCK_MAX_TTL="+maxTTL().String())
	d.run(t, line)
	client := d.open(t)
	redistest.Eventually(t, "all masters reply", func() bool {
		nodes, err := client.Health(t.Context())
		for _, h := range nodes {
			if h.Silent > 0 {
				t.Fatalf("%s is quarantined for %v after %s", h.Node, h.Silent, line)
			}
		}
		return err == nil
	})
	return client
}

// open returns a client with the restart guard. Its locks last an hour, so that none expires during a test.
func (d deployment) open(t *testing.T, options ...redlock.ClientOption) *redlock.Client {
	t.Helper()
	client, err := redlock.Open(d.urls, append([]redlock.ClientOption{
		redlock.WithRestartGuard(true), redlock.WithMaxTTL(maxTTL()), redlock.WithTTL(time.Hour),
		redlock.WithNodeTimeout(nodeTimeout), redlock.WithWait(3 * time.Minute),
		redlock.WithLogger(slog.New(slog.DiscardHandler)),
	}, options...)...)
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func acquire(t *testing.T, lock redlock.Locker) *redlock.Lease {
	t.Helper()
	lease, err := lock.Acquire(t.Context())
	must(t, err)
	return lease
}

func wantHeld(t *testing.T, lock redlock.Locker) {
	t.Helper()
	wantRefused(t, lock, redlock.ErrHeld)
}

func wantRefused(t *testing.T, lock redlock.Locker, want error) {
	t.Helper()
	redistest.Eventually(t, "the lock is refused: "+want.Error(), func() bool {
		_, err := lock.TryAcquire(t.Context())
		if err == nil {
			t.Fatal("a held lock was granted again")
		}
		return errors.Is(err, want)
	})
}
