//go:build unix

package inspect_test

import (
	"strings"
	"testing"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
)

func TestList_TableAndJSON(t *testing.T) {
	t.Parallel()
	sh := clitest.NewShell(t)
	servers, client := sh.StartMasters()
	sh.Expect(0, `^\[\]\n$`, "list", "--json", "order:*")
	clitest.MustAcquire(t, client.Mutex("order:1"))
	clitest.MustAcquire(t, client.Semaphore("render", 2))
	sh.Expect(0, `^LOCK .*\norder:1 mutex held web-3 3/3 .*\nrender semaphore held web-3 3/3 .*\n$`, "list")
	sh.Expect(0, `"name": "render",\n "kind": "semaphore"`, "list", "--json")
	sh.Expect(0, `WAITING .*\n.*try redlock list 'order:\*'\n$`, "list", "lock:order:*")
	sh.Expect(cli.ExitUsage, `^redlock: .*malformed pattern`, "list", "order:[")
	sh.Expect(cli.ExitUsage, `quote it`, "list", "a", "b")

	servers[0].Kill()
	sh.Expect(0, `^LOCK .*\norder:1 mutex partial web-3 2/3 .*\n$`, "list", "order:*")
	servers[1].Kill()
	sh.Expect(cli.ExitNoQuorum, `order:1 mutex split web-3 1/3 .*\nredlock: list`, "list", "order:*")
	sh.Expect(cli.ExitNoQuorum, `^redlock: list`, "list", "invoice:*")
}

func TestStatus_PointsToList(t *testing.T) {
	t.Parallel()
	sh := clitest.NewShell(t)
	_, client := sh.StartMasters()
	clitest.MustAcquire(t, client.Mutex("held*"))
	for name, want := range map[string]string{
		"order:*":                `try redlock list 'order:\*'\n$`,
		"lock:it's":              `try redlock list 'it'\\''s'\n$`,
		"{lock:a}:redlock:fence": `try redlock list\n$`,
		"order:1":                ` 0\n$`,
		"held*":                  ` 0\n$`,
	} {
		if stdout := sh.Expect(0, want, "status", name); strings.Contains(stdout, "hint") {
			t.Errorf("the hint belongs on stderr:\n%s", stdout)
		}
	}
}
