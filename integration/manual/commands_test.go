package manual_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// Every redlock command runs as typed. The command's own tests cover docs/cli.md and the pipelines.
func TestCommands_Run(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"README.md", "docs/operations.md"} {
		t.Run(path, func(t *testing.T) {
			t.Parallel()
			d := deployment{urls: redistest.URLs(startMasters(t, 3))}
			// Inline code may leave out the command's name.
			content := text(strings.ReplaceAll(string(page(t, path)), "`doctor -", "`redlock doctor -"))
			for _, line := range slices.Compact(slices.Sorted(slices.Values(content.commands(t)))) {
				words := strings.Fields(line)
				switch {
				case strings.Contains(line, " | "), strings.Contains(line, " handle"): // see also TestPipeline_ReadmeTask
					continue
				case len(words) == 2 && words[1] != "doctor": // only the name of a subcommand
					line += " --help"
				}
				d.run(t, line)
			}
		})
	}
}

// The commands for one Redis wait out its first quarantine, so that clients need not.
func TestOneMaster_FirstPauseTakenAhead(t *testing.T) {
	requireLong(t)
	t.Parallel()
	d := deployment{urls: redistest.URLs(startMasters(t, 1))}
	script := section(t, "One Redis").find(t, "((?:export .*\n)*redlock doctor [^`\n]*--wait[^`\n]*)")[0]
	d.run(t, regexp.MustCompile(`REDLOCK_NODES=\S+`).ReplaceAllString(script, "REDLOCK_NODES="+d.urls[0]))
	_, err := d.open(t, redlock.WithKeyPrefix(""), redlock.WithRestartGuard(true)).Mutex("job").TryAcquire(t.Context())
	must(t, err)
}
