//go:build unix

package main

import (
	"encoding/json"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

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
	if l := locks[0]; l.Name != "job" || l.Token == 0 || len(l.Holders) != 1 || len(l.Nodes) != 3 ||
		l.Nodes[2].Holders[0] != l.Holders[0].ID ||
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
	mustAcquire(t, client.Mutex("job")) // initializes the restart records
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

// Status and doctor agree with run about a quarantine, even if no client has contacted the master since its restart.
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
	expectOutput(t, exitNoQuorum, `does not vote for another`, "run", "--wait", "10ms", "job", "--", "true")
	expectOutput(t, exitFailures, `not all masters vote after 100ms: `+regexp.QuoteMeta(servers[0].Addr)+`: in [0-9.ms]+`,
		"doctor", "--wait", "100ms")
	restart()
	expectOutput(t, 0, `All 3 masters vote`, "doctor", "--wait", "30s", "--max-ttl", "5s")
}

// A comma-separated group name copied from an error message identifies the lock.
func TestStatus_AcceptsGroupName(t *testing.T) {
	servers, client := startMasters(t)
	mustAcquire(t, client.Group([]string{"orders", "invoices"}))
	expectOutput(t, 0, `invoices,orders group held web-3 3/3 `, "status", "invoices,orders")
	servers[0].Kill()
	expectOutput(t, 0, `lock is released`, "release", "--yes", "invoices,orders")
	expectOutput(t, 0, `invoices mutex free`, "status", "invoices")
}

// A name with commas is reachable whether or not its parts can form a group, and never stands for just one of them.
func TestStatus_AcceptsCommaInName(t *testing.T) {
	_, client := startMasters(t)
	billing := mustAcquire(t, client.Mutex("billing"))
	for _, name := range []string{"job,", ",", "a,,b", "a,a", "draft,billing"} {
		mustAcquire(t, client.Mutex(name))
		expectOutput(t, 0, name+` mutex (held|partial) web-3`, "status", name)
		expectOutput(t, 0, `lock is released`, "release", "--yes", name)
		expectOutput(t, exitFailure, `nobody holds`, "release", "--yes", name)
	}
	if err := billing.Verify(t.Context()); err != nil {
		t.Error(err)
	}
	long := []string{strings.Repeat("a", redlock.MaxNameLen), "b"}
	mustAcquire(t, client.Group(long))
	expectOutput(t, 0, `lock is released`, "release", "--yes", strings.Join(long, ","))
	expectOutput(t, exitUsage, `the name is empty`, "status", "")

	endpoint, _ := redistest.StartCluster(t, 1)
	for _, scheme := range []string{"redis://", "redis+cluster://"} {
		t.Setenv(nodesVariable, scheme+endpoint[0].Addr)
		endpoint[0].DB.Set(t.Context(), "lock:tile:52.5,13.4", "holder", 0)
		expectOutput(t, 0, `lock is released`, "release", "--yes", "tile:52.5,13.4")
	}
}
