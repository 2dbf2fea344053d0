package portable_test

import (
	"strings"
	"testing"

	"github.com/alicebob/miniredis/v2"
)

// The exit codes of redlock itself.
const (
	exitHeld      = 75
	exitLeaseLost = 124
)

const lockKey = "lock:job"

func wantLocked(t *testing.T, master *miniredis.Miniredis, want bool) {
	t.Helper()
	if got := master.Exists(lockKey); got != want {
		t.Errorf("the master has the lock: %v, want %v", got, want)
	}
}

func TestRun_PassesExitCodeOn(t *testing.T) {
	t.Parallel()
	master := miniredis.RunT(t)
	for _, code := range []byte{0, 7} {
		run, command := startRun(t, master)
		wantLocked(t, master, true)
		command.order(t, code)
		run.wantExit(t, int(code))
		wantLocked(t, master, false)
	}
}

func TestRun_RefusesSecondRun(t *testing.T) {
	t.Parallel()
	master := miniredis.RunT(t)
	run, command := startRun(t, master)
	second := []string{"run", "--wait", "0", "job", "--", binary, "version"}
	if out := start(t, master, second...).wantExit(t, exitHeld); out != "" {
		t.Errorf("the second command has run: %s", out)
	}
	command.order(t, 0)
	run.wantExit(t, 0)
	if start(t, master, second...).wantExit(t, 0) == "" {
		t.Error("the second command has not run, although the lock is free")
	}
}

func TestRun_LostLeaseEndsCommandAndChild(t *testing.T) {
	t.Parallel()
	master := miniredis.RunT(t)
	run, command := startRun(t, master, "--ttl", "15s") // the extension after a third of it finds the loss
	child := command.startChild(t)
	master.Del(lockKey)
	command.wantEnded(t, "the command")
	child.wantEnded(t, "its child")
	run.wantExit(t, exitLeaseLost)
}

func TestRun_FailsAfterKillingChild(t *testing.T) {
	t.Parallel()
	master := miniredis.RunT(t)
	run, command := startRun(t, master)
	child := command.startChild(t)
	command.order(t, 0)
	run.wantExit(t, exitLeaseLost)
	child.wantEnded(t, "its child")
	wantLocked(t, master, false)
}

func TestRun_DeathEndsCommandAndChild(t *testing.T) {
	t.Parallel()
	master := miniredis.RunT(t)
	run, command := startRun(t, master)
	child := command.startChild(t)
	must(t, run.Process.Kill())
	command.wantEnded(t, "the command")
	child.wantEnded(t, "its child")
	wantLocked(t, master, true)
}

func TestLock_HoldsUntilUnlock(t *testing.T) {
	t.Parallel()
	master := miniredis.RunT(t)
	handle := strings.TrimSpace(start(t, master, "lock", "--for", "1h", "job").wantExit(t, 0))
	start(t, master, "lock", "--for", "1h", "--wait", "0", "job").wantExit(t, exitHeld)
	start(t, master, "verify", "--handle", handle, "job").wantExit(t, 0)
	wantLocked(t, master, true)
	start(t, master, "unlock", "--handle", handle, "job").wantExit(t, 0)
	wantLocked(t, master, false)
	start(t, master, "verify", "--handle", handle, "job").wantExit(t, exitLeaseLost)
}
