//go:build compat

package compat_test

import (
	"errors"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// TestChangelog_ClearsQuarantineOfHours causes such a quarantine with the last release that can, and runs the commands
// of the changelog's procedure.
func TestChangelog_ClearsQuarantineOfHours(t *testing.T) {
	const release = "55f0acc"
	trees := releaseTrees(t)
	tree := trees[slices.IndexFunc(trees, func(dir string) bool { return filepath.Base(dir) == release })]
	old, current := buildVersion(t, tree), buildVersion(t, currentTree)
	servers := redistest.Start(t, 3)
	urls := redistest.URLs(servers)
	run := func(v version, text string) {
		t.Helper()
		must(t, script{text: text}.run(t.Context(), v.environment(setup{}, urls)))
	}
	commands := regexp.MustCompile("```sh (redis-cli .*?) ```.*?`(redlock doctor .*?)`").
		FindStringSubmatch(upgradeNotes(t, release))
	if commands == nil {
		t.Fatal("the changelog has no such procedure")
	}

	run(old, "redlock run --min-hold 5h job -- true")
	servers[0].Kill()
	servers[0].Restart()
	client := openClient(t, urls)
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
	if _, err := openClient(t, urls).Mutex("job").TryAcquire(t.Context()); !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("the old lock's name: %v, want ErrHeld", err)
	}
}

func openClient(t *testing.T, urls []string) *redlock.Client {
	t.Helper()
	client, err := redlock.Open(urls,
		redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(5*time.Second), redlock.WithLogger(slog.New(slog.DiscardHandler)))
	must(t, err)
	t.Cleanup(func() { _ = client.Close() })
	return client
}
