//go:build unix

package clitest

import (
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// A Shell runs redlock with its own environment, so that tests that set variables can run in parallel.
type Shell struct {
	t   *testing.T
	env []string
}

// NewShell returns a shell with the environment of this process.
func NewShell(t *testing.T) *Shell { return &Shell{t: t} }

// Setenv sets a variable for later commands.
func (sh *Shell) Setenv(name, value string) { sh.env = append(sh.env, name+"="+value) }

// Start starts redlock.
func (sh *Shell) Start(args ...string) *Process {
	sh.t.Helper()
	return StartWithEnv(sh.t, sh.env, nil, args...)
}

// Run runs redlock, and returns its exit code and output.
func (sh *Shell) Run(args ...string) (code int, stdout, stderr string) {
	sh.t.Helper()
	r := sh.Start(args...)
	return r.Wait(), r.Stdout.String(), r.Stderr.String()
}

// Expect runs redlock, checks its exit code, and matches its output against want with runs of spaces collapsed. It
// returns stdout. The long node timeout tolerates a busy machine.
func (sh *Shell) Expect(code int, want string, args ...string) string {
	sh.t.Helper()
	args = slices.Insert(args, 1, "--node-timeout", "3s")
	got, stdout, stderr := sh.Run(args...)
	if got != code || !regexp.MustCompile(want).MatchString(regexp.MustCompile(` +`).ReplaceAllString(stdout+stderr, " ")) {
		sh.t.Errorf("redlock %s: exit code %d, want %d and %q:\n%s%s", strings.Join(args, " "), got, code, want, stdout, stderr)
	}
	return stdout
}

// StartMasters starts three masters, sets REDLOCK_NODES, and opens a client.
func (sh *Shell) StartMasters() ([]*redistest.Server, *redlock.Client) {
	t := sh.t
	t.Helper()
	servers := redistest.Start(t, 3)
	sh.Setenv(env.Nodes, strings.Join(redistest.URLs(servers), ","))
	client, err := redlock.Open(redistest.URLs(servers), redlock.WithLabel("web-3"), redlock.WithLogger(slog.New(slog.DiscardHandler)),
		redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(3*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	// An acquire returns at a quorum, and would miss a new master whose quarantine is still unresolved.
	if err := MustAcquire(t, client.Mutex("deploy", redlock.WithTTL(5*time.Second))).Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, s := range servers {
		redistest.Eventually(t, s.Addr+" votes", func() bool {
			return node.Record(s.DB.Get(t.Context(), node.RecordKey("lock")).Val()).Votes()
		})
	}
	return servers, client
}
