package simtest_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"go.uber.org/goleak"

	"github.com/redquorum/locks/internal/testsupport/simtest"
)

var (
	seeds = flag.Int("seeds", 10, "number of schedules of every kind")
	first = flag.Uint64("seed", 1, "the first seed; 0: a random one")
	out   = flag.String("out", "", "directory for a failing schedule: plan.json, timeline.txt, store.html")
	raw   = flag.Bool("raw", false, "do not shrink a failing schedule")
	all   = flag.Bool("all", false, "list every failing schedule, instead of explaining the first")
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestSimulation checks the invariants and liveness for every kind of lock under random schedules.
func TestSimulation(t *testing.T) {
	seed := *first
	if seed == 0 {
		seed = rand.Uint64N(1 << 40)
	}
	var failed atomic.Bool
	for _, kind := range simtest.Kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			for i := range uint64(scheduleCount()) {
				if failed.Load() {
					return
				}
				p := simtest.Generate(kind, seed+i)
				if h := simtest.Run(t, p); len(h.Violations()) > 0 {
					t.Errorf("schedule %d: %s\nagain: go test ./internal/testsupport/simtest -run TestSimulation/%s -seeds 1 -seed %d",
						i+1, h.Violations()[0], kind, p.Seed)
					if !*all {
						failed.Store(true)
						explain(t, p, h)
					}
				}
			}
		})
	}
}

// scheduleCount returns the number of schedules per kind. The -short flag lowers only the default.
func scheduleCount() int {
	explicit := false
	flag.Visit(func(f *flag.Flag) { explicit = explicit || f.Name == "seeds" })
	if testing.Short() && !explicit {
		return 3
	}
	return *seeds
}

// explain shrinks, logs and saves a failing schedule, as the flags request.
func explain(t *testing.T, p *simtest.Plan, h *simtest.History) {
	t.Helper()
	if !*raw {
		what, _, _ := strings.Cut(h.Violations()[0], ":")
		p = simtest.Shrink(p, func(p *simtest.Plan) bool {
			violations := simtest.Run(t, p).Violations()
			return len(violations) > 0 && strings.HasPrefix(violations[0], what+":")
		})
		h = simtest.Run(t, p)
		var timeline strings.Builder
		h.Print(&timeline)
		t.Logf("the shortest schedule that fails like that:\n%s", timeline.String())
	}
	if *out != "" {
		if err := save(*out, p, h); err != nil {
			t.Error(err)
		}
	}
}

func save(dir string, p *simtest.Plan, h *simtest.History) error {
	plan, err := json.MarshalIndent(p, "", " ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(dir, "plan.json"), plan, 0o644); err != nil {
		return err
	}
	timeline, err := os.Create(filepath.Join(dir, "timeline.txt"))
	if err != nil {
		return err
	}
	defer timeline.Close()
	h.Print(timeline)
	store, err := os.Create(filepath.Join(dir, "store.html"))
	if err != nil {
		return err
	}
	defer store.Close()
	return h.Visualize(store)
}

// Leases are unsafe if clocks exceed the drift allowance, and the checks must detect that.
func TestRun_DetectsExcessDrift(t *testing.T) {
	for seed := range uint64(100) {
		p := simtest.Generate("mutex", seed)
		for i := range p.Clients {
			p.Clients[i].Rate = 0.98
		}
		for i := range p.Rates {
			p.Rates[i] = 1.02
		}
		for _, violation := range simtest.Run(t, p).Violations() {
			if strings.HasPrefix(violation, "I1:") || strings.HasPrefix(violation, "I4:") {
				return
			}
		}
	}
	t.Error("leases outlived their locks in 100 schedules, but no check failed")
}

// firstPlan returns the first generated plan that satisfies want.
func firstPlan(t *testing.T, want func(p *simtest.Plan) bool) *simtest.Plan {
	t.Helper()
	for seed := range uint64(100) {
		if p := simtest.Generate("mutex", seed); want(p) {
			return p
		}
	}
	t.Fatal("no such plan among 100")
	return nil
}

func timelineOf(t *testing.T, p *simtest.Plan) string {
	t.Helper()
	var timeline strings.Builder
	simtest.Run(t, p).Print(&timeline)
	return timeline.String()
}

func TestRun_StoresCardsInSomeSchedules(t *testing.T) {
	for _, want := range []bool{false, true} {
		p := firstPlan(t, func(p *simtest.Plan) bool { return p.Roster == want })
		if got := strings.Contains(timelineOf(t, p), "roster with its card: granted"); got != want {
			t.Errorf("seed %d: a card is stored: %v, want %v", p.Seed, got, want)
		}
	}
}

