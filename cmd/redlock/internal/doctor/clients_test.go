//go:build unix

package doctor_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/clitest"
	"github.com/redquorum/locks/cmd/redlock/internal/doctor"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestRoster_RunAndDoctorNameOtherClient(t *testing.T) {
	t.Parallel()
	servers := redistest.Start(t, 3)
	nodes := redistest.URLs(servers)
	runDoctor(t, nodes[:1]...)
	if _, output := runDoctor(t, nodes...); strings.Contains(output, "LAST CLIENT") {
		t.Errorf("doctor has stored a card:\n%s", output)
	}

	const key, escaped = "{lock}:redlock:clients", `old\x1b[2J\thost`
	clitest.Start(t, nodes[:1], "run", "--label", "old-host", "job", "--", "true").Expect(0, 0, "")
	for _, card := range servers[0].DB.ZPopMin(t.Context(), key).Val() { // WithLabel would reject such a label
		card.Member = strings.Replace(fmt.Sprint(card.Member), "old-host", `old\u001b[2J\thost`, 1)
		servers[0].DB.ZAdd(t.Context(), key, card)
	}
	short := clitest.Start(t, nodes, "run", "--quiet", "--label", "new-host", "job", "--", "true")
	short.ExpectText(0, "")
	for _, want := range []string{"uses other masters", "has no restart guard", escaped, servers[0].Addr} {
		if !strings.Contains(short.Stderr.String(), want) {
			t.Errorf("run does not print %q: %s", want, short.Stderr.String())
		}
	}

	code, output := runDoctor(t, nodes...)
	if code != doctor.ExitFailures || strings.Contains(output, "\x1b") {
		t.Errorf("exit code %d:\n%q", code, output)
	}
	old := regexp.QuoteMeta(escaped)
	for _, want := range []string{
		`FAILURE: client "` + old + `" uses other masters: ` + servers[0].Addr + `\n`,
		`warning: the clients disagree on the restart guard: 1m0s in "new-host", off in "` + old + `"\n`,
		`\nnew-host +\d+s ago +\S+ +1m0s +` + servers[0].Addr + "," + servers[1].Addr + "," + servers[2].Addr + `\n`,
		`\n` + old + ` +\d+s ago +\S+ +off +` + servers[0].Addr + ` \(mismatch\)\n`,
	} {
		if !regexp.MustCompile(want).MatchString(output) {
			t.Errorf("doctor does not print %s:\n%s", want, output)
		}
	}

	for _, s := range servers {
		clitest.AgeCards(t, s, 12*time.Hour)
	}
	code, output = runDoctor(t, nodes...)
	if code == doctor.ExitFailures || strings.Contains(output, "disagree") || strings.Count(output, " 12h") != 2 {
		t.Errorf("half a day later, exit code %d:\n%s", code, output)
	}
}
