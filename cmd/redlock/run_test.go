//go:build unix

package main

import (
	"bytes"
	"os"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestRun_ExecutesCommand(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	nodes := redistest.URLs(servers)
	plain, _ := tempPath(t, "plain")
	script, _ := tempPath(t, "script")
	writeFile(t, plain, "text", 0o600)
	writeFile(t, script, "\x7fELF\x00", 0o700)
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
		{name: "directory", argv: []string{programs}, code: 126, lines: 1, stderr: "directory"},
		{name: "no-format", argv: []string{script}, code: 126, lines: 1, stderr: "exec format error"},
	} {
		t.Run(test.name, func(t *testing.T) {
			start(t, nodes, append([]string{"run", test.name, "--"}, test.argv...)...).expect(test.code, test.lines, test.stderr)
			awaitFree(t, servers, test.name)
		})
	}
	t.Run("stdin", func(t *testing.T) {
		r := start(t, nodes, "run", "stdin", "--", "cat")
		r.expect(0, 0, "")
		if r.stdout.String() != "from stdin" {
			t.Errorf("stdout is %q", r.stdout.String())
		}
	})
	t.Run("no shell", func(t *testing.T) {
		r := start(t, nodes, "run", "no-shell", "--", "printf", "%s|", "$HOME", "a  b", "--ttl", ";")
		r.expect(0, 0, "")
		if r.stdout.String() != "$HOME|a  b|--ttl|;|" {
			t.Errorf("stdout is %q", r.stdout.String())
		}
	})
	t.Run("flags after the name", func(t *testing.T) {
		start(t, nil, "run", "flags", "--node", nodes[0], "--key-prefix", "one", "--ttl", "5s", "--", "true").expect(0, 0, "")
	})
	t.Run("invalid name", func(t *testing.T) {
		start(t, nodes, "run", "", "--", "true").expect(64, 1, "the name is empty")
		start(t, nodes, "run", strings.Repeat("n", 513), "--", "true").expect(64, 1, "the maximum is 512")
	})
}

func TestRun_SetsEnvironment(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	outer := []string{"REDLOCK_NAME=outer", "REDLOCK_TOKEN=1", "REDLOCK_HOLDER=outer", "KEPT=kept"}
	r := startWithEnv(t, outer, redistest.URLs(servers), "run", "a name", "--", "env")
	r.expect(0, 0, "")
	for _, want := range []string{`REDLOCK_NAME=a name`, `REDLOCK_TOKEN=[1-9]\d{6,}`, `REDLOCK_HOLDER=[0-9a-f-]{36}`, `KEPT=kept`} {
		if !regexp.MustCompile(`(?m)^` + want + `$`).MatchString(r.stdout.String()) {
			t.Errorf("no %s in %q", want, r.stdout.String())
		}
	}
	if strings.Contains(r.stdout.String(), "=outer\n") {
		t.Errorf("the outer lock's entries are left: %q", r.stdout.String())
	}
	if strings.Contains(r.stdout.String(), nodesVariable) {
		t.Errorf("the nodes are passed on: %q", r.stdout.String())
	}
}

func TestRun_KeepEnv(t *testing.T) {
	t.Parallel()
	nodes := []string{"redis://" + redistest.Start(t, 1, "--requirepass", "secret")[0].Addr}
	nested := func(outer, inner string) *cliProcess {
		args := append(strings.Fields("run "+outer+" outer --"), program(redlockName))
		args = append(args, strings.Fields("run --node-timeout 3s "+inner+" inner -- true")...)
		return startWithEnv(t, []string{"REDLOCK_PASSWORD=secret"}, nodes, args...)
	}
	nested("--keep-env", "").expect(0, 0, "")
	nested("", "").expect(exitUsage, 1, "REDLOCK_NODES: give it --keep-env")
	nested("", "--node "+nodes[0]).expect(exitNoQuorum, 1, "REDLOCK_PASSWORD: give it --keep-env")
}

// The winner keeps running until the loser has given up.
func TestRun_MutualExclusion(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	_, ran := tempPath(t, "ran")
	on, goOn := tempPath(t, "on")
	script := "echo $$ >> " + ran + "; until [ -e " + goOn + " ]; do sleep 0.02; done"
	both := []*cliProcess{nil, nil}
	ended := make(chan *cliProcess, 2)
	for i := range both {
		both[i] = start(t, redistest.URLs(servers), "run", "--wait", "0", "-E", "9", "job", "--", "sh", "-c", script)
		go func() {
			err := <-both[i].ended
			both[i].ended <- err
			ended <- both[i]
		}()
	}
	loser := <-ended
	writeFile(t, on, "", 0o600)
	winner := <-ended
	loser.expect(9, 1, "not acquired")
	winner.expect(0, 0, "")
	if lines, err := os.ReadFile(strings.Trim(ran, "'")); err != nil || bytes.Count(lines, []byte("\n")) != 1 {
		t.Errorf("not exactly one ran: %q, %v", lines, err)
	}
	awaitFree(t, servers, "job")
}

