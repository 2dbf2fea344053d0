//go:build compat

package compat_test

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// manualUsage returns the command lines of the command's manual, on three masters, and on one with the restart guard.
func manualUsage(t *testing.T) usage {
	t.Helper()
	page, err := os.ReadFile(filepath.Join(currentTree, "docs", "cli.md"))
	must(t, err)
	lines := regexp.MustCompile(`(?m)^redlock .*`).FindAllString(string(page), -1)
	if len(lines) < 8 {
		t.Fatalf("docs/cli.md has only %d command lines", len(lines))
	}
	jobs := strings.Join(regexp.MustCompile(`\./\S+\.sh`).FindAllString(string(page), -1), " ")
	u := usage{
		name:   "manual",
		setups: []setup{{3, "", durable}, {1, "REDLOCK_RESTART_GUARD=on REDLOCK_MAX_TTL=30s", durable}},
		scripts: []script{
			{text: `for job in ` + jobs + `; do echo '#!/bin/sh' >$job && chmod +x $job; done`},
			{text: `REDLOCK_MAX_TTL=1s redlock doctor --wait 30s`}, // shortens the first quarantine
		},
	}
	for _, line := range lines {
		if strings.HasPrefix(line, "redlock release") {
			u.scripts = append(u.scripts, script{text: `redlock run --min-hold 20s nightly-report -- true`})
		}
		u.scripts = append(u.scripts, script{text: line})
	}
	return u
}
