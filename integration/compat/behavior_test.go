//go:build compat

package compat_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redquorum/locks/testing/masters"
)

// prelude defines "call KINDS NAME OPERATION...", which performs the operations through the library, on each kind of
// lock in turn.
const prelude = `call() {
	kinds=$1 name=$2
	shift 2
	for kind in $kinds; do
		for operation; do printf '%s %s %s\n' "$operation" "$kind" "$name"; done;
	done | worker >/dev/null
}
`

// TestReleases_KeepWorking checks that each script in usages that succeeds with a release also succeeds with the
// current code, unless the changelog announces the change.
func TestReleases_KeepWorking(t *testing.T) {
	current := buildVersion(t, currentTree)
	var releases []version
	for _, tree := range releaseTrees(t) {
		releases = append(releases, buildVersion(t, tree))
	}
	for _, u := range usages {
		for _, s := range u.setups {
			t.Run(strings.TrimSpace(fmt.Sprintf("%s/masters=%d %s", u.name, s.masters, s.env)), func(t *testing.T) {
				t.Parallel()
				u.test(t, s, current, releases)
			})
		}
	}
}

// test runs the scripts with each version, on masters of its own.
func (u usage) test(t *testing.T, s setup, current version, releases []version) {
	t.Helper()
	var wg sync.WaitGroup
	begin := func(v version) []error {
		env := v.environment(s, masters.Start(t, s.masters))
		results := make([]error, len(u.scripts))
		wg.Go(func() {
			for i, script := range u.scripts {
				results[i] = script.run(t.Context(), env)
			}
		})
		return results
	}
	now, before := begin(current), make([][]error, len(releases))
	for r, release := range releases {
		before[r] = begin(release)
	}
	wg.Wait()

	for i, script := range u.scripts {
		var worked []string
		for r, release := range releases {
			if before[r][i] == nil {
				worked = append(worked, release.name)
			}
		}
		script.check(t, worked, now[i])
	}
}

// check judges err, the result of s with the current code. worked lists the releases that ran s successfully, oldest
// first.
func (s script) check(t *testing.T, worked []string, err error) {
	t.Helper()
	switch {
	case err == nil && s.changelog != "":
		t.Errorf("%s\nworks, so remove its changelog entry from the table", s.text)
	case err == nil:
		t.Logf("%s %s", worked, s.text)
	case len(worked) == 0:
		t.Errorf("%s\nworks with no version, so it checks nothing: %v", s.text, err)
	case s.changelog == "":
		t.Errorf("%s\nworked with %s, but fails with the current code: %v", s.text, strings.Join(worked, ", "), err)
	default:
		if last := worked[len(worked)-1]; !strings.Contains(upgradeNotes(t, last), s.changelog) {
			t.Errorf("%s\nworked with %s, but its upgrade notes do not say %q", s.text, last, s.changelog)
		}
	}
}

// upgradeNotes returns the sections of the changelog that apply to the users of a release, with white space collapsed.
func upgradeNotes(t *testing.T, release string) string {
	t.Helper()
	changelog, err := os.ReadFile(filepath.Join(currentTree, "CHANGELOG.md"))
	must(t, err)
	later, rest, found := strings.Cut(string(changelog), "\n### From "+release)
	if !found {
		return ""
	}
	own, _, _ := strings.Cut(rest, "\n### ")
	return strings.Join(strings.Fields(later+own), " ")
}

// run runs s in a shell. The error includes the output.
func (s script) run(ctx context.Context, env []string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "sh", "-c", prelude+s.text)
	cmd.Env, cmd.WaitDelay = env, 10*time.Second
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return nil
}

// version is the command and the worker of one source tree.
type version struct {
	name string
	bin  string // the directory of both programs
}

func buildVersion(t *testing.T, tree string) version {
	t.Helper()
	buildWorker(t, tree)
	return version{name: filepath.Base(tree), bin: filepath.Dir(build(t, tree, "redlock", "./cmd/redlock"))}
}

// environment returns the variables for scripts that use v on the given masters.
func (v version) environment(s setup, urls []string) []string {
	env := append(strings.Fields(s.env),
		"PATH="+v.bin+string(os.PathListSeparator)+os.Getenv("PATH"),
		"REDLOCK_NODES="+strings.Join(urls, ","),
		"REDLOCK_NODE_TIMEOUT=3s", // tolerates a busy machine
	)
	for i, url := range urls {
		host, _, _ := strings.Cut(strings.TrimPrefix(url, "redis://"), "/")
		env = append(env, fmt.Sprintf("%c=%s", 'A'+i, host))
	}
	return env
}