func TestRun_WaitsForLock(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	nodes := redistest.URLs(servers)
	held, touch := tempPath(t, "held")
	on, goOn := tempPath(t, "on")
	holder := start(t, nodes, "run", "job", "--", "sh", "-c", "touch "+touch+"; until [ -e "+goOn+" ]; do sleep 0.02; done")
	redistest.Eventually(t, "the lock is held", exists(held))
	alone := countClients(t, servers[0])

	start(t, nodes, "run", "--wait", "0", "job", "--", "true").expect(75, 1, "not acquired")
	start(t, nodes, "run", "--wait", "2s", "job", "--", "true").expectText(75, "wait expired: not acquired")
	start(t, nodes, "run", "--wait", "1s", "-E", "0", "job", "--", "false").expectText(0, "not acquired")
	start(t, nodes, "run", "--wait", "0", "-q", "job", "--", "true").expect(75, 0, "") // cron mails any output
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT} {
		redistest.Eventually(t, "nobody waits", func() bool { return countClients(t, servers[0]) == alone })
		waiting := start(t, nodes, "run", "job", "--", "true")
		redistest.Eventually(t, "somebody waits", func() bool { return countClients(t, servers[0]) > alone })
		_ = waiting.cmd.Process.Signal(sig)
		waiting.expectText(128+int(sig), `ended while waiting for "job"`)
	}

	waiting := []*cliProcess{start(t, nodes, "run", "job", "--", "true"), start(t, nodes, "run", "--wait", "30s", "job", "--", "true")}
	writeFile(t, on, "", 0o600)
	holder.expect(0, 0, "")
	for _, w := range waiting {
		w.expectText(0, "")
	}
	awaitFree(t, servers, "job")
}

func TestRun_NoQuorum(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3, "--requirepass", "right")
	var nodes []string
	for _, s := range servers {
		nodes = append(nodes, "redis://:secret@"+s.Addr)
	}
	start(t, nodes, "run", "job", "--", "true").expect(69, 1, "WRONGPASS") // retrying cannot help
	start(t, nodes, "run", "job", "--", "true").expect(69, 1, "; check user and password\n")
	start(t, redistest.URLs(servers), "run", "job", "--", "true").expect(69, 1, "; check user and password\n")
	for _, s := range servers {
		s.Kill()
	}
	start(t, nodes, "run", "--wait", "0", "job", "--", "true").expect(69, 1, "no quorum")
	start(t, nodes, "run", "--wait", "300ms", "job", "--", "true").expectText(69, "wait expired: no quorum")
	start(t, nodes, "run", "--wait", "0", "job", "--", "no-such-command").expect(127, 1, "no-such-command") // before the lock

	r := interruptWait(t, nodes, "no quorum")
	if strings.Contains(r.stderr.String(), "secret") {
		t.Errorf("stderr shows the password: %q", r.stderr.String())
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
	start(t, nodes, "run", "job", "--", "true").expect(69, 1, "; check user and password, and what the user may do\n")

	start(t, redistest.URLs(servers), "run", "job", "--", "true").expect(0, 0, "") // first use needs every master
	mixed := append(redistest.URLs(servers[:2]), "redis://poor:wrong@"+servers[2].Addr)
	start(t, mixed, "run", "job", "--", "true").expect(0, 0, "")
	servers[1].Kill()
	r := start(t, mixed, "run", "--wait", "0", "job", "--", "true")
	r.expect(69, 1, "; check user and password\n")
	if strings.Contains(r.stderr.String(), "trying again") {
		t.Errorf("stderr is %q", r.stderr.String())
	}
	interruptWait(t, mixed, "; check user and password\n")
	start(t, mixed, "run", "--wait", "2s", "job", "--", "true").expectText(69, "wait expired")
}

// interruptWait ends a run once it has said why it is waiting, and checks that the reason contains text.
func interruptWait(t *testing.T, nodes []string, text string) *cliProcess {
	t.Helper()
	r := start(t, nodes, "run", "job", "--", "true")
	redistest.Eventually(t, "it waits", func() bool { return strings.Contains(r.stderr.String(), "redlock: waiting: ") })
	_ = r.cmd.Process.Signal(syscall.SIGTERM)
	r.expect(exitSignal+int(syscall.SIGTERM), 2, text)
	return r
}

func TestRun_WarnsOfEvenNodeCount(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 4))
	const warning = "redlock: warning: the number of masters is even"
	start(t, nodes, "run", "job", "--", "sh", "-c", "exit 3").expect(3, 1, warning)
	start(t, nodes[:2], "run", "--key-prefix", "two", "job", "--", "true").expect(0, 1, warning)
	start(t, nodes[:2], "run", "--key-prefix", "two", "--quiet", "job", "--", "true").expect(0, 0, "")
	start(t, nodes[:1], "run", "--key-prefix", "one", "job", "--", "true").expect(0, 0, "")
	others := redistest.URLs(redistest.Start(t, 3)) // the first set has recorded a size of four
	start(t, others, "run", "job", "--", "true").expect(0, 0, "")
}

