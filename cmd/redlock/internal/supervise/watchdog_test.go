//go:build unix

package supervise_test

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// I4: a command that ignores SIGTERM is killed before the last renewal expires on the masters. A busy machine
// may miss that deadline, so it gets a second of slack, except in make soak.
func TestWatchdog_KillsBeforeExpiry(t *testing.T) {
	t.Parallel()
	ttl, slack := 10*time.Second, time.Second
	if os.Getenv("REDLOCK_SOAK") != "" {
		ttl, slack = 4*time.Second, 0
	}
	servers := redistest.Start(t, 3)
	path, _ := clitest.TempPath(t, "stamps")
	r := clitest.Start(t, redistest.URLs(servers), "run", "--ttl", ttl.String(), "--kill-after", (ttl / 4).String(),
		"--node-timeout", (ttl / 10).String(), "job", "--", clitest.Program(clitest.StampName), path)
	redistest.Eventually(t, "the command runs", clitest.Exists(path))
	end := freezeAfterExtension(t, servers, ttl)
	r.ExpectText(cli.ExitLeaseLost, "the lease was not extended in time, so the command was ended")
	isNamed := func(s *redistest.Server) bool { return strings.Contains(r.Stderr.String(), s.Addr+": unknown") }
	if !slices.ContainsFunc(servers, isNamed) { // any two failures decide the round, and the third master is omitted
		t.Errorf("the reason is not told: %q", r.Stderr.String())
	}
	last, term := readStamps(t, path)
	t.Logf("TERM %v, last sign of life %v before the end", end.Sub(term), end.Sub(last))
	if !last.Before(end.Add(slack)) {
		t.Errorf("the command ran %v past the lease", last.Sub(end))
	}
	if term.IsZero() {
		t.Error("the command was not asked to end")
	}
	clitest.ExpectNoWrites(t, path)
}

// freezeAfterExtension freezes the servers just after a renewal, and returns when the lock expires.
func freezeAfterExtension(t *testing.T, servers []*redistest.Server, ttl time.Duration) time.Time {
	t.Helper()
	for give := time.Now().Add(30 * time.Second); time.Now().Before(give); time.Sleep(5 * time.Millisecond) {
		asked := time.Now()
		left, err := servers[0].DB.PTTL(t.Context(), "lock:job").Result()
		if err != nil {
			t.Fatal(err)
		}
		answered := time.Now()
		if left < ttl-ttl/20 {
			continue
		}
		for _, s := range servers {
			s.Freeze()
		}
		if time.Since(asked) < ttl/8 { // the next extension was not due yet
			return answered.Add(left)
		}
		for _, s := range servers {
			s.Thaw()
		}
	}
	t.Fatal("the servers could not be frozen soon enough after an extension")
	return time.Time{}
}

// readStamps returns the last timestamp in a file, and the time of SIGTERM.
func readStamps(t *testing.T, path string) (last, term time.Time) {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(content)) {
		number, isTerm := strings.CutPrefix(strings.TrimSpace(line), "TERM ")
		ns, err := strconv.ParseInt(number, 10, 64)
		if err != nil {
			continue // cut off by KILL
		}
		last = time.Unix(0, ns)
		if isTerm {
			term = last
		}
	}
	return last, term
}

func TestWatchdog_ToleratesShortOutage(t *testing.T) {
	t.Parallel()
	const ttl = 10 * time.Second
	servers := redistest.Start(t, 3)
	begun, touch := clitest.TempPath(t, "begun")
	on, goOn := clitest.TempPath(t, "on")
	r := clitest.Start(t, redistest.URLs(servers), "run", "--ttl", ttl.String(), "--kill-after", "500ms", "job", "--",
		"sh", "-c", "touch "+touch+"; until [ -e "+goOn+" ]; do sleep 0.02; done; exit 3")
	redistest.Eventually(t, "the command runs", clitest.Exists(begun))
	freezeAfterExtension(t, servers, ttl)
	time.Sleep(ttl / 3) // over the next extension
	for _, s := range servers {
		s.Thaw()
	}
	for _, s := range servers { // otherwise the release could race with a reconnect
		redistest.Eventually(t, "the lease is extended on "+s.Addr, func() bool {
			left, err := s.DB.PTTL(t.Context(), "lock:job").Result()
			return err == nil && left > ttl/2
		})
	}
	clitest.WriteFile(t, on, "", 0o600)
	r.Expect(3, 0, "")
	clitest.AwaitFree(t, servers, "job")
}

