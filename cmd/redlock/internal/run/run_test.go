//go:build unix

package run_test

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestRun_ExecutesCommand(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	nodes := redistest.URLs(servers)
	plain, _ := clitest.TempPath(t, "plain")
	script, _ := clitest.TempPath(t, "script")
	clitest.WriteFile(t, plain, "text", 0o600)
	clitest.WriteFile(t, script, "\x7fELF\x00", 0o700)
	for _, test := range []struct {
		name   string
		argv   []string
		code   int
		lines  int
		stderr string
	}{
		{name: "success", argv: []string{"true"}},
		{name: "code", argv: []string{"sh", "-c", "exit 3"}, code: 3},
		{name: "code-127", argv: []string{"sh", "-c", "exit 127"}, code: 127},
		{name: "killed", argv: []string{"sh", "-c", "kill -9 $$"}, code: 137},
		{name: "terminated", argv: []string{"sh", "-c", "kill -TERM $$"}, code: 143},
		{name: "not-found", argv: []string{"no-such-command"}, code: 127, lines: 1, stderr: "no-such-command"},
		{name: "no-such-path", argv: []string{"/no/such/command"}, code: 127, lines: 1, stderr: "no such file"},
		{name: "not-executable", argv: []string{plain}, code: 126, lines: 1, stderr: "permission denied"},
		{name: "directory", argv: []string{t.TempDir()}, code: 126, lines: 1, stderr: "directory"},
		{name: "no-format", argv: []string{script}, code: 126, lines: 1, stderr: "exec format error"},
	} {
		t.Run(test.name, func(t *testing.T) {
			clitest.Start(t, nodes, append([]string{"run", test.name, "--"}, test.argv...)...).Expect(test.code, test.lines, test.stderr)
			clitest.AwaitFree(t, servers, test.name)
		})
	}
	t.Run("stdin", func(t *testing.T) {
		r := clitest.Start(t, nodes, "run", "stdin", "--", "cat")
		r.Expect(0, 0, "")
		if r.Stdout.String() != "from stdin" {
			t.Errorf("stdout is %q", r.Stdout.String())
		}
	})
	t.Run("no shell", func(t *testing.T) {
		r := clitest.Start(t, nodes, "run", "no-shell", "--", "printf", "%s|", "$HOME", "a  b", "--ttl", ";")
		r.Expect(0, 0, "")
		if r.Stdout.String() != "$HOME|a  b|--ttl|;|" {
			t.Errorf("stdout is %q", r.Stdout.String())
		}
	})
	t.Run("flags after the name", func(t *testing.T) {
		clitest.Start(t, nil, "run", "flags", "--node", nodes[0], "--key-prefix", "one", "--ttl", "5s", "--", "true").Expect(0, 0, "")
	})
	t.Run("invalid name", func(t *testing.T) {
		clitest.Start(t, nodes, "run", "", "--", "true").Expect(64, 1, "the name is empty")
		clitest.Start(t, nodes, "run", strings.Repeat("n", 513), "--", "true").Expect(64, 1, "the maximum is 512")
	})
}

func TestRun_SetsEnvironment(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	outer := []string{"REDLOCK_NAME=outer", "REDLOCK_TOKEN=1", "REDLOCK_HOLDER=outer", "KEPT=kept"}
	r := clitest.StartWithEnv(t, outer, redistest.URLs(servers), "run", "a name", "--", "env")
	r.Expect(0, 0, "")
	for _, want := range []string{`REDLOCK_NAME=a name`, `REDLOCK_TOKEN=[1-9]\d{6,}`, `REDLOCK_HOLDER=[0-9a-f-]{36}`, `KEPT=kept`} {
		if !regexp.MustCompile(`(?m)^` + want + `$`).MatchString(r.Stdout.String()) {
			t.Errorf("no %s in %q", want, r.Stdout.String())
		}
	}
	if strings.Contains(r.Stdout.String(), "=outer\n") {
		t.Errorf("the outer lock's entries are left: %q", r.Stdout.String())
	}
	if strings.Contains(r.Stdout.String(), env.Nodes) {
		t.Errorf("the nodes are passed on: %q", r.Stdout.String())
	}
}

