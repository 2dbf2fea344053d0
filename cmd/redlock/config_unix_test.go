//go:build unix

package main

import (
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// Given the same environment, the command and a service use the same locks.
func TestConfig_MatchesOpenEnv(t *testing.T) {
	servers, _ := startMasters(t)
	t.Setenv("REDLOCK_KEY_PREFIX", "jobs\n")
	t.Setenv("REDLOCK_LABEL", "pod-7\n")
	t.Setenv("REDLOCK_TTL", "50s")
	t.Setenv("REDLOCK_NODE_TIMEOUT", "3s")
	service, err := redlock.OpenEnv()
	if err != nil {
		t.Fatal(err)
	}
	defer service.Close()
	mustAcquire(t, service.Mutex("job"))
	expectOutput(t, 0, `job mutex held pod-7 3/3 `, "status", "job")
	expectOutput(t, exitNotAcquired, `held by pod-7`, "run", "--wait", "0", "job", "--", "true")
	expectOutput(t, 0, `job mutex free`, "status", "--key-prefix", "lock", "job")
	servers[0].DB.Set(t.Context(), "job", "of another library", 0)
	expectOutput(t, 0, `job mutex split without a label 1/3 `, "status", "--key-prefix", "", "job")
	expectOutput(t, 0, `lock is released`, "release", "--yes", "job")
}

func TestConfig_FlagOverridesVariable(t *testing.T) {
	three := "redis://a,redis://b,redis://c"
	for _, tt := range []struct {
		variable, value string
		flags           string
		want            string
	}{
		{"REDLOCK_TTL", "1ms", "", "REDLOCK_TTL 1ms is too short"},
		{"REDLOCK_TTL", "1ms", "--ttl 2ms", "--ttl 2ms is too short"},
		{"REDLOCK_TTL", "soon", "--ttl 2ms", "--ttl 2ms is too short"},
		{"REDLOCK_TTL", "soon", "", `REDLOCK_TTL is "soon"`},
		{"REDLOCK_MAX_TTL", "1ms", "", "REDLOCK_MAX_TTL 1ms is too short"},
		{"REDLOCK_MAX_TTL", "1ms", "--max-ttl 2ms", "--max-ttl 2ms is too short"},
		{"REDLOCK_NODE_TIMEOUT", "1ms", "", "REDLOCK_NODE_TIMEOUT 1ms is too short"},
		{"REDLOCK_NODE_TIMEOUT", "1ms", "--node-timeout 2ms", "--node-timeout 2ms is too short"},
		{"REDLOCK_NODES", `"` + three + `"`, "", "REDLOCK_NODES stands in quotes"},
		{"REDLOCK_NODES", `"` + three + `"`, "--node redis://a --node redis://a", "same address"},
		{"REDLOCK_RESTART_GUARD", "maybe", "", `REDLOCK_RESTART_GUARD is "maybe": use on, off or auto`},
		{"REDLOCK_TLS_CA", "/none", "", "REDLOCK_TLS_CA: open /none: "},
		{"REDLOCK_TLS_CA", "/none", "--tls-ca /other", "--tls-ca: open /other: "},
		{"REDLOCK_TLS_CERT", "/none", "--tls-key /other", "REDLOCK_TLS_CERT (/none) and --tls-key (/other): open /none: "},
	} {
		t.Run(tt.variable+" "+tt.flags, func(t *testing.T) {
			t.Setenv(nodesVariable, three)
			t.Setenv(tt.variable, tt.value)
			code, _, stderr := runInProcess(append(append([]string{"run"}, strings.Fields(tt.flags)...), "job", "--", "true")...)
			if code != exitUsage || !strings.Contains(stderr, tt.want) {
				t.Errorf("exit code %d, want %q: %s", code, tt.want, stderr)
			}
		})
	}
}

func TestConfig_MutualTLSAndACL(t *testing.T) {
	server, addr, cert, key := redistest.StartTLS(t, "--appendonly", "yes")
	server.ACL(t, strings.Replace(strings.TrimPrefix(aclForPrefix("jobs"), "ACL SETUSER "), "PASSWORD", "p/a#s?s%", 1))
	t.Setenv(nodesVariable, "rediss://"+addr)
	t.Setenv("REDLOCK_USER", "locker")
	t.Setenv("REDLOCK_PASSWORD", "p/a#s?s%\n")
	t.Setenv("REDLOCK_KEY_PREFIX", "jobs")
	expectOutput(t, exitNoQuorum, "certificate", "run", "--wait", "0", "job", "--", "true")
	expectOutput(t, 0, "No problems found", "doctor", "--tls-ca", cert, "--tls-cert", cert, "--tls-key", key)
	t.Setenv("REDLOCK_TLS_CA", cert)
	t.Setenv("REDLOCK_TLS_CERT", cert)
	t.Setenv("REDLOCK_TLS_KEY", key)
	expectOutput(t, 0, "No problems found", "doctor")
	r := start(t, []string{"rediss://" + addr}, "run", "--wait", "0", "job", "--", "env")
	r.expect(0, 0, "")
	if out := r.stdout.String(); strings.Contains(out, "REDLOCK_PASSWORD") || !strings.Contains(out, "REDLOCK_KEY_PREFIX=jobs\n") {
		t.Errorf("the command's environment: %s", out)
	}
}

func TestRestartGuard_SetByFlagOrVariable(t *testing.T) {
	servers, client := startMasters(t)
	mustAcquire(t, client.Mutex("held", redlock.WithTTL(time.Minute)))
	expectOutput(t, 0, "masters vote", "doctor", "--wait", "30s")
	for _, s := range servers[1:] {
		s.DB.FlushAll(t.Context())
	}
	t.Setenv("REDLOCK_RESTART_GUARD", "false")
	expectOutput(t, exitNoQuorum, "does not vote", "run", "--restart-guard", "on", "--wait", "10ms", "job", "--", "true")
	expectOutput(t, exitFailures, "too few masters vote", "doctor", "--restart-guard", "auto")
	expectOutput(t, 0, "", "run", "--wait", "0", "job", "--", "true")
	expectOutput(t, exitWarnings, "append-only", "doctor")
}

func TestConfig_OpenEnvNamesKeepEnv(t *testing.T) {
	t.Setenv(nodesVariable, "a:1")
	for _, entry := range withoutSecrets() {
		if name, value, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "REDLOCK_") {
			t.Setenv(name, value)
		}
	}
	t.Setenv(nodesVariable, "")
	if _, err := redlock.OpenEnv(); err == nil || !strings.Contains(err.Error(), "--keep-env") {
		t.Errorf("OpenEnv: %v", err)
	}
}
