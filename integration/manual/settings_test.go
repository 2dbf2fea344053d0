package manual_test

import (
	"io/fs"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

var (
	// settingsBlock matches exported variables, and a call of doctor that has its settings as flags.
	settingsBlock = regexp.MustCompile("(?m)(?:^[# ]*(?:export )?REDLOCK_\\w+=.*\n)+|(?:REDLOCK_\\w+=\\w+ )*redlock doctor [^`\n]*--max-ttl[^`\n]*")
	nodesSetting  = regexp.MustCompile(`REDLOCK_NODES=\S+`)
	// notSettings matches comment markers, and the flag that would skip the checks.
	notSettings = regexp.MustCompile(`(?m)^#| --wait \S+`)
)

func TestSettings_PassDoctor(t *testing.T) {
	t.Parallel()
	paths, err := fs.Glob(os.DirFS("../.."), "docs/*.md")
	must(t, err)
	found := 0
	for _, path := range append(paths, "README.md", "examples/README.md", "compose.yaml", "deploy/kubernetes.yaml") {
		for _, block := range settingsBlock.FindAllString(string(page(t, path)), -1) {
			found++
			t.Run(path, func(t *testing.T) {
				d := deployment{urls: redistest.URLs(startMasters(t, 1+strings.Count(nodesSetting.FindString(block), ",")))}
				script := nodesSetting.ReplaceAllString(notSettings.ReplaceAllString(block, ""), "REDLOCK_NODES="+strings.Join(d.urls, ","))
				if !strings.Contains(script, "redlock doctor") {
					script = "set -a\n" + script + "redlock doctor"
				}
				code, out := d.try(t, script)
				if code != 0 && (code != 1 || !warnsOnlyOfSpeed(out)) || strings.Contains(string(out), "exceeds the maximum TTL") {
					t.Errorf("%s\nexit code %d\n%s", script, code, out)
				}
			})
		}
	}
	if found < 5 {
		t.Errorf("found only %d blocks of settings", found)
	}
}