func TestRun_KeepEnv(t *testing.T) {
	t.Parallel()
	nodes := []string{"redis://" + redistest.Start(t, 1, "--requirepass", "secret")[0].Addr}
	nested := func(outer, inner string) *clitest.Process {
		args := append(strings.Fields("run "+outer+" outer --"), clitest.Program(clitest.RedlockName))
		args = append(args, strings.Fields("run --node-timeout 3s "+inner+" inner -- true")...)
		return clitest.StartWithEnv(t, []string{"REDLOCK_PASSWORD=secret"}, nodes, args...)
	}
	nested("--keep-env", "").Expect(0, 0, "")
	nested("", "").Expect(cli.ExitUsage, 1, "REDLOCK_NODES: give it --keep-env")
	nested("", "--node "+nodes[0]).Expect(cli.ExitNoQuorum, 1, "REDLOCK_PASSWORD: give it --keep-env")
}

// The winner keeps running until the loser has given up.
func TestRun_MutualExclusion(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	_, ran := clitest.TempPath(t, "ran")
	on, goOn := clitest.TempPath(t, "on")
	script := "echo $$ >> " + ran + "; until [ -e " + goOn + " ]; do sleep 0.02; done"
	both := []*clitest.Process{nil, nil}
	ended := make(chan *clitest.Process, 2)
	for i := range both {
		both[i] = clitest.Start(t, redistest.URLs(servers), "run", "--wait", "0", "-E", "9", "job", "--", "sh", "-c", script)
		go func() {
			err := <-both[i].Ended
			both[i].Ended <- err
			ended <- both[i]
		}()
	}
	loser := <-ended
	clitest.WriteFile(t, on, "", 0o600)
	winner := <-ended
	loser.Expect(9, 1, "not acquired")
	winner.Expect(0, 0, "")
	if lines, err := os.ReadFile(strings.Trim(ran, "'")); err != nil || bytes.Count(lines, []byte("\n")) != 1 {
		t.Errorf("not exactly one ran: %q, %v", lines, err)
	}
	clitest.AwaitFree(t, servers, "job")
}

func TestRun_WaitsForLock(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	nodes := redistest.URLs(servers)
	held, touch := clitest.TempPath(t, "held")
	on, goOn := clitest.TempPath(t, "on")
	holder := clitest.Start(t, nodes, "run", "job", "--", "sh", "-c", "touch "+touch+"; until [ -e "+goOn+" ]; do sleep 0.02; done")
	redistest.Eventually(t, "the lock is held", clitest.Exists(held))
	alone := clitest.CountClients(t, servers[0])

	clitest.Start(t, nodes, "run", "--wait", "0", "job", "--", "true").Expect(75, 1, "not acquired")
	clitest.Start(t, nodes, "run", "--wait", "2s", "job", "--", "true").ExpectText(75, "wait expired: not acquired")
	clitest.Start(t, nodes, "run", "--wait", "1s", "-E", "0", "job", "--", "false").ExpectText(0, "not acquired")
	clitest.Start(t, nodes, "run", "--wait", "0", "-q", "job", "--", "true").Expect(75, 0, "") // cron mails any output
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		redistest.Eventually(t, "nobody waits", func() bool { return clitest.CountClients(t, servers[0]) == alone })
		waiting := clitest.Start(t, nodes, "run", "job", "--", "true")
		redistest.Eventually(t, "somebody waits", func() bool { return clitest.CountClients(t, servers[0]) > alone })
		_ = waiting.Cmd.Process.Signal(sig)
		waiting.ExpectText(128+int(sig), `ended while waiting for "job"`)
	}

	waiting := []*clitest.Process{clitest.Start(t, nodes, "run", "job", "--", "true"), clitest.Start(t, nodes, "run", "--wait", "30s", "job", "--", "true")}
	clitest.WriteFile(t, on, "", 0o600)
	holder.Expect(0, 0, "")
	for _, w := range waiting {
		w.ExpectText(0, "")
	}
	clitest.AwaitFree(t, servers, "job")
}

