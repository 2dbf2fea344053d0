//go:build unix

package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestMinimalACL_MatchesDocs(t *testing.T) {
	page, err := os.ReadFile("../../docs/operations.md")
	if err != nil || !strings.Contains(string(page), minimalACL+"\n") {
		t.Errorf("docs/operations.md has other rights than the doctor prints: %v", err)
	}
}

// The server accepts the line that doctor prints, and it grants access to locks and nothing else. The user starts with
// all channels, as on Redis 6.2.
func TestDoctor_ACLAdviceWorks(t *testing.T) {
	server := redistest.Start(t, 1, "--appendonly", "yes")[0]
	t.Setenv(nodesVariable, "redis://locker:PASSWORD@"+server.Addr)
	for _, prefix := range []string{"lock", "", `a b*["`} {
		server.ACL(t, "locker reset on >PASSWORD allchannels +eval +evalsha +info +ping")
		expectOutput(t, exitNoQuorum, `grant the key pattern[^\n]* ~\{\*\}:redlock:\*`,
			"run", "--wait", "0", "--key-prefix", prefix, "job:1", "--", "true")
		output := expectOutput(t, exitFailures, "CONFIG REWRITE", "doctor", "--key-prefix", prefix)
		rule := regexp.MustCompile(`ACL SETUSER (.*)`).FindStringSubmatch(output)
		if rule == nil {
			t.Fatalf("prefix %q: no ACL line:\n%s", prefix, output)
		}
		server.ACL(t, strings.Replace(rule[1], "NAMES", "job:*", 1))
		expectOutput(t, 0, "", "run", "--wait", "0", "--key-prefix", prefix, "job:1", "--", "true")
		if _, output, _ := runInProcess("doctor", "--node-timeout", "3s", "--key-prefix", prefix); strings.Contains(output, "FAILURE") {
			t.Errorf("prefix %q, after the advised command:\n%s", prefix, output)
		}
		expectOutput(t, exitNoQuorum, "NOPERM.* one that matches your lock names",
			"run", "--wait", "0", "--key-prefix", "", "account:1", "--", "true")
	}
}
