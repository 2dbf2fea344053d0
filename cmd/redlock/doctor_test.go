//go:build unix

package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/redistest"
	"github.com/redquorum/locks/redlock"
)

// examine returns what the doctor says of the nodes, and its exit code.
func examine(t *testing.T, urls ...string) (code int, says string) {
	t.Helper()
	args := []string{"doctor", "--node-timeout", "3s"}
	for _, u := range urls {
		args = append(args, "--node", u)
	}
	code, stdout, stderr := inProcess(args...)
	if stderr != "" {
		t.Errorf("stderr: %s", stderr)
	}
	return code, stdout
}

func TestTheDoctorFindsWhatIsWrong(t *testing.T) {
	healthy := redistest.URLs(redistest.Start(t, 3, "--appendonly", "yes"))
	if code, out, err := inProcess("doctor", "--node", healthy[0], "--node", healthy[1], "--node", healthy[2], "--wait", "30s"); code != 0 {
		t.Fatal(out, err) // from then on they are not new
	}
	_, port, _ := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(healthy[1], "redis://"), "/0"), ":")
	one := func(args ...string) string {
		return redistest.URLs(redistest.Start(t, 1, append([]string{"--appendonly", "yes"}, args...)...))[0]
	}
	limited := redistest.Start(t, 1, "--appendonly", "yes")[0]
	watched := redistest.Start(t, 1, "--appendonly", "yes")[0]
	_, master, _ := strings.Cut(watched.Addr, ":")
	replica := one("--replicaof", "127.0.0.1", master)
	redistest.Eventually(t, "the master has a replica", func() bool {
		return strings.Contains(watched.DB.Info(t.Context(), "replication").Val(), "state=online")
	})
	users := map[string]string{
		"missing rights":   "poor on >p ~lock:* ~{*}:redlock:* &lock:redlock:calls:* +eval +evalsha +info +ping +select +time +get +mget",
		"missing channels": "deaf on >p allkeys allcommands resetchannels",
		"no INFO":          "blind on >p allkeys allchannels allcommands -info",
	}
	fast, clock := redistest.StartStill(t, time.Now().Add(time.Hour))
	clock.Set(time.Now().Add(time.Hour))
	slow := redistest.NewSlowProxy(t, strings.TrimSuffix(strings.TrimPrefix(healthy[2], "redis://"), "/0"))
	slow.Set(distant)
	sentinel, _ := redistest.StartSentinel(t)
	for _, tt := range []struct {
		what string
		node string // in the place of the third
		code int
		says string
	}{
		{"nothing", healthy[2], 0, "No problems found. Masters: 3"},
		{"the same server", "redis://localhost:" + port, exitFailures, "is the same server as another master"},
		{"a replica", replica, exitFailures, "is a replica"},
		{"a shard", one("--cluster-enabled", "yes"), exitFailures, "is a shard of a Redis Cluster"},
		{"a wrong password", strings.Replace(healthy[2], "redis://", "redis://user:wrong@", 1), exitFailures, "refuses the user or the password"},
		{"missing rights", "redis://poor:p@" + limited.Addr, exitFailures, "does not give this user all rights that locks need"},
		{"missing channels", "redis://deaf:p@" + limited.Addr, exitFailures, minimalRights},
		{"a master that is down", "redis://127.0.0.1:" + redistest.FreePort(t), exitFailures, "gives no usable answer"},
		{"a Sentinel", "redis://" + sentinel, exitFailures, "the port of a Sentinel"},
		{"no TLS", strings.Replace(healthy[2], "redis:", "rediss:", 1), exitFailures, "use redis://"},
		{"eviction", one("--maxmemory-policy", "allkeys-lru"), exitFailures, "may evict keys"},
		{"no INFO", "redis://blind:p@" + limited.Addr, exitWarnings, "does not say who it is"},
		{"a clock", "redis://" + fast.Addr, exitWarnings, "has a clock that differs"},
		{"a long way", "redis://" + slow.Addr, exitWarnings, "takes 100ms or more to answer"},
		{"replicas", "redis://" + watched.Addr, exitWarnings, "takes writes without its replicas"},
		{"no persistence", redistest.URLs(redistest.Start(t, 1))[0], exitWarnings, "writes no append-only file"},
	} {
		t.Run(tt.what, func(t *testing.T) {
			if user := users[tt.what]; user != "" {
				limited.ACL(t, user)
			}
			code, says := examine(t, healthy[0], healthy[1], tt.node)
			if tt.code == 0 && strings.Count(says, "warning: ") == 1 && strings.Contains(says, "takes 100ms or more") {
				return // which may be true of a machine that is busy with other things
			}
			if code != tt.code || !strings.Contains(says, tt.says) {
				t.Errorf("exit code %d, want %d and %q:\n%s", code, tt.code, tt.says, says)
			}
		})
	}
	watched.DB.ConfigSet(t.Context(), "min-replicas-to-write", "1")
	if _, says := examine(t, healthy[0], healthy[1], "redis://"+watched.Addr); strings.Contains(says, "replicas") {
		t.Errorf("of a master that needs its replicas:\n%s", says)
	}
	dead := "redis://127.0.0.1:" + redistest.FreePort(t)
	if code, says := examine(t, healthy[0], dead, "redis://127.0.0.1:"+redistest.FreePort(t)); code != exitFailures || !strings.Contains(says, "too few masters vote") {
		t.Errorf("exit code %d, in an outage:\n%s", code, says)
	}
	if code, says := examine(t, healthy[:2]...); code != exitWarnings || !strings.Contains(says, "there are 2 masters") {
		t.Errorf("exit code %d, of two nodes:\n%s", code, says)
	}
}

