package kubernetes_test

import (
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestManifest_StartsHealthyMasters(t *testing.T) {
	t.Parallel()
	const password = "s3cret"
	m := readManifest(t)
	variable, probe := m.redis().Env[0].Name, m.redis().Probe.Exec.Command
	redistest.Tool(t, probe[0])
	var args []string
	for _, arg := range m.redis().Args {
		args = append(args, strings.ReplaceAll(arg, "$("+variable+")", password))
	}
	servers := redistest.Start(t, m.set.Spec.Replicas, args...)

	_, port, _ := net.SplitHostPort(servers[0].Addr)
	for _, given := range []string{password, "wrong", ""} {
		cmd := exec.Command(probe[0], slices.Concat([]string{"-p", port}, probe[1:])...)
		cmd.Env = append(os.Environ(), variable+"="+given)
		if out, err := cmd.CombinedOutput(); (err == nil) != (given == password) {
			t.Errorf("the probe with password %q: error %v\n%s", given, err, out)
		}
	}

	command := filepath.Join(t.TempDir(), "redlock")
	build := exec.Command("go", "build", "-C", "../..", "-ldflags=-s -w", "-o", command, "./cmd/redlock")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	redistest.Eventually(t, "doctor prints no finding and no note", func() bool { // latency on a busy machine is one
		doctor := exec.Command(command, "doctor", "--node-timeout", "3s")
		doctor.Env = append(os.Environ(),
			"REDLOCK_NODES="+strings.Join(redistest.URLs(servers), ","), "REDLOCK_PASSWORD="+password)
		out, err := doctor.CombinedOutput()
		t.Logf("%s", out)
		return err == nil && string(out) == "No problems found. Masters: 3\n"
	})
}
