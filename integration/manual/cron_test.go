package manual_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// waitingCronLine returns the cron line of docs/cli.md after the advice for retries, with a job that prints "ran". It also
// returns the line's wait, and the minimum hold that it had before.
func waitingCronLine(t *testing.T) (line string, wait, formerHold time.Duration) {
	t.Helper()
	advice := text(page(t, "docs/cli.md").find(t, `(?s)\n#+ From cron on several hosts\n(.*?)\n#+ `)[0])
	line, value := advice.commands(t)[0], advice.find(t, `--min-hold (\w+)`)[0]
	formerHold, err := time.ParseDuration(value)
	must(t, err)
	wait, hold := 11*time.Second, formerHold // just above the default --ttl
	if advice.has("add that wait to `--min-hold`") {
		hold += wait
	}
	return strings.NewReplacer(
		"--wait 0", fmt.Sprint("--wait ", wait), "--min-hold "+value, fmt.Sprint("--min-hold ", hold), "./hourly.sh", "echo ran",
	).Replace(line), wait, formerHold
}

// The master's clock is stopped at the end of each host's wait, where that host is most likely to get the lock.
func TestCron_WaitDoesNotRepeatJobOnLateHost(t *testing.T) {
	t.Parallel()
	line, wait, formerHold := waitingCronLine(t)
	start := time.Now()
	server, clock := redistest.StartStill(t, start)
	d := deployment{urls: redistest.URLs([]*redistest.Server{server})}
	wantRuns := func(host string, want bool) {
		t.Helper()
		if code, out := d.try(t, line); code != 0 || strings.HasSuffix(string(out), "ran\n") != want {
			t.Fatalf("%s: %s: exit code %d, want 0 and that the job runs: %t\n%s", host, line, code, want, out)
		}
	}
	must(t, d.command(t, "redlock version").Run()) // builds the command, which must not count as time under the lock

	began := time.Now()
	wantRuns("the first host", true)
	took := time.Since(began) // the hold counts from the acquire, which the stopped clock puts up to this long before start

	clock.Set(start.Add(formerHold - time.Second + wait - took))
	wantRuns("a host that is late by less than the former hold", false)
	clock.Set(start.Add(formerHold + time.Second + wait))
	wantRuns("a host that is late by more", true)
}
