//go:build unix

package acquire_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
	"github.com/redquorum/locks/internal/node"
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

// The wait goes on only while the quarantine can end.
func TestRun_QuarantineWaitNeedsMajority(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ masters, killed, code int }{
		{1, 1, cli.ExitNoQuorum}, {2, 1, cli.ExitNoQuorum}, {3, 2, cli.ExitNoQuorum}, {3, 1, 0},
	} {
		servers := redistest.Start(t, tt.masters)
		for _, s := range servers {
			s.DB.Set(t.Context(), node.RecordKey("lock"), strings.Repeat("f", 40), 0) // of an earlier process
		}
		job := clitest.TryLock(t, redistest.URLs(servers), "-q", "--restart-guard", "on", "--max-ttl", "1h", "job")
		redistest.Eventually(t, "it says that it waits", func() bool {
			return strings.Contains(job.Stderr.String(), "for the restart guard")
		})
		for _, s := range servers[:tt.killed] {
			s.Kill()
		}
		if tt.code == 0 {
			probes := func() string {
				return servers[1].DB.InfoMap(t.Context(), "commandstats").Item("Commandstats", "cmdstat_exists")
			}
			for range 4 { // so that it has noticed the dead master
				before := probes()
				redistest.Eventually(t, "it probes again", func() bool { return probes() != before })
			}
			for _, s := range servers[tt.killed:] { // the quarantine ends
				s.DB.Set(t.Context(), node.RecordKey("lock"), s.DB.InfoMap(t.Context(), "server").Item("Server", "run_id"), 0)
			}
		}
		job.ExpectText(tt.code, "")
	}
}
