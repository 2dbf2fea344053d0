package docs_test

import (
	"context"
	"errors"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

var minHoldPattern = regexp.MustCompile(`(?:--min-hold |WithMinHold\()(\d+[smh]|(?:\d+\*)?time\.\w+)`)

// parseDuration parses the value of a flag, or a Go expression such as 3*time.Minute.
func parseDuration(t *testing.T, text string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(strings.NewReplacer("*time.Second", "s", "*time.Minute", "m", "time.Minute", "1m").Replace(text))
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// The lines that people copy suit the shortest period of cron, a minute.
func TestMinHold_CopiedValuesSkipNoTick(t *testing.T) {
	for _, path := range []string{"../README.md", "cli.md", "../redlock/cronlock/cronlock.go", "../cmd/redlock/internal/run/help.go"} {
		text, err := os.ReadFile(path)
		values := minHoldPattern.FindAllStringSubmatch(string(text), -1)
		if len(values) == 0 {
			t.Fatalf("%s shows no minimum hold: %v", path, err)
		}
		for _, value := range values {
			hold := parseDuration(t, value[1])
			eachClient(t, func(t *testing.T, fake *fakelock.Fake) {
				job, start := fake.Client().Mutex("job", redlock.WithMinHold(hold)), time.Now()
				for tick, at := range []time.Duration{time.Second, time.Minute, 2 * time.Minute} { // the first is late
					time.Sleep(time.Until(start.Add(at)))
					if ran, err := redlock.TryDo(t.Context(), job, locktest.Noop); !ran {
						t.Errorf("%s: a minimum hold of %v skips tick %d: %v", path, hold, tick, err)
					}
				}
			})
		}
	}
}

func TestMinHold_SkipsRetryButNotLateHost(t *testing.T) {
	for _, failure := range []error{errors.New("failed"), context.Canceled} {
		eachClient(t, func(t *testing.T, fake *fakelock.Fake) {
			job := fake.Client().Mutex("job", redlock.WithMinHold(30*time.Second))
			_, _ = redlock.TryDo(t.Context(), job, func(context.Context) error { return failure })
			if ran, err := redlock.TryDo(t.Context(), job, locktest.Noop); ran || err != nil {
				t.Errorf("the retry: ran %v, error %v", ran, err)
			}
			time.Sleep(31 * time.Second)
			if ran, err := redlock.TryDo(t.Context(), job, locktest.Noop); !ran {
				t.Errorf("the late host has not run: %v", err)
			}
		})
	}
}

// runNightly is the README's cron job.
func runNightly(ctx context.Context, client *redlock.Client, work workFunc) error {
	nightly := client.Mutex("nightly", redlock.WithMinHold(30*time.Second))
	_, err := redlock.TryDo(ctx, nightly, work)
	return err
}

// The second host reaches the masters again only after the minimum hold, so it would repeat the job if it waited.
func TestReadme_CronJobFailsOnHostThatIsCutOff(t *testing.T) {
	eachFleet(t, func(t *testing.T, newProcess func() *locktest.Client) {
		runs := 0
		job := func(context.Context) error { runs++; return nil }
		first, cutOff := newProcess(), newProcess()
		cutOff.Inject(locktest.Disconnect)
		time.AfterFunc(40*time.Second, func() { cutOff.Inject(nil) })
		locktest.WantErr(t, runNightly(t.Context(), first.Client, job), nil)
		err := runNightly(t.Context(), cutOff.Client, job)
		if runs != 1 || !errors.Is(err, redlock.ErrNoQuorum) {
			t.Errorf("the job ran %d times, and the second host got %v", runs, err)
		}
	})
}

func TestMinHold_OfJobExampleExceedsItsWait(t *testing.T) {
	if lacksNestedModules(t) {
		return
	}
	source := readAll(t, "examples/job/main.go")
	wait := regexp.MustCompile(`ready, cancel := context\.WithTimeout\(ctx, (.*)\)`).FindStringSubmatch(source)
	hold := minHoldPattern.FindStringSubmatch(source)
	if wait == nil || hold == nil {
		t.Fatal("the example must limit its wait, and set a minimum hold")
	}
	if parseDuration(t, hold[1]) <= parseDuration(t, wait[1]) {
		t.Errorf("a host that waits for %s repeats a job whose minimum hold is %s", wait[1], hold[1])
	}
}

// Under the context of the wait, the job would be canceled when that times out.
func TestJobExample_LimitsOnlyItsWait(t *testing.T) {
	if lacksNestedModules(t) {
		return
	}
	source := readAll(t, "examples/job/main.go")
	for _, call := range []string{"ready, cancel := context.WithTimeout(ctx, ", "client.WaitReady(ready)", "redlock.TryDo(ctx, "} {
		if !strings.Contains(source, call) {
			t.Errorf("the example lacks %q", call)
		}
	}
}
