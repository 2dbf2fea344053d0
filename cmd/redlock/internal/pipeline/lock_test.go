//go:build unix

package pipeline_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/cmd/redlock/internal/supervise"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestLock_ExcludesOthersUntilUnlock(t *testing.T) {
	t.Parallel()
	for _, masters := range []int{1, 3, 5} {
		s := newSite(t, masters)
		old := s.lock()
		s.Expect(cli.ExitNotAcquired, "^$", "lock", "-q", "--for", "1h", "--wait", "0", "qa")
		s.Expect(cli.ExitNotAcquired, "held", "run", "--wait", "0", "qa", "--", "true")
		s.use("unlock", " "+old+"\r\n", 0, "^$")

		current := s.lock()
		for _, command := range []string{"verify", "unlock"} {
			s.use(command, old, cli.ExitLeaseLost, "does not hold the lock")
			s.use(command, old, cli.ExitLeaseLost, "^$", "--quiet")
		}
		s.use("verify", current+"\r\n", 0, "^$")
	}
}

func TestLock_ExchangesHandlesWithLibrary(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	var got struct {
		Handle, Holder string
		Token          int64
	}
	out := s.Expect(0, "", "lock", "--for", "1h", "--json", "--fair", "--label", "build 17", "qa")
	locktest.WantErr(t, json.Unmarshal([]byte(out), &got), nil)
	mutex := locktest.OpenURLs(t, redistest.URLs(s.masters)).Mutex("qa", redlock.WithTTL(time.Hour))
	status, err := mutex.Inspect(t.Context())
	locktest.WantErr(t, err, nil)
	if h := status.Holders[0]; h.ID != got.Holder || int64(h.Token) != got.Token || h.Label != "build 17" {
		t.Errorf("the output is %s, and the holder is %+v", out, h)
	}
	lease, err := mutex.Resume(t.Context(), got.Handle)
	locktest.WantErr(t, err, nil)
	handle, err := lease.Detach(t.Context())
	locktest.WantErr(t, err, nil)
	s.use("verify", handle, 0, "^$")
	s.use("unlock", handle, 0, "^$")
	s.wantFree()
}

func TestLock_AcquiresWithShortTTL(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.Setenv("REDLOCK_TTL", "1h")
	s.Setenv("REDLOCK_MAX_TTL", "1h")
	s.do("config set slowlog-log-slower-than 0", 0) // logs every command
	s.lock()
	log := s.masters[0].DB.SlowLogGet(t.Context(), -1).Val()
	log = slices.DeleteFunc(log, func(call redis.SlowLog) bool {
		return !strings.HasPrefix(strings.ToLower(call.Args[0]), "eval") || !slices.Contains(call.Args, "lock:qa")
	})
	if first := log[len(log)-1].Args; !slices.Contains(first, "10000") {
		t.Errorf("the first script lacks a TTL of 10s: %q", first)
	}
}

func TestLock_LastsAsAskedWithLongNodeTimeout(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.Start("lock", "--for", "30s", "--node-timeout", "1m", "qa").Expect(0, 0, "")
	if ttl := s.ttl(0); ttl > 30*time.Second {
		t.Errorf("the lock lasts for %v", ttl)
	}
}

func TestLock_ReachesEveryMaster(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	s.do("set lock:qa killed-rival ex 3", 2)
	s.lock()
	if ttl := s.ttl(2); ttl < 50*time.Minute {
		t.Errorf("the last master has the lock for %v", ttl)
	}
}

func TestLock_NamesMasterThatKeepsAnotherLock(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	s.do("set lock:qa missed-unlock ex 3600", 2)
	s.Start("lock", "--for", "1h", "qa").Expect(0, 1, s.masters[2].Addr+" has not stored the lock")
}

// startRepairing starts redlock lock, and returns while a rival's attempt on the last master delays the handle.
func (s *site) startRepairing() *clitest.Process {
	s.do("set lock:qa rival ex 10", 2)
	s.do("config resetstat", 2)
	r := s.Start("lock", "--for", "1h", "qa")
	redistest.Eventually(s.t, "the repair is repeated", func() bool { return s.ttl(0) > time.Minute && s.masters[2].Calls("evalsha") > 10 })
	return r
}

func TestLock_PrintsHandleDespiteLateOutage(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	r := s.startRepairing()
	s.do(deny, 0, 1)
	r.ExpectText(0, "")
	s.do(allow, 0, 1)
	s.use("unlock", r.Stdout.String(), 0, "")
}

