package faults_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// The steps are those of docs/operations.md. During each deployment, old and new processes exclude each other.
func TestOneMaster_GrowsToThree(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	urls := redistest.URLs(servers)
	command := filepath.Join(t.TempDir(), "redlock")
	build := exec.Command("go", "build", "-C", "../..", "-ldflags=-s -w", "-o", command, "./cmd/redlock")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	deploy := func(n int) *redlock.Client {
		doctor := exec.Command(command, "doctor", "--wait", "1m")
		doctor.Env = append(os.Environ(), "REDLOCK_NODES="+strings.Join(urls[:n], ","), "REDLOCK_RESTART_GUARD=on",
			"REDLOCK_TTL="+guardedTTL.String(), "REDLOCK_MAX_TTL="+guardedTTL.String())
		if out, err := doctor.CombinedOutput(); err != nil {
			t.Fatalf("doctor with %d masters: %v\n%s", n, err, out)
		}
		c := openGuarded(t, urls[:n]...)
		redistest.Eventually(t, "all masters answer", func() bool {
			nodes, err := c.Health(t.Context())
			for _, h := range nodes {
				if h.Silent > 0 {
					t.Fatalf("%s is quarantined for %v after doctor --wait", h.Node, h.Silent)
				}
			}
			return err == nil
		})
		return c
	}
	before := deploy(1)
	for n := 2; n <= 3; n++ {
		oldName, newName := fmt.Sprint("old", n), fmt.Sprint("new", n)
		acquire(t, before.Mutex(oldName, redlock.WithTTL(time.Hour)))
		after := deploy(n)
		wantHeld(t, after.Mutex(oldName))
		acquire(t, after.Mutex(newName, redlock.WithTTL(time.Hour)))
		wantHeld(t, before.Mutex(newName))
		before = after
	}
}