func TestRun_ScriptWithoutInterpreterLine(t *testing.T) {
	t.Parallel()
	path, _ := tempPath(t, "job")
	writeFile(t, path, `test "$REDLOCK_NAME,$1" = "job,a b" && exit 7`, 0o700)
	start(t, redistest.URLs(redistest.Start(t, 1)), "run", "job", "--", path, "a b").expect(7, 0, "")
}

func TestRun_NoMinHoldIfNotStarted(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	path, _ := tempPath(t, "job")
	writeFile(t, path, "#!/no/such/interpreter\n", 0o700)
	start(t, nodes, "run", "--min-hold", "1m", "a", "--", path).expect(exitNotFound, 1, "")
	start(t, nodes, "run", "--min-hold", "1m", "b", "c", "--", path).expect(exitNotFound, 1, "")
	start(t, nodes, "run", "--wait", "0", "a", "b", "c", "--", "true").expect(0, 0, "")
}

// A waiter names the holder once, unless --quiet is set.
func TestRun_ReportsWaiting(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	end := holdLock(t, nodes, "--label", "web-3", "job")
	quiet := start(t, nodes, "run", "--quiet", "job", "--", "true") // started first, so it waits longer
	told := start(t, nodes, "run", "job", "--", "true")
	redistest.Eventually(t, "it says that it waits", func() bool { return strings.Contains(told.stderr.String(), "waiting") })
	end()
	quiet.expect(0, 0, "")
	told.expect(0, 1, "held by web-3 for")
}

func TestRun_DetectsSelfDeadlock(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	inner := "REDLOCK_NODES=" + strings.Join(nodes, ",") + " " + program(redlockName) + " run --node-timeout 3s "
	for _, tt := range []struct {
		outer []string
		inner string
		code  int
	}{
		{[]string{"job"}, "job -- true", exitNotAcquired},
		{[]string{"job"}, "other -- env " + inner + "job -- true", exitNotAcquired}, // nested twice
		{[]string{"--permits", "1", "job"}, "--permits 1 job -- true", exitNotAcquired},
		{[]string{"--shared", "job"}, "--writer job -- true", exitNotAcquired},
		{[]string{"--permits", "2", "job"}, "--permits 2 job -- true", 0},
	} {
		r := start(t, nodes, append(append([]string{"run"}, tt.outer...), "--", "sh", "-c", inner+tt.inner)...)
		if tt.code == 0 {
			r.expect(0, 0, "")
		} else {
			r.expectText(tt.code, `the command that runs this redlock holds "job"`)
		}
	}
}

func TestRun_SuggestsShell(t *testing.T) {
	t.Parallel()
	nodes := []string{"redis://127.0.0.1:1"}
	start(t, nodes, "run", "job", "--", "echo `date` $X").expect(exitNotFound, 1, "use a shell: -- sh -c 'echo `date` $X'\n")
	start(t, nodes, "run", "job", "--", "# first\nsecond").expect(exitNotFound, 1, "insert sh and -c before it\n")
}

func TestRun_ExportsPermit(t *testing.T) {
	t.Parallel()
	nodes := redistest.URLs(redistest.Start(t, 3))
	r := start(t, nodes, "run", "--permits", "1", "job", "--", "sh", "-c", "echo permit $REDLOCK_PERMIT")
	r.expect(0, 0, "")
	if got := r.stdout.String(); got != "permit 0\n" {
		t.Error(got)
	}
}

func TestRun_LabelFromEnvironment(t *testing.T) {
	startMasters(t)
	t.Setenv("REDLOCK_LABEL", "pod-7")
	ready, isReady := tempPath(t, "ready")
	start(t, strings.Split(os.Getenv(nodesVariable), ","), "run", "job", "--", "sh", "-c", "touch "+isReady+"; sleep 60")
	redistest.Eventually(t, "it runs", exists(ready))
	expectOutput(t, 0, `job mutex held pod-7 `, "status", "job")
}

// The wait ends before its first reply arrives, so only the attempt before it has seen the holder.
func TestRun_ShortWaitReportsHolder(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1)[0]
	server.DB.Set(t.Context(), "lock:job", "holder", time.Hour)
	far := redistest.NewSlowProxy(t, server.Addr)
	far.Set(20 * time.Millisecond)
	start(t, []string{far.Addr}, "run", "--wait", "10ms", "-q", "-E", "0", "job", "--", "false").expect(0, 0, "")
}

func TestRun_WaitReportsLaterOutage(t *testing.T) {
	t.Parallel()
	server := redistest.Start(t, 1)[0]
	server.DB.Set(t.Context(), "lock:job", "holder", time.Hour)
	r := start(t, []string{server.Addr}, "run", "--wait", "5s", "job", "--", "true")
	redistest.Eventually(t, "it waits", func() bool { return queueLength(t, []*redistest.Server{server}, "job") == 1 })
	server.Kill()
	r.expectText(exitNoQuorum, "wait expired: no quorum")
}
