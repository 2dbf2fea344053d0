//go:build unix

package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

var scriptPattern = regexp.MustCompile(`\./(\S+\.sh)`)

// Every redlock command in docs/cli.md runs as written.
func TestDocs_CommandsRun(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../docs/cli.md")
	if err != nil {
		t.Fatal(err)
	}
	nodes := redistest.URLs(redistest.Start(t, 3, "--appendonly", "yes"))
	client, err := redlock.Open(nodes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Close() })
	dir, calls := t.TempDir(), 0
	for line := range strings.Lines(string(page)) {
		call, found := strings.CutPrefix(line, "redlock ")
		if !found {
			continue
		}
		calls++
		for _, name := range scriptPattern.FindAllStringSubmatch(call, -1) {
			if err := os.WriteFile(filepath.Join(dir, name[1]), []byte("#!/bin/sh\ntest \"$REDLOCK_TOKEN\"\n"), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		if strings.HasPrefix(call, "release") {
			mustAcquire(t, client.Mutex("nightly-report"))
		}
		call, _, _ = strings.Cut(call, "#")
		cmd := redlockCommand(nodes, slices.Insert(strings.Fields(call), 1, "--node-timeout", "3s")...)
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%s%v\n%s", line, err, out)
		}
	}
	if calls < 8 {
		t.Errorf("only %d calls", calls)
	}
}
