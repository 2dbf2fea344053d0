//go:build unix

package run_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// Masters that have lost their data are quarantined from the first use, which here is the job itself.
func TestRun_WaitZeroOutlastsQuarantine(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 3} {
		servers := redistest.Start(t, n)
		run := func(maxTTL string) *clitest.Process {
			return clitest.TryLock(t, redistest.URLs(servers), "-q", "--restart-guard", "on", "--max-ttl", maxTTL, "job")
		}
		run("1s").ExpectText(0, "")
		for _, s := range servers[:n/2+1] {
			s.DB.FlushAll(t.Context())
		}
		run("1s").ExpectText(0, "")
	}
}

func TestRun_QuarantineWaitEndsEarly(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 1)
	try := func(maxTTL string) *clitest.Process {
		return clitest.TryLock(t, redistest.URLs(servers), "-q", "--restart-guard", "on", "--max-ttl", maxTTL, "job")
	}
	interrupted := try("1h")
	redistest.Eventually(t, "it says that it waits", func() bool {
		return strings.Contains(interrupted.Stderr.String(), "for the restart guard")
	})
	_ = interrupted.Cmd.Process.Signal(syscall.SIGTERM)
	interrupted.Expect(supervise.ExitSignal+int(syscall.SIGTERM), 2, "ended while waiting")
	try("1m").Expect(cli.ExitNoQuorum, 1, "too long for --max-ttl 1m0s")
	servers[0].Kill()
	try("1h").Expect(cli.ExitNoQuorum, 1, "no quorum")
}