func TestRun_NoQuorum(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3, "--requirepass", "right")
	var nodes []string
	for _, s := range servers {
		nodes = append(nodes, "redis://:secret@"+s.Addr)
	}
	clitest.Start(t, nodes, "run", "job", "--", "true").Expect(69, 1, "WRONGPASS") // retrying cannot help
	clitest.Start(t, nodes, "run", "job", "--", "true").Expect(69, 1, "; check user and password\n")
	clitest.Start(t, redistest.URLs(servers), "run", "job", "--", "true").Expect(69, 1, "; check user and password\n")
	for _, s := range servers {
		s.Kill()
	}
	clitest.Start(t, nodes, "run", "--wait", "0", "job", "--", "true").Expect(69, 1, "no quorum")
	clitest.Start(t, nodes, "run", "--wait", "300ms", "job", "--", "true").ExpectText(69, "wait expired: no quorum")
	clitest.Start(t, nodes, "run", "--wait", "0", "job", "--", "no-such-command").Expect(127, 1, "no-such-command") // before the lock

	r := interruptWait(t, nodes, "no quorum")
	if strings.Contains(r.Stderr.String(), "secret") {
		t.Errorf("stderr shows the password: %q", r.Stderr.String())
	}
}

// If only a minority rejects the credentials, run still waits for the other masters to recover.
func TestRun_AuthAdvice(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	var nodes []string
	for _, s := range servers {
		if err := s.DB.Do(t.Context(), "ACL", "SETUSER", "poor", "on", ">p", "~*", "+@all", "-@scripting").Err(); err != nil {
			t.Fatal(err)
		}
		nodes = append(nodes, "redis://poor:p@"+s.Addr)
	}
	clitest.Start(t, nodes, "run", "job", "--", "true").Expect(69, 1, "; check user and password, and what the user may do\n")

	clitest.Start(t, redistest.URLs(servers), "run", "job", "--", "true").Expect(0, 0, "") // first use needs every master
	mixed := append(redistest.URLs(servers[:2]), "redis://poor:wrong@"+servers[2].Addr)
	clitest.Start(t, mixed, "run", "job", "--", "true").Expect(0, 0, "")
	servers[1].Kill()
	r := clitest.Start(t, mixed, "run", "--wait", "0", "job", "--", "true")
	r.Expect(69, 1, "; check user and password\n")
	if strings.Contains(r.Stderr.String(), "trying again") {
		t.Errorf("stderr is %q", r.Stderr.String())
	}
	interruptWait(t, mixed, "; check user and password\n")
	clitest.Start(t, mixed, "run", "--wait", "2s", "job", "--", "true").ExpectText(69, "wait expired")
}

// interruptWait ends a run once it has said why it is waiting, and checks that the reason contains text.
func interruptWait(t *testing.T, nodes []string, text string) *clitest.Process {
	t.Helper()
	r := clitest.Start(t, nodes, "run", "job", "--", "true")
	redistest.Eventually(t, "it waits", func() bool { return strings.Contains(r.Stderr.String(), "redlock: waiting: ") })
	_ = r.Cmd.Process.Signal(syscall.SIGTERM)
	r.Expect(supervise.ExitSignal+int(syscall.SIGTERM), 2, text)
	return r
}

func TestRun_WarnsOfEvenNodeCount(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 4))
	const warning = "redlock: warning: the number of masters is even"
	clitest.Start(t, nodes, "run", "job", "--", "sh", "-c", "exit 3").Expect(3, 1, warning)
	clitest.Start(t, nodes[:2], "run", "--key-prefix", "two", "job", "--", "true").Expect(0, 1, warning)
	clitest.Start(t, nodes[:2], "run", "--key-prefix", "two", "--quiet", "job", "--", "true").Expect(0, 0, "")
	clitest.Start(t, nodes[:1], "run", "--key-prefix", "one", "job", "--", "true").Expect(0, 0, "")
	others := redistest.URLs(redistest.Start(t, 3)) // the first set has recorded a size of four
	clitest.Start(t, others, "run", "job", "--", "true").Expect(0, 0, "")
}