func TestLock_SaysHowToReleaseAfterSignalInOutage(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	r := s.startRepairing()
	// Only releases fail. A failed extension would end the command, possibly before the signal arrives.
	s.do("acl setuser default -del", 0, 1)
	_ = r.Cmd.Process.Signal(syscall.SIGTERM)
	r.ExpectText(supervise.ExitSignal+int(syscall.SIGTERM), "the lock may stay for 1h")
	s.do(allow, 0, 1)
	advice := regexp.MustCompile(`redlock release .*`).FindString(r.Stderr.String())
	release := clitest.Script(t.TempDir(), redistest.URLs(s.masters), strings.Replace(advice, "release", "release --yes", 1))
	locktest.WantErr(t, release.Run(), nil)
	clitest.AwaitFree(t, s.masters[:2], "qa")
}

func TestLock_SignalLeavesNoLock(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	r := s.startRepairing()
	_ = r.Cmd.Process.Signal(syscall.SIGTERM)
	r.Expect(supervise.ExitSignal+int(syscall.SIGTERM), 1, "terminated")
	clitest.AwaitFree(t, s.masters[:2], "qa")
	if r.Stdout.Len() > 0 {
		t.Errorf("the output is %q", &r.Stdout)
	}
}

func TestLock_ClosedOutputLeavesNoLock(t *testing.T) {
	t.Parallel()
	s := newSite(t, 3)
	pipe, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	locktest.WantErr(t, err, nil)
	out := os.NewFile(uintptr(pipe[0]), "stdout")
	defer out.Close()
	// Unlike closing, this also works if a concurrent fork has the other end.
	locktest.WantErr(t, errors.Join(syscall.Shutdown(pipe[0], syscall.SHUT_WR), syscall.Close(pipe[1])), nil)
	r := &clitest.Process{T: t, Cmd: clitest.Script(t.TempDir(), redistest.URLs(s.masters), "exec redlock lock --for 1h qa")}
	r.Cmd.Stdout, r.Cmd.Stderr = out, &r.Stderr
	r.Start()
	r.Expect(cli.ExitFailure, 1, "broken pipe")
	s.wantFree()
}

func TestLock_WarnsOfLongLockWithoutPersistence(t *testing.T) {
	t.Parallel()
	for _, masters := range []int{1, 3} {
		s := newSite(t, masters)
		s.Start("lock", "--for", "1h", "persistent").Expect(0, 0, "")
		s.do("config set appendonly no", 0)
		s.Start("lock", "--for", "1h", "long").Expect(0, 1, "no persistence on "+s.masters[0].Addr+", so")
		s.Start("lock", "--for", "1h", "-q", "quiet").Expect(0, 0, "")
		s.Start("lock", "--for", "1m", "short").Expect(0, 0, "")
	}
}

func TestLock_AdviceNamesItsOwnFlag(t *testing.T) {
	t.Parallel()
	newSite(t, 1).Expect(0, "lower --for or raise --max-ttl .* stops all locking",
		"lock", "--for", "1h", "--restart-guard", "on", "--max-ttl", "100ms", "qa")
}

func TestPipelines_NeverOverlap(t *testing.T) {
	t.Parallel()
	s, random := newSite(t, 3), randtest.New(t)
	// The timeout is per handover, because the time to serve the whole queue depends on the machine's speed.
	ctx, cancel := context.WithCancel(t.Context())
	timeout := time.AfterFunc(time.Minute, cancel)
	defer timeout.Stop()
	var pipelines sync.WaitGroup
	var holders, served atomic.Int32
	for i := range 20 {
		lock := s.Start("lock", "--for", "1h", "--label", fmt.Sprint("build ", i), "qa")
		if i%4 == 3 {
			time.AfterFunc(time.Duration(random.IntN(500))*time.Millisecond, func() { _ = lock.Cmd.Process.Signal(syscall.SIGTERM) })
		}
		pipelines.Go(func() {
			if lock.WaitContext(ctx) != 0 {
				t.Logf("build %d: %s", i, &lock.Stderr)
				return
			}
			timeout.Reset(time.Minute)
			if holders.Add(1) > 1 {
				t.Errorf("build %d overlaps with another", i)
			}
			if served.Add(1) == 8 {
				s.masters[0].Kill()
			}
			s.use("verify", lock.Stdout.String(), 0, "^$")
			holders.Add(-1)
			s.use("unlock", lock.Stdout.String(), 0, "")
		})
	}
	pipelines.Wait()
	if served.Load() < 15 {
		t.Errorf("only %d pipelines got the lock", served.Load())
	}
	clitest.AwaitFree(t, s.masters[1:], "qa")
}
