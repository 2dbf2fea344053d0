//go:build unix

package run_test

import (
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestRun_WorksInFIPSOnlyMode(t *testing.T) {
	t.Parallel()
	sh := clitest.NewShell(t)
	sh.StartMasters()
	sh.Setenv("GODEBUG", "fips140=only")
	sh.Expect(0, "^$", "run", "job", "--", "true")
}

func TestRun_QuietOmitsEvictionWarning(t *testing.T) {
	t.Parallel()
	sh := clitest.NewShell(t)
	sh.Setenv(env.Nodes, redistest.Start(t, 1, "--maxmemory", "64mb", "--maxmemory-policy", "volatile-lru")[0].Addr)
	sh.Expect(0, "^redlock: warning: a master may evict a held lock .*\n$", "run", "job", "--", "true")
	sh.Expect(0, "^$", "run", "-q", "job", "--", "true")
}