func TestRun_IdleClientsCheckFewMasters(t *testing.T) {
	for masters, want := range map[int]bool{1: true, 2: true, 3: false} {
		p := firstPlan(t, func(p *simtest.Plan) bool { return p.Guard && p.Nodes == masters })
		p.Clients = append(p.Clients, simtest.Client{Rate: 1, MaxTTL: p.Clients[0].MaxTTL})
		check := fmt.Sprintf("c%d → n1  check", len(p.Clients))
		if got := strings.Contains(timelineOf(t, p), check); got != want {
			t.Errorf("seed %d, %d masters: an idle client checks them: %v, want %v", p.Seed, masters, got, want)
		}
	}
}

// FuzzSchedules runs generated plans with arbitrary parts removed.
func FuzzSchedules(f *testing.F) {
	for i := range simtest.Kinds {
		f.Add(uint8(i), uint64(i), []byte{1, 2, 3})
	}
	f.Fuzz(func(t *testing.T, kind uint8, seed uint64, choice []byte) {
		p := simtest.Generate(simtest.Kinds[int(kind)%len(simtest.Kinds)], seed).Reduce(choice[:min(len(choice), 16)])
		for _, violation := range simtest.Run(t, p).Violations() {
			t.Error(violation)
		}
	})
}

// Each plan in testdata once exposed a bug in the library or in a check.
func TestRun_Regressions(t *testing.T) {
	files, err := filepath.Glob("testdata/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d schedules, %v", len(files), err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".json"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var p simtest.Plan
			dec := json.NewDecoder(bytes.NewReader(text))
			dec.DisallowUnknownFields() // a renamed field would silently change the plan
			if err := dec.Decode(&p); err != nil {
				t.Fatal(err)
			}
			h := simtest.Run(t, &p)
			for _, violation := range h.Violations() {
				t.Error(violation)
			}
		})
	}
}

// A few runs may differ, because events that reach a client in the same nanosecond are unordered.
func TestRun_Deterministic(t *testing.T) {
	if testing.Short() {
		t.Skip("needs a large sample of schedules")
	}
	const each = 4
	var differences []string
	for _, kind := range simtest.Kinds {
		for seed := range uint64(each) {
			var runs [2]strings.Builder
			for i := range runs {
				simtest.Run(t, simtest.Generate(kind, seed)).Print(&runs[i])
			}
			if a, b := runs[0].String(), runs[1].String(); a != b {
				differences = append(differences, fmt.Sprintf("%s, seed %d: two runs differ:\n%s", kind, seed, difference(a, b)))
			}
		}
	}
	if total := each * len(simtest.Kinds); len(differences) > total/5 {
		t.Errorf("%d of %d schedules are not reproducible:\n%s", len(differences), total, strings.Join(differences, "\n"))
	}
}

// difference shows where two texts begin to differ.
func difference(a, b string) string {
	as, bs := strings.Split(a, "\n"), strings.Split(b, "\n")
	for i := range min(len(as), len(bs)) {
		if as[i] != bs[i] {
			return strings.Join(as[max(0, i-5):i], "\n") + "\n" + as[i] + "\n" + bs[i]
		}
	}
	return "one is longer"
}

// Only a few seeds have an overload, so the default ones would miss it.
func TestRun_SurvivesOverload(t *testing.T) {
	p := firstPlan(t, func(p *simtest.Plan) bool { return p.Cost > 0 && p.Nodes == 3 })
	if violations := simtest.Run(t, p).Violations(); len(violations) > 0 {
		t.Error(violations)
	}
}

// Likewise for a master that misses a Resume.
func TestRun_SkipsCopiesOfResumedLocks(t *testing.T) {
	for _, kind := range []string{"mutex", "group", "semaphore"} {
		reached := 0
		for seed := uint64(0); seed < 1000 && reached < 2; seed++ {
			p := simtest.Generate(kind, seed)
			if len(p.Clients[len(p.Clients)-1].Callers) > 0 { // the client that dies has only a successor
				continue
			}
			h := simtest.Run(t, p)
			reached += min(1, h.SkippedCopies())
			if violations := h.Violations(); len(violations) > 0 {
				t.Errorf("%s, seed %d: %v", kind, seed, violations)
			}
		}
		if reached < 2 {
			t.Errorf("%s: %d schedules skip a copy", kind, reached)
		}
	}
}

// Few of the default seeds cut a holder off across a restart, and few of those give it a rival or a late release.
func TestRun_TellsLateHoldersTheTruth(t *testing.T) {
	isCut := func(f simtest.Fault) bool { return f.Kind == simtest.Cut }
	for _, kind := range simtest.Kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			for seed, played := *first, 0; played < 4*scheduleCount(); seed++ {
				if p := simtest.Generate(kind, seed); p.Reclaim && slices.ContainsFunc(p.Faults, isCut) {
					played++
					if violations := simtest.Run(t, p).Violations(); len(violations) > 0 {
						t.Errorf("seed %d: %s", seed, violations[0])
					}
				}
			}
		})
	}
}
