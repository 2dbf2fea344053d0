//go:build unix

package doctor_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/cmd/redlock/internal/doctor"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// Long locks return from a master's file after the others have released them. The user may not scan.
func TestDoctor_NamesLongLockOnMinority(t *testing.T) {
	t.Parallel()
	sh := clitest.NewShell(t)
	servers, client := sh.StartMasters()
	var urls []string
	for _, s := range servers {
		s.ACL(t, strings.TrimPrefix(doctor.MinimalACL, "ACL SETUSER "))
		urls = append(urls, "redis://locker:PASSWORD@"+s.Addr)
	}
	sh.Setenv(env.Nodes, strings.Join(urls, ","))
	long := redlock.WithTTL(time.Hour)
	clitest.MustAcquire(t, client.Mutex("held", long))
	released := []*redlock.Lease{
		clitest.MustAcquire(t, client.Mutex("short", redlock.WithTTL(50*time.Second))),
		clitest.MustAcquire(t, client.Mutex("mutex", long)),
		clitest.MustAcquire(t, client.Semaphore("semaphore", 2, long)),
		clitest.MustAcquire(t, client.RWMutex("{a}reader", long).Reader()),
	}
	awaitIndexed(t, servers, 4)
	sh.Expect(0, "^All 3 masters vote.\n$", "doctor", "--wait", "30s")
	restore := snapshot(t, servers[0])
	for _, l := range released {
		if err := l.Release(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	awaitIndexed(t, servers, 1)
	restore()

	const want = `(?s)"mutex" is on only 1 of 3 .*"semaphore" is on only 1 of 3 .*"{a}reader" is on only 1 of 3 `
	sh.Expect(doctor.ExitWarnings, want, "doctor")
	output := sh.Expect(doctor.ExitFailures, want+".*restart or add none", "doctor", "--wait", "30s")
	if strings.Count(output, "the long lock") != 3 {
		t.Errorf("want three warnings:\n%s", output)
	}
	for line := range strings.Lines(output) {
		if _, args, ok := strings.Cut(line, "clear it: redlock release "); ok {
			args := strings.Fields(strings.ReplaceAll(args, "'", ""))
			sh.Expect(0, "lock is released", slices.Concat([]string{"release", "--yes"}, args)...)
		}
	}
	sh.Expect(0, "^All 3 masters vote.\n$", "doctor", "--wait", "30s")
}

// awaitIndexed waits until each server has n long locks.
func awaitIndexed(t *testing.T, servers []*redistest.Server, n int64) {
	t.Helper()
	for _, s := range servers {
		redistest.Eventually(t, s.Addr+" has the long locks", func() bool {
			return s.DB.ZCard(t.Context(), node.NewRestartGuard("lock", 0, 0).Index).Val() == n
		})
	}
}

// snapshot returns a function that restores the keys that s has now.
func snapshot(t *testing.T, s *redistest.Server) (restore func()) {
	t.Helper()
	ctx := t.Context()
	commands := s.DB.Pipeline()
	for _, key := range s.Keys("*") {
		commands.RestoreReplace(ctx, key, max(0, s.DB.PTTL(ctx, key).Val()), s.DB.Dump(ctx, key).Val())
	}
	return func() {
		t.Helper()
		if _, err := commands.Exec(ctx); err != nil {
			t.Fatal(err)
		}
	}
}

// A limit on the size of a reply stands in for the time in which a master serves nobody else.
func TestDoctor_ReadsLongLocksInPages(t *testing.T) {
	t.Parallel()
	sh := clitest.NewShell(t)
	servers, client := sh.StartMasters()
	for batch := range 10 {
		names := make([]string, 200)
		for i := range names {
			names[i] = fmt.Sprint("job:", batch, ":", i)
		}
		clitest.MustAcquire(t, client.Group(names, redlock.WithTTL(time.Hour+time.Duration(batch)*time.Minute)))
	}
	awaitIndexed(t, servers, 2000)
	for _, s := range servers {
		s.DB.ConfigSet(t.Context(), "client-output-buffer-limit", "normal 128kb 0 0")
	}
	sh.Expect(0, "^All 3 masters vote.\n$", "doctor", "--wait", "30s")
}