func TestTheDoctorNamesTheRightsForThePrefix(t *testing.T) {
	limited := redistest.Start(t, 1)[0]
	limited.ACL(t, "poor on >p ~jobs:* +eval +evalsha +info +ping +select +time")
	_, says, _ := inProcess("doctor", "--key-prefix", "jobs", "--node", "redis://poor:p@"+limited.Addr)
	if !strings.Contains(says, " ~jobs:* ~{*}:redlock:* &jobs:redlock:calls:* ") {
		t.Error(says)
	}
}

// What no server here can be: an old one, and one that restarted a moment ago.
func TestTheDiagnosisOfWhatNodesTell(t *testing.T) {
	healthy := redlock.NodeHealth{Node: "n", ID: "1", Role: "master", Version: "7.0.15", Eviction: "noeviction", AppendOnly: true}
	old, silent, anonymous := healthy, healthy, healthy
	anonymous.ID = ""
	old.Version, silent.Silent = "5.0.14", time.Second
	for _, tt := range []struct {
		of   redlock.NodeHealth
		want string
	}{{healthy, ""}, {old, "n runs a version below 6"}, {silent, "n does not vote yet"}, {anonymous, "n reports no run_id"}} {
		found := diagnose([]redlock.NodeHealth{tt.of})
		if tt.want == "" && len(found) > 0 || tt.want != "" && (len(found) != 1 || found[0].what != tt.want || found[0].fails) {
			t.Errorf("%+v, want %q", found, tt.want)
		}
	}
}

func TestTheDoctorPrintsTheDocumentedRights(t *testing.T) {
	page, err := os.ReadFile("../../docs/operations.md")
	if err != nil || !strings.Contains(string(page), minimalRights+"\n") {
		t.Errorf("docs/operations.md has other rights than the doctor prints: %v", err)
	}
}

func TestDoctor_WarnsOfSettings(t *testing.T) {
	_, port, _ := strings.Cut(redistest.Start(t, 1)[0].Addr, ":")
	t.Setenv(nodesVariable, "redis://:"+port+",")
	tells(t, exitWarnings, `(?s)empty entry.*has no host.*x::NAME.*note: .*WithFenceIdleTTL`, "doctor", "--key-prefix", "x:")
}

func TestDoctor_AgreesWithRunOnEveryTopology(t *testing.T) {
	endpoint, _ := redistest.StartCluster(t, 1)
	servers := redistest.Start(t, 2)
	sentinel, _ := redistest.StartSentinel(t, servers[0])
	for _, scheme := range []string{"redis://", "redis+cluster://"} {
		t.Setenv(nodesVariable, servers[1].Addr+" redis+sentinel://"+sentinel+"?master_name=m0 "+scheme+endpoint[0].Addr)
		tells(t, exitWarnings, "the restart guard is off, because .* checks hash slots", "doctor")
		tells(t, 0, "^$", "run", "--wait", "0", "job", "--", "true")
	}
	t.Setenv(nodesVariable, endpoint[0].Addr)
	endpoint[0].DB.Set(t.Context(), "lock:stuck", "holder", 0)
	tells(t, 0, "lock is released", "release", "--yes", "stuck")
}