func TestRun_ScriptWithoutInterpreterLine(t *testing.T) {
	t.Parallel()
	path, _ := clitest.TempPath(t, "job")
	clitest.WriteFile(t, path, `test "$REDLOCK_NAME,$1" = "job,a b" && exit 7`, 0o700)
	clitest.Start(t, redistest.URLs(redistest.Start(t, 1)), "run", "job", "--", path, "a b").Expect(7, 0, "")
}

func TestRun_NoMinHoldIfNotStarted(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	path, _ := clitest.TempPath(t, "job")
	clitest.WriteFile(t, path, "#!/no/such/interpreter\n", 0o700)
	clitest.Start(t, nodes, "run", "--min-hold", "1m", "a", "--", path).Expect(cli.ExitNotFound, 1, "")
	clitest.Start(t, nodes, "run", "--min-hold", "1m", "b", "c", "--", path).Expect(cli.ExitNotFound, 1, "")
	clitest.Start(t, nodes, "run", "--wait", "0", "a", "b", "c", "--", "true").Expect(0, 0, "")
}

// A waiter names the holder once, unless --quiet is set.
func TestRun_ReportsWaiting(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	end := clitest.HoldLock(t, nodes, "--label", "web-3", "job")
	quiet := clitest.Start(t, nodes, "run", "--quiet", "job", "--", "true") // started first, so it waits longer
	told := clitest.Start(t, nodes, "run", "job", "--", "true")
	redistest.Eventually(t, "it says that it waits", func() bool { return strings.Contains(told.Stderr.String(), "waiting") })
	end()
	quiet.Expect(0, 0, "")
	told.Expect(0, 1, "held by web-3 for")
}

func TestRun_DetectsSelfDeadlock(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	inner := "REDLOCK_NODES=" + strings.Join(nodes, ",") + " " + clitest.Program(clitest.RedlockName) + " run --node-timeout 3s "
	for _, tt := range []struct {
		outer []string
		inner string
		code  int
	}{
		{[]string{"job"}, "job -- true", cli.ExitNotAcquired},
		{[]string{"job"}, "other -- env " + inner + "job -- true", cli.ExitNotAcquired}, // nested twice
		{[]string{"--permits", "1", "job"}, "--permits 1 job -- true", cli.ExitNotAcquired},
		{[]string{"--shared", "job"}, "--writer job -- true", cli.ExitNotAcquired},
		{[]string{"--permits", "2", "job"}, "--permits 2 job -- true", 0},
	} {
		r := clitest.Start(t, nodes, append(append([]string{"run"}, tt.outer...), "--", "sh", "-c", inner+tt.inner)...)
		if tt.code == 0 {
			r.Expect(0, 0, "")
		} else {
			r.ExpectText(tt.code, `the command that runs this redlock holds "job"`)
		}
	}

	// Only a run that would wait is a deadlock. One that does not may be a script's guard against recursion.
	clitest.Start(t, nodes, "run", "job", "--", "sh", "-c", inner+"-q -E 0 job -- false").Expect(0, 1, "waiting would never end")
	clitest.Start(t, nodes, "run", "job", "--", "sh", "-c", inner+"-q -E 0 --wait 0 job -- false").Expect(0, 0, "")
}

