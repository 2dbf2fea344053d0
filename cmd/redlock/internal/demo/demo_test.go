package demo

import (
	"bytes"
	"context"
	"io"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// simulate runs the demo in virtual time, independent of the machine's speed.
func simulate(t *testing.T, duration time.Duration, bugName string) (output string, err error) {
	t.Helper()
	var out bytes.Buffer
	synctest.Test(t, func(t *testing.T) { err = run(t.Context(), &out, duration, bugName) })
	return out.String(), err
}

var (
	nothingBroken = regexp.MustCompile(`stale writes accepted +0\n +good writes refused +0\n +tokens out of order +0\n +overlaps +0\n$`)
	muchHappened  = regexp.MustCompile(`leases +\d{3,}\n +hand-overs +\d{3,}\n +faults survived +(\d\d) of (\d\d)\n +stale writes refused +[1-9]`)
)

func TestDemo_SurvivesFaults(t *testing.T) {
	t.Parallel()
	duration := 40 * time.Second
	if testing.Short() {
		duration = 17 * time.Second // ten faults
	}
	output, err := simulate(t, duration, "")
	if err != nil || !nothingBroken.MatchString(output) {
		t.Errorf("%v after\n%s", err, output)
	}
	if m := muchHappened.FindStringSubmatch(output); m == nil || m[1] != m[2] {
		t.Errorf("too little happened:\n%s", output)
	}
	for _, f := range faults {
		if !strings.Contains(output, " is "+f.state+": ") {
			t.Errorf("no master was %s", f.state)
		}
	}
}

func TestDemo_DetectsInjectedBugs(t *testing.T) {
	t.Parallel()
	for _, bugName := range []string{"quorum", "drift", "token"} {
		t.Run(bugName, func(t *testing.T) {
			t.Parallel()
			output, err := simulate(t, time.Minute, bugName)
			if err == nil || err.Error() != "the lock failed, as --break="+bugName+" makes it" || !strings.Contains(output, "THE LOCK FAILED") {
				t.Errorf("%v after\n%s", err, output)
			}
		})
	}
}

func TestVerdict_NamesFailure(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		tally   tally
		bugName string
		want    string // "": none
	}{
		{tally{leases: 1}, "", ""},
		{tally{}, "", "no lease was granted"},
		{tally{leases: 2, overlaps: 1}, "", "the lock failed"},
		{tally{leases: 1}, "drift", "--break=drift went unnoticed"},
	} {
		got := ""
		if err := verdict(tt.tally, tt.bugName); err != nil {
			got = err.Error()
		}
		if got != tt.want {
			t.Errorf("%+v: got %q, want %q", tt, got, tt.want)
		}
	}
}

func execute(ctx context.Context, out io.Writer, args ...string) error {
	cmd := Command()
	cmd.SetArgs(args)
	cmd.SetOut(out)
	cmd.SetErr(out)
	return cmd.ExecuteContext(ctx)
}

var someLeases = regexp.MustCompile(`[1-9]\d* leases,`)

func TestDemo_SummarizesOnInterrupt(t *testing.T) {
	if testing.Short() {
		t.Skip("runs in real time")
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var out redistest.Log
	done := make(chan error, 1)
	go func() { done <- execute(ctx, &out, "--for", "10m") }()
	redistest.Eventually(t, "the demo reports a lease", func() bool { return someLeases.MatchString(out.String()) })
	interrupt()
	if err := <-done; err != nil || !nothingBroken.MatchString(out.String()) {
		t.Errorf("%v after\n%s", err, out.String())
	}
}

func TestDemo_RejectsInvalidArguments(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"want quorum, drift or token": {"--break", "everything"},
		`unknown command "surplus"`:   {"surplus"},
	} {
		if err := execute(t.Context(), io.Discard, args...); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want %s", args, err, want)
		}
	}
}
