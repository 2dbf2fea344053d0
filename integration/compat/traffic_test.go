//go:build compat

package compat_test

import (
	"encoding/json"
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
	// The library's jitter cannot be seeded from outside, and makes about one row in 100 far worse. A row counts only if
	// it is so in rowPlays plays, and one in rowsPerChance may be so by chance.
	rowPlays, rowsPerChance = 3, 200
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
	rows := selectRows(t)
	limit := len(rows) / rowsPerChance
	for play := 1; play <= rowPlays && len(rows) > 0; play++ {
		rows = farWorseRows(t, rows)
		t.Logf("play %d: %d rows are far worse", play, len(rows))
	}
	if len(rows) > limit {
		t.Errorf("more than %d rows are far worse in every play: %v", limit, rows)
	}
}

func selectRows(t *testing.T) (rows []uint64) {
	t.Helper()
	first := rand.Uint64N(1e9)
	last := first + defaultRows - 1
	if _, err := fmt.Sscanf(*rowsFlag, "%d-%d", &first, &last); *rowsFlag != "" && err != nil || first > last {
		t.Fatalf("ROWS=%s is no range such as 1-100", *rowsFlag)
	}
	t.Logf("playing ROWS=%d-%d", first, last)
	for number := first; number <= last; number++ {
		rows = append(rows, number)
	}
	return rows
}

// farWorseRows plays rows once with both versions. A lost lease fails the test at once.
func farWorseRows(t *testing.T, rows []uint64) (worse []uint64) {
	t.Helper()
	list, err := json.Marshal(rows)
	must(t, err)
	awaitBefore := startOutages[[]rowResult](t, *beforeFlag, "500ms", "-test.run=TestRows", "-rows", string(list))
	awaitAfter := startOutages[[]rowResult](t, *afterFlag, "500ms", "-test.run=TestRows", "-rows", string(list))
	before := awaitBefore()
	for i, r := range awaitAfter() {
		replay := fmt.Sprintf("%s\nto replay it: make traffic ROWS=%d-%[2]d", r.Row, r.Number)
		if r.LostLease && !before[i].LostLease {
			t.Errorf("a lease is lost in %s", replay)
		}
		if r.Failed > before[i].Failed+farWorsePoints {
			worse = append(worse, r.Number)
			t.Logf("%.0f%% of the calls fail instead of %.0f%% in %s", r.Failed, before[i].Failed, replay)
		}
	}
	return worse
}