func TestRun_SuggestsShell(t *testing.T) {
	t.Parallel()
	nodes := []string{"redis://127.0.0.1:1"}
	clitest.Start(t, nodes, "run", "job", "--", "echo `date` $X").Expect(cli.ExitNotFound, 1, "use a shell: -- sh -c 'echo `date` $X'\n")
	clitest.Start(t, nodes, "run", "job", "--", "# first\nsecond").Expect(cli.ExitNotFound, 1, "insert sh and -c before it\n")
	for line, wantsHint := range map[string]bool{
		"cd /tmp": true, "cd": true, ". ./env": true, "source env": true, "export A=b": true, "exec job": true, "umask 077": true,
		"A=b job": true, "PATH=/no/bin job": true, "_a1=": true,
		"cdx /tmp": false, "xcd /tmp": false, "./cd /tmp": false, "./a=b": false, "job A=b": false, "--ttl=5s job": false,
	} {
		args := append([]string{"run", "job", "--"}, strings.Fields(line)...)
		r := clitest.StartWithEnv(t, []string{"PATH=" + t.TempDir()}, nodes, args...) // macOS has a program cd
		r.Expect(cli.ExitNotFound, 1, "")
		if stderr := r.Stderr.String(); strings.Contains(stderr, "-- sh -c") != wantsHint {
			t.Errorf("%s: stderr is %q, want a hint: %t", line, stderr, wantsHint)
		}
	}
}

func TestRun_ExportsPermit(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	r := clitest.Start(t, nodes, "run", "--permits", "1", "job", "--", "sh", "-c", "echo permit $REDLOCK_PERMIT")
	r.Expect(0, 0, "")
	if got := r.Stdout.String(); got != "permit 0\n" {
		t.Error(got)
	}
}

func TestRun_LabelFromEnvironment(t *testing.T) {
	t.Parallel()
	sh := clitest.NewShell(t)
	sh.StartMasters()
	sh.Setenv("REDLOCK_LABEL", "pod-7")
	ready, isReady := clitest.TempPath(t, "ready")
	sh.Start("run", "job", "--", "sh", "-c", "touch "+isReady+"; sleep 60")
	redistest.Eventually(t, "it runs", clitest.Exists(ready))
	sh.Expect(0, `job mutex held pod-7 `, "status", "job")
}

// The wait ends before its first reply arrives, so only the attempt before it has seen the holder.
func TestRun_ShortWaitReportsHolder(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1)[0]
	server.DB.Set(t.Context(), "lock:job", "holder", time.Hour)
	far := redistest.NewSlowProxy(t, server.Addr)
	far.Set(20 * time.Millisecond)
	clitest.Start(t, []string{far.Addr}, "run", "--wait", "10ms", "-q", "-E", "0", "job", "--", "false").Expect(0, 0, "")
}

func TestRun_WaitReportsLaterOutage(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1)[0]
	server.DB.Set(t.Context(), "lock:job", "holder", time.Hour)
	r := clitest.Start(t, []string{server.Addr}, "run", "--wait", "5s", "job", "--", "true")
	redistest.Eventually(t, "it waits", func() bool { return clitest.QueueLength(t, []*redistest.Server{server}, "job") == 1 })
	server.Kill()
	r.ExpectText(cli.ExitNoQuorum, "wait expired: no quorum")
}

func TestRun_ReadsNumbersAsDecimal(t *testing.T) {
	t.Parallel()
	sh := clitest.NewShell(t)
	_, client := sh.StartMasters()
	clitest.MustAcquire(t, client.Mutex("job", redlock.WithAutoExtend(true)))
	sh.Expect(75, "", "run", "--wait", "0", "-E", "075", "job", "--", "true")
	sh.Expect(9, "", "lock", "--for", "1m", "--wait", "0", "-E", "09", "job")
	for range 9 {
		clitest.MustAcquire(t, client.Semaphore("pool", 10, redlock.WithAutoExtend(true)))
	}
	sh.Expect(0, "", "run", "--wait", "0", "--permits", "010", "pool", "--", "true")
	for _, number := range []string{"0x10", "0b1", "1_0", "1.0", "", "99999999999999999999"} {
		sh.Expect(cli.ExitUsage, "want a decimal integer", "run", "--wait", "0", "--permits", number, "pool", "--", "true")
		sh.Expect(cli.ExitUsage, "want a decimal integer", "run", "--wait", "0", "-E", number, "pool", "--", "true")
	}
}
