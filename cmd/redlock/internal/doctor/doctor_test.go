//go:build unix

package doctor_test

import (
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/cmd/redlock/internal/doctor"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// runDoctor runs redlock doctor against urls.
func runDoctor(t *testing.T, urls ...string) (code int, output string) {
	t.Helper()
	args := []string{"doctor", "--node-timeout", "3s"}
	for _, u := range urls {
		args = append(args, "--node", u)
	}
	code, stdout, stderr := clitest.RunInProcess(args...)
	if stderr != "" {
		t.Errorf("stderr: %s", stderr)
	}
	return code, stdout
}

// warnsOnlyOfLatency reports whether the only warning in output is one that a busy machine can cause.
func warnsOnlyOfLatency(output string) bool {
	return strings.Count(output, "warning: ") == 1 && strings.Contains(output, "takes 100ms or more")
}

func TestDoctor_ReportsFindings(t *testing.T) {
	t.Parallel()
	healthy := redistest.URLs(redistest.Start(t, 3, "--appendonly", "yes"))
	if code, out, err := clitest.RunInProcess("doctor", "--node", healthy[0], "--node", healthy[1], "--node", healthy[2], "--wait", "30s"); code != 0 {
		t.Fatal(out, err)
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
		"missing rights":   "poor on >p ~lock:* ~{*}:redlock:* resetchannels &lock:redlock:calls:* +eval +evalsha +info +ping +select +time +get +mget",
		"missing channels": "deaf on >p allkeys allcommands resetchannels",
		"no INFO":          "blind on >p allkeys allchannels allcommands -info",
	}
	fast, clock := redistest.StartStill(t, time.Now().Add(time.Hour))
	clock.Set(time.Now().Add(time.Hour))
	slow := redistest.NewSlowProxy(t, strings.TrimSuffix(strings.TrimPrefix(healthy[2], "redis://"), "/0"))
	slow.Set(doctor.LatencyThreshold)
	sentinel, _ := redistest.StartSentinel(t)
	for _, tt := range []struct {
		what   string
		node   string // replaces the third master
		code   int
		output string
	}{
		{"nothing", healthy[2], 0, "No problems found. Masters: 3"},
		{"the same server", "redis://localhost:" + port, doctor.ExitFailures, "is the same server as another master"},
		{"a replica", replica, doctor.ExitFailures, "is a replica"},
		{"a shard", one("--cluster-enabled", "yes"), doctor.ExitFailures, "is a shard of a Redis Cluster"},
		{"a wrong password", strings.Replace(healthy[2], "redis://", "redis://user:wrong@", 1), doctor.ExitFailures, "refuses the user or the password"},
		{"missing rights", "redis://poor:p@" + limited.Addr, doctor.ExitFailures, "does not give this user all rights that locks need"},
		{"missing channels", "redis://deaf:p@" + limited.Addr, doctor.ExitFailures, doctor.MinimalACL},
		{"a master that is down", "redis://127.0.0.1:" + redistest.FreePort(t), doctor.ExitFailures, "gives no usable answer"},
		{"no memory", one("--maxmemory", "1"), doctor.ExitFailures, "refuses writes"},
		{"a Sentinel", "redis://" + sentinel, doctor.ExitFailures, "the port of a Sentinel"},
		{"no TLS", strings.Replace(healthy[2], "redis:", "rediss:", 1), doctor.ExitFailures, "use redis://"},
		{"eviction", one("--maxmemory-policy", "allkeys-lru"), doctor.ExitFailures, "may evict keys"},
		{"no INFO", "redis://blind:p@" + limited.Addr, doctor.ExitWarnings, "does not say who it is"},
		{"a clock", "redis://" + fast.Addr, doctor.ExitWarnings, "has a clock that differs"},
		{"a long way", "redis://" + slow.Addr, doctor.ExitWarnings, "takes 100ms or more to answer"},
		{"replicas", "redis://" + watched.Addr, doctor.ExitWarnings, "takes writes without its replicas"},
	} {
		t.Run(tt.what, func(t *testing.T) {
			if user := users[tt.what]; user != "" {
				limited.ACL(t, user)
			}
			code, output := runDoctor(t, healthy[0], healthy[1], tt.node)
			if tt.code == 0 && warnsOnlyOfLatency(output) {
				return
			}
			if code != tt.code || !strings.Contains(output, tt.output) {
				t.Errorf("exit code %d, want %d and %q:\n%s", code, tt.code, tt.output, output)
			}
		})
	}
	watched.DB.ConfigSet(t.Context(), "min-replicas-to-write", "1")
	if _, output := runDoctor(t, healthy[0], healthy[1], "redis://"+watched.Addr); strings.Contains(output, "replicas") {
		t.Errorf("of a master that needs its replicas:\n%s", output)
	}
	dead := "redis://127.0.0.1:" + redistest.FreePort(t)
	code, output := runDoctor(t, healthy[0], dead, "redis://127.0.0.1:"+redistest.FreePort(t))
	if code != doctor.ExitFailures || !strings.Contains(output, "too few masters vote") {
		t.Errorf("exit code %d, in an outage:\n%s", code, output)
	}
	if code, output := runDoctor(t, healthy[:2]...); code != doctor.ExitWarnings || !strings.Contains(output, "there are 2 masters") {
		t.Errorf("exit code %d, of two nodes:\n%s", code, output)
	}
}

func TestDoctor_ACLUsesKeyPrefix(t *testing.T) {
	t.Parallel()
	limited := redistest.Start(t, 1)[0]
	limited.ACL(t, "poor on >p ~jobs:* +eval +evalsha +info +ping +select +time")
	_, output, _ := clitest.RunInProcess("doctor", "--key-prefix", "jobs", "--node", "redis://poor:p@"+limited.Addr)
	if !strings.Contains(output, " ~jobs:* ~{jobs:* ~{jobs}:* ~{*}:redlock:*:jobs:* resetchannels &jobs:redlock:calls:* ") {
		t.Error(output)
	}
}

func TestDoctor_WarnsOfSettings(t *testing.T) {
	t.Parallel()
	sh := clitest.NewShell(t)
	_, port, _ := strings.Cut(redistest.Start(t, 1)[0].Addr, ":")
	sh.Setenv(env.Nodes, "redis://:"+port+",")
	sh.Expect(doctor.ExitWarnings, `(?s)empty entry.*has no host.*x::NAME`, "doctor", "--key-prefix", "x:")
}

func TestDoctor_AgreesWithRunOnEveryTopology(t *testing.T) {
	t.Parallel()
	sh := clitest.NewShell(t)
	endpoint, _ := redistest.StartCluster(t, 1)
	servers := redistest.Start(t, 2)
	sentinel, _ := redistest.StartSentinel(t, servers[0])
	for _, scheme := range []string{"redis://", "redis+cluster://"} {
		sh.Setenv(env.Nodes, servers[1].Addr+" redis+sentinel://"+sentinel+"?master_name=m0 "+scheme+endpoint[0].Addr)
		sh.Expect(doctor.ExitWarnings, "the restart guard is off, because .* checks hash slots", "doctor")
		const warning = "^redlock: warning: the restart guard is off, .*\n$"
		sh.Expect(0, warning, "run", "--wait", "0", "job", "--", "true")
		sh.Expect(0, warning, "run", "-q", "--restart-guard", "on", "--wait", "0", "job", "--", "true")
		sh.Expect(0, "^$", "run", "-q", "--wait", "0", "job", "--", "true")
	}
	sh.Setenv(env.Nodes, endpoint[0].Addr)
	endpoint[0].DB.Set(t.Context(), "lock:stuck", "holder", 0)
	sh.Expect(0, "lock is released", "release", "--yes", "stuck")
}

// wantHealthy checks that doctor has no complaint about url, other than the latency of a busy machine.
func wantHealthy(t *testing.T, url string) {
	t.Helper()
	if code, output := runDoctor(t, url); code != 0 && (code != doctor.ExitWarnings || !warnsOnlyOfLatency(output)) {
		t.Errorf("%s: exit code %d:\n%s", url, code, output)
	}
}

func TestDoctor_AcceptsClusterWithReplicas(t *testing.T) {
	t.Parallel()
	shards, _ := redistest.StartCluster(t, 1, "--appendonly", "yes", "--repl-diskless-sync-delay", "0")
	redistest.Replicate(t, shards[0], redistest.JoinCluster(t, shards))
	wantHealthy(t, "redis+cluster://"+shards[0].Addr)
}

func TestDoctor_IgnoresPoolOfPlainURL(t *testing.T) {
	t.Parallel()
	huge := "=" + strconv.Itoa(math.MaxInt)
	master := redistest.Start(t, 1, "--appendonly", "yes")[0]
	names := []string{"pool_size", "min_idle_conns", "max_idle_conns", "max_active_conns", "pipeline_pool_size", "pipeline_min_idle_conns"}
	wantHealthy(t, "redis://"+master.Addr+"?"+strings.Join(names, huge+"&")+huge)
}

func TestDoctor_OffersRestartGuardOnlyWhereItWorks(t *testing.T) {
	t.Parallel()
	sh := clitest.NewShell(t)
	shards, _ := redistest.StartCluster(t, 1)
	offer := regexp.MustCompile(`(?i)restart.guard.on`)
	expect := func(address string, isOffered bool, code int, args ...string) {
		t.Helper()
		sh.Setenv(env.Nodes, address)
		if out := sh.Expect(code, "", args...); offer.MatchString(out) != isOffered {
			t.Errorf("%v on %s:\n%s", args, address, out)
		}
	}
	cluster := "redis+cluster://" + shards[0].Addr
	for address, isOffered := range map[string]bool{redistest.Start(t, 1)[0].Addr: true, shards[0].Addr: false, cluster: false} {
		expect(address, isOffered, doctor.ExitWarnings, "doctor")
		expect(address, isOffered, 0, "doctor", "--wait", "1m")
	}
	shards[0].Kill()
	expect(cluster, false, doctor.ExitFailures, "doctor")
}
