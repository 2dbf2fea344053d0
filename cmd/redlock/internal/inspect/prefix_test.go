//go:build unix

package inspect_test

import (
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/internal/env"
)

func TestStatus_NamesPrefixOfFreeLock(t *testing.T) {
	t.Parallel()
	sh := clitest.NewShell(t)
	servers, _ := sh.StartMasters()
	for _, s := range servers {
		s.DB.Set(t.Context(), "order:7", "redsync", 0)
	}
	const free = `WAITING \(key prefix "lock"\)\norder:7 mutex free .* 0\n$`
	sh.Expect(0, free, "status", "order:7")
	sh.Expect(0, `^LOCK .* \(key prefix "lock"\)\n$`, "list")

	sh.Setenv(env.NoKeyPrefix, "true")
	sh.Expect(0, `WAITING\norder:7 mutex held .* 0\n$`, "status", "order:7")
	sh.Expect(0, `WAITING\norder:7 mutex held`, "list")
	sh.Expect(0, free, "status", "--key-prefix", "lock", "order:7")
}
