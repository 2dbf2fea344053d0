//go:build compat

package compat_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
)

var (
	rowsFlag   = flag.String("rows", "", "the rows of random traffic to play, as in 1-100; by default, new ones")
	beforeFlag = flag.String("before", "", "the source tree that random traffic is compared with")
	afterFlag  = flag.String("after", currentTree, "the source tree that it judges")
)

const (
	defaultRows = 1000
	// A row is far worse if its share of failed calls has risen by more than so many percentage points.
	farWorsePoints = 10
	// The library's jitter cannot be seeded from outside, so one in so many rows may be far worse by chance.
	rowsPerChance = 100
)

// rowResult is what the callers of one row of outages/traffic_test.go have seen.
type rowResult struct {
	Number    uint64
	Row       string
	Failed    float64 // percent of the calls
	LostLease bool
}

// TestTraffic plays random set-ups, callers and faults with two versions, to find regressions that the table of outages
// has no cell for.
func TestTraffic(t *testing.T) {
	if *beforeFlag == "" {
		t.Skip("run make traffic")
	}
	rows := *rowsFlag
	if rows == "" {
		first := rand.IntN(1e9)
		rows = fmt.Sprint(first, "-", first+defaultRows-1)
	}
	awaitBefore := startOutages[[]rowResult](t, *beforeFlag, "500ms", "-test.run=TestRows", "-rows", rows)
	awaitAfter := startOutages[[]rowResult](t, *afterFlag, "500ms", "-test.run=TestRows", "-rows", rows)
	before, after := awaitBefore(), awaitAfter()
	worse, better := 0, 0
	for i, r := range after {
		replay := fmt.Sprintf("%s\nto replay it: make traffic ROWS=%d-%[2]d", r.Row, r.Number)
		switch rise := r.Failed - before[i].Failed; {
		case r.LostLease && !before[i].LostLease:
			t.Errorf("a lease is lost in %s", replay)
		case rise > farWorsePoints:
			worse++
			t.Logf("%.0f%% of the calls fail instead of %.0f%% in %s", r.Failed, before[i].Failed, replay)
		case rise < -farWorsePoints:
			better++
		}
	}
	t.Logf("of the rows %s, %d are far worse and %d far better", rows, worse, better)
	if limit := len(after) / rowsPerChance; worse > limit {
		t.Errorf("more than %d rows are far worse", limit)
	}
}
