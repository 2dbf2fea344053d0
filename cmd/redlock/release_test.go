//go:build unix

package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/redquorum/locks/redlock"
)

func TestRelease_RevokesLease(t *testing.T) {
	_, client := startMasters(t)
	expectOutput(t, exitFailure, `nobody holds "job"`, "release", "--yes", "job")
	lease := mustAcquire(t, client.Mutex("job"))
	expectOutput(t, exitFailure, `release takes exact names; .* redlock list 'j\*'`, "release", "--yes", "j*")
	expectOutput(t, exitFailure, `do not include the key prefix`, "release", "--yes", "lock:job")
	expectOutput(t, 0, `web-3 holds the mutex "job" on 3 of 3 masters. It has held it for [0-9.µm]+s, and has another .*s\.\nThe lock is released\.`,
		"release", "--yes", "job")
	if err := lease.Verify(t.Context()); !errors.Is(err, redlock.ErrLeaseLost) {
		t.Error(err)
	}

	first, second := mustAcquire(t, client.Semaphore("job", 2)), mustAcquire(t, client.Semaphore("job", 2))
	expectOutput(t, exitUsage, `choose one of these with --holder: [0-9a-f]{16} \(web-3\), [0-9a-f]{16} \(web-3\)`,
		"release", "--yes", "job")
	expectOutput(t, exitUsage, `with --holder`, "release", "--yes", "--holder", "1", "job")
	status, err := client.Semaphore("job", 2).Inspect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	expectOutput(t, 0, `lock is released`, "release", "--yes", "--holder", status.Holders[0].ID, "job")
	if a, b := first.Verify(t.Context()), second.Verify(t.Context()); (a == nil) == (b == nil) {
		t.Errorf("one of two permits should be lost: %v, %v", a, b)
	}

	first, second = mustAcquire(t, client.Semaphore("other", 2)), mustAcquire(t, client.Semaphore("other", 2))
	expectOutput(t, 0, `lock is released`, "release", "--yes", "--holder", second.Holder(), "other") // as in REDLOCK_HOLDER
	if a, b := first.Verify(t.Context()), second.Verify(t.Context()); a != nil || !errors.Is(b, redlock.ErrLeaseLost) {
		t.Errorf("the second permit should be lost: %v, %v", a, b)
	}
}

func TestRelease_AsksForConfirmation(t *testing.T) {
	_, client := startMasters(t)
	lease := mustAcquire(t, client.Mutex("job"))
	for _, tt := range []struct {
		answer string
		code   int
		held   bool
	}{{"", exitFailure, true}, {"n\n", exitFailure, true}, {"y\n", 0, false}} {
		var out, err strings.Builder
		root := newRootCommand()
		root.SetArgs([]string{"release", "--node-timeout", "3s", "job"})
		root.SetIn(strings.NewReader(tt.answer))
		root.SetOut(&out)
		root.SetErr(&err)
		if code := exitCode(root.Execute()); code != tt.code || !strings.Contains(out.String(), "Release it? [y/N]") {
			t.Errorf("answer %q: exit code %d, %s", tt.answer, code, out.String())
		}
		if held := lease.Verify(t.Context()) == nil; held != tt.held {
			t.Errorf("answer %q: it is held: %t", tt.answer, held)
		}
	}
}

func TestRelease_ForeignLockWithoutTTL(t *testing.T) {
	servers, _ := startMasters(t)
	for _, s := range servers {
		s.DB.Set(t.Context(), "lock:job", "foreign", 0)
	}
	expectOutput(t, 0, `on 3 of 3 masters\. It has no expiry\.\nThe lock is released`, "release", "--yes", "job")
}
