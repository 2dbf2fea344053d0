//go:build compat

package compat_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// TestUpgrading_ClearsQuarantineOfHours causes such a quarantine with the last release that can, and runs the commands
// of the procedure that docs/upgrading.md links to.
func TestUpgrading_ClearsQuarantineOfHours(t *testing.T) {
	const release = "55f0acc"
	if !hasAllReleases() {
		t.Skip("make nightly builds " + release)
	}
	trees := releaseTrees(t)
	i := slices.IndexFunc(trees, func(dir string) bool { return filepath.Base(dir) == release })
	if i < 0 {
		t.Fatalf("REDLOCK_RELEASES does not include %s", release)
	}
	old, current := buildVersion(t, trees[i]), buildVersion(t, currentTree)
	d := newSite(t, setup{masters: 3})
	urls := redistest.URLs(d.masters)
	run := func(v version, text string) {
		t.Helper()
		if o := d.shell(v, text); o.code != 0 {
			t.Fatalf("%s\n%v", text, o)
		}
	}
	page, err := os.ReadFile(filepath.Join(currentTree, "docs", "operations.md"))
	must(t, err)
	commands := regexp.MustCompile("(?s)# Ending a lengthened quarantine.*?(redis-cli .*?)\n.*?`(redlock doctor .*?)`").
		FindStringSubmatch(string(page))
	if commands == nil {
		t.Fatal("docs/operations.md has no such procedure")
	}

	run(old, "redlock run --min-hold 5h job -- true")
	d.restart()
	client := locktest.OpenURLs(t, urls)
	redistest.Eventually(t, "the restarted master is quarantined for hours", func() bool {
		nodes, err := client.Health(t.Context())
		return err == nil && nodes[0].Silent > 4*time.Hour
	})
	must(t, client.Close())

	for _, url := range urls {
		run(current, strings.Replace(commands[1], "redis-cli", "redis-cli -u "+url, 1))
	}
	run(current, commands[2])
	run(current, "call mutex other do")
	_, err = locktest.OpenURLs(t, urls).Mutex("job").TryAcquire(t.Context())
	locktest.WantErr(t, err, redlock.ErrHeld)
}