func TestWatchdog_KillsOnLeaseLoss(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	path, _ := clitest.TempPath(t, "stamps")
	r := clitest.Start(t, redistest.URLs(servers), "run", "job", "--", clitest.Program(clitest.StampName), path)
	redistest.Eventually(t, "the command runs", clitest.Exists(path))
	for _, s := range servers {
		if err := s.DB.Del(t.Context(), "lock:job").Err(); err != nil {
			t.Fatal(err)
		}
	}
	r.Expect(cli.ExitLeaseLost, 1, "lease lost: most masters have lost it")
	clitest.ExpectNoWrites(t, path)
}

// The expiry is reported whether or not the command exited during the pause.
func TestWatchdog_ReportsExpiryAfterPause(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]string{"running": `exec "$1" "$0"`, "exited": `: >"$0"`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path, _ := clitest.TempPath(t, "stamps")
			r := clitest.Start(t, redistest.URLs(redistest.Start(t, 1)), "run", "--ttl", "5s", "--kill-after", "100ms", "job", "--",
				"sh", "-c", "kill -STOP $PPID; sleep 5; "+end, path, clitest.Program(clitest.StampName))
			redistest.Eventually(t, "the command outlasts the lease", clitest.Exists(path))
			_ = r.Cmd.Process.Signal(syscall.SIGCONT)
			r.ExpectText(cli.ExitLeaseLost, "lease lost: its time ran out")
			clitest.ExpectNoWrites(t, path)
		})
	}
}

// The message is the same whether the watchdog or the lease reaches the limit first.
func TestWatchdog_EnforcesMaxHold(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name      string
		latency   time.Duration
		killAfter string
		script    string
	}{
		{"in time", 0, "5s", ""},
		{"slow acquisition", 100 * time.Millisecond, "10ms", ""},
		{"paused beyond the limit", 0, "5s", "trap '' TERM; kill -STOP $PPID; sleep 1.1; kill -CONT $PPID; "},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			servers := redistest.Start(t, 1)
			proxy := redistest.NewSlowProxy(t, servers[0].Addr)
			proxy.Set(tt.latency)
			begin := time.Now()
			r := clitest.Start(t, []string{proxy.Addr}, "run", "--max-hold", "1s", "--kill-after", tt.killAfter, "job", "--",
				"sh", "-c", tt.script+"exec sleep 60")
			r.ExpectText(cli.ExitLeaseLost, `redlock: hold "job": the maximum hold was reached, so the command was ended`)
			if lasted := time.Since(begin); lasted < 300*time.Millisecond {
				t.Errorf("it lasted %v", lasted)
			}
			clitest.AwaitFree(t, servers, "job")
		})
	}
}

// afterExit is shell code that blocks a subshell until redlock has reaped the command.
const afterExit = "while kill -0 $$ 2>/dev/null; do sleep 0.01; done; "

func TestRun_WaitsForLeftoverProcesses(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	script := "(" + afterExit + `"$0" run --node "$1" --node-timeout 3s -q --wait 0 job -- true; echo $?) & exit 6`
	r := clitest.Start(t, nodes, "run", "--kill-after", "1h", "job", "--", "sh", "-c", script, clitest.Program(clitest.RedlockName), nodes[0])
	r.Expect(6, 0, "")
	if got := r.Stdout.String(); got != "75\n" {
		t.Errorf("the leftover process printed %q, want 75: the lock is still held", got)
	}
}

func TestRun_LeftoverProcessesEndWithLease(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	r := clitest.Start(t, nodes, "run", "--kill-after", "1h", "--max-hold", "2s", "job", "--", "sh", "-c", "sleep 60 &")
	r.ExpectText(cli.ExitLeaseLost, "")
}

func TestRun_ForwardsSignalsToLeftoverProcesses(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 1))
	ready, quoted := clitest.TempPath(t, "ready")
	script := "(" + afterExit + ": >" + quoted + "; exec sleep 60) &"
	r := clitest.Start(t, nodes, "run", "--kill-after", "1h", "job", "--", "sh", "-c", script)
	redistest.Eventually(t, "the command has exited", clitest.Exists(ready))
	_ = r.Cmd.Process.Signal(syscall.SIGTERM)
	r.Expect(0, 0, "")
}

func TestRun_KillsLeftoverProcesses(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	path, stamps := clitest.TempPath(t, "stamps")
	script := clitest.Program(clitest.StampName) + " " + stamps + " >/dev/null 2>&1 & until [ -s " + stamps + " ]; do sleep 0.01; done; exit 6"
	r := clitest.Start(t, redistest.URLs(servers), "run", "--kill-after", "50ms", "job", "--", "sh", "-c", script)
	r.Expect(6, 1, "killed the processes that the command had left running")
	clitest.ExpectNoWrites(t, path)
	clitest.AwaitFree(t, servers, "job")
}
