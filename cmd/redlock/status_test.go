//go:build unix

package main

import (
	"encoding/json"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/redistest"
	"github.com/redquorum/locks/redlock"
)

// startMasters starts masters that REDLOCK_NODES names, and a client of them.
func startMasters(t *testing.T) ([]*redistest.Server, *redlock.Client) {
	t.Helper()
	servers := redistest.Start(t, 3)
	t.Setenv(nodesVariable, strings.Join(redistest.URLs(servers), ","))
	client, err := redlock.Open(redistest.URLs(servers), redlock.WithLabel("web-3"), redlock.WithLogger(slog.New(slog.DiscardHandler)),
		redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(3*time.Second))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	// An acquire returns at a quorum, and would miss a new master whose quarantine is still unresolved.
	if err := mustAcquire(t, client.Mutex("deploy", redlock.WithTTL(5*time.Second))).Release(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, s := range servers {
		redistest.Eventually(t, s.Addr+" votes", func() bool {
			return node.Record(s.DB.Get(t.Context(), node.RecordKey("lock")).Val()).Remembers()
		})
	}
	return servers, client
}

func mustAcquire(t *testing.T, l redlock.Locker) *redlock.Lease {
	t.Helper()
	lease, err := l.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return lease
}

// expectOutput runs redlock and checks its exit code and that it writes what matches, spaces aside. The machine may be busy with other things.
func expectOutput(t *testing.T, code int, want string, args ...string) string {
	t.Helper()
	args = slices.Insert(args, 1, "--node-timeout", "3s")
	got, stdout, stderr := runInProcess(args...)
	if got != code || !regexp.MustCompile(want).MatchString(regexp.MustCompile(` +`).ReplaceAllString(stdout+stderr, " ")) {
		t.Errorf("redlock %s: exit code %d, want %d and %q:\n%s%s", strings.Join(args, " "), got, code, want, stdout, stderr)
	}
	return stdout
}

func TestStatus_ShowsLocks(t *testing.T) {
	servers, client := startMasters(t)
	mustAcquire(t, client.Mutex("job"))
	mustAcquire(t, client.Semaphore("render", 5))
	mustAcquire(t, client.RWMutex("render").Writer())
	expectOutput(t, 0, `(?s)LOCK .*`+
		`job mutex held web-3 3/3 [0-9.µm]+s [0-9.m]+s 0\n`+
		`render semaphore held web-3 3/3 .*`+
		`render read-write held web-3, writing 3/3 .*`+
		`free mutex free - - - - 0\n$`, "status", "job", "render", "free")

	var locks []lockJSON
	if err := json.Unmarshal([]byte(expectOutput(t, 0, "", "status", "--json", "job")), &locks); err != nil {
		t.Fatal(err)
	}
	if l := locks[0]; l.Name != "job" || l.Token == 0 || len(l.Holders) != 1 || len(l.Nodes) != 3 || l.Nodes[2].Holders[0] != l.Holders[0].ID ||
		*l.Holders[0].TTL > 60 || l.Holders[0].Since.After(time.Now()) {
		t.Errorf("%+v", locks)
	}

	servers[0].Kill()
	expectOutput(t, 0, `job mutex partial web-3 2/3 `, "status", "job")
	servers[1].Kill()
	expectOutput(t, exitNoQuorum, `(?s)job mutex split web-3 1/3 .*no quorum`, "status", "job")
}

func TestStatus_ShowsMasters(t *testing.T) {
	servers, client := startMasters(t)
	mustAcquire(t, client.Mutex("job")) // from then on they are not new
	expectOutput(t, 0, `(?s)MASTER .*127.0.0.1:\d+ yes master \d+\.[0-9.]+ [0-9.µm]+s [-+][0-9.]+ms\n.*127`, "status")
	servers[1].Kill()
	expectOutput(t, 0, regexp.QuoteMeta(servers[1].Addr)+` no: .*connection refused`, "status")
	var nodes []masterJSON
	if err := json.Unmarshal([]byte(expectOutput(t, 0, "", "status", "--json")), &nodes); err != nil {
		t.Fatal(err)
	}
	if len(nodes) != 3 || nodes[0].Role != "master" || nodes[1].Error == "" {
		t.Errorf("%+v", nodes)
	}
	servers[0].Kill()
	expectOutput(t, exitNoQuorum, `no quorum`, "status")
}

// Masters that have restarted do not vote for a while, also if nobody has asked them since. Who looks must find what run will.
func TestStatus_ShowsQuarantine(t *testing.T) {
	servers, client := startMasters(t)
	mustAcquire(t, client.Mutex("job", redlock.WithTTL(time.Hour))) // a long lock does not prolong the quarantine
	_ = client.Close()
	restart := func() {
		for _, s := range servers[:2] {
			s.Kill()
			s.Restart()
			s.WaitUp()
		}
	}
	expectOutput(t, 0, `All 3 masters vote`, "doctor", "--wait", "30s")
	restart()
	expectOutput(t, exitNoQuorum, regexp.QuoteMeta(servers[0].Addr)+` in [0-9.ms]+ `, "status")
	expectOutput(t, exitFailures, `too few masters vote`, "doctor")
	expectOutput(t, exitNoQuorum, `does not vote for another`, "run", "--wait", "0", "job", "--", "true")
	expectOutput(t, exitFailures, `not all masters vote after 100ms: `+regexp.QuoteMeta(servers[0].Addr)+`: in [0-9.ms]+`, "doctor", "--wait", "100ms")
	restart()
	expectOutput(t, 0, `All 3 masters vote`, "doctor", "--wait", "30s", "--max-ttl", "5s")
}

func TestRelease_RevokesLease(t *testing.T) {
	_, client := startMasters(t)
	expectOutput(t, exitFailure, `nobody holds "job"`, "release", "--yes", "job")
	lease := mustAcquire(t, client.Mutex("job"))
	expectOutput(t, 0, `web-3 holds the mutex "job" on 3 of 3 masters. It has held it for [0-9.µm]+s, and has another .*s\.\nThe lock is released\.`, "release", "--yes", "job")
	if err := lease.Verify(t.Context()); !errors.Is(err, redlock.ErrLeaseLost) {
		t.Error(err)
	}

	first, second := mustAcquire(t, client.Semaphore("job", 2)), mustAcquire(t, client.Semaphore("job", 2))
	expectOutput(t, exitUsage, `choose one of these with --holder: [0-9a-f]{16} \(web-3\), [0-9a-f]{16} \(web-3\)`, "release", "--yes", "job")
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
	expectOutput(t, 0, `lock is released`, "release", "--yes", "--holder", second.Holder(), "other") // as REDLOCK_HOLDER tells it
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
