//go:build unix

package main

import (
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestDoctor_NamesLongLockOnMinority(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	nodes := redistest.URLs(servers)
	servers[0].DB.Set(t.Context(), "lock:short", "holder", 50*time.Second)
	servers[0].DB.Set(t.Context(), "lock:stale", "holder", time.Hour)
	for _, s := range servers[:2] {
		s.DB.Set(t.Context(), "lock:held", "holder", time.Hour)
	}
	_, output := runDoctor(t, nodes...)
	_, command, _ := strings.Cut(output, "Clear it first: redlock release ")
	command, _, _ = strings.Cut(command, "\n")
	if strings.Count(output, "the long lock") != 1 || !strings.HasSuffix(command, " -- 'stale'") {
		t.Fatalf("want one warning, for the lock stale:\n%s", output)
	}
	args := strings.Fields("release --yes " + strings.ReplaceAll(command, "'", ""))
	start(t, nodes, args...).expectText(0, "")
	if _, output := runDoctor(t, nodes...); strings.Contains(output, "the long lock") {
		t.Errorf("after the advised command:\n%s", output)
	}
}
