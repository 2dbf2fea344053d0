//go:build compat

package compat_test

import (
	"fmt"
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

// formatTrees returns a source tree for each format. Each is named after its commit.
func formatTrees(t *testing.T) []string {
	t.Helper()
	trees := strings.Fields(os.Getenv("REDLOCK_FORMATS"))
	if len(trees) == 0 {
		t.Skip("run make compat-all")
	}
	return trees
}

// The old processes exit without a release before the first new one starts.
func TestFormats_StillOpen(t *testing.T) {
	current := buildVersion(t, currentTree)
	for _, tree := range formatTrees(t) {
		t.Run(filepath.Base(tree), func(t *testing.T) {
			old, d := buildWorker(t, tree), newSite(t, setup{masters: 3})
			urls, tokens := redistest.URLs(d.masters), map[conflict]int64{}
			for _, c := range conflicts {
				for range c.count {
					holder := start(t, old, c.holder, urls)
					holder.name = fmt.Sprint(c.holder, "-", c.contender)
					tokens[c] = max(tokens[c], holder.call("acquire"))
					holder.kill()
				}
			}
			for c, last := range tokens {
				p := start(t, filepath.Join(current.bin, "worker"), c.contender, urls)
				p.name = fmt.Sprint(c.holder, "-", c.contender)
				if p.call("holders") != c.count || p.call("try") != 0 {
					t.Errorf("%v: the stored lock is not respected", c)
				}
				release := fmt.Sprintf(`redlock status --json %s | jq -r '.[].holders[].id' | `+
					`xargs -n 1 redlock release --yes %[1]s --holder`, p.name)
				if c.holder == "group" {
					release += fmt.Sprintf(` && redlock release --yes %s:other`, p.name)
				}
				if o := d.shell(current, release); o.code != 0 {
					t.Fatalf("%s\n%v", release, o)
				}
				if token := p.call("acquire"); token <= last {
					t.Errorf("%v: token %d follows %d", c, token, last)
				}
			}
		})
	}
}

// TestUpgrading_ClearsQuarantineOfHours causes such a quarantine with the last format that can, and runs the commands
// of the procedure that the changelog's table of checks leads to.
func TestUpgrading_ClearsQuarantineOfHours(t *testing.T) {
	const release = "55f0acc"
	trees := formatTrees(t)
	i := slices.IndexFunc(trees, func(dir string) bool { return filepath.Base(dir) == release })
	if i < 0 {
		t.Fatalf("REDLOCK_FORMATS does not include %s", release)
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
