//go:build compat

package compat_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// record is what the callers of one cell of the table in outages/ have seen. The name of a cell is
// CLIENT/FAULT/CALL/CALLERS.
type record struct {
	Results, Events string  // separated by ", "
	Timeouts        float64 // until the last result
}

// exception lists a difference between two records.
type exception struct {
	cells   string  // a pattern
	changes string  // a pattern for the results and events that are added, as in "+ErrClosed", or missing, as in "-Wait"
	later   float64 // by how many more node timeouts the last result may come
	reason  string
}

// slack is how many node timeouts later any result may come, because retries have jitter. Sooner is no difference.
const slack = 0.6

// ofChance lists how two runs of the same code can differ.
var ofChance = []exception{
	{`.*/(Do, fault during|Extend|Verify|Close)/.*`, ``, 1.5, "a renewal in flight has begun at a random time"},
	{`.*/Do, fault throughout/.*`, ``, 4, "so has the last one, which may wait for a connection"},
	{`.*/refused/httplock/.*`, `[+-]Wait`, 0, "the attempt ends about when the wait does"},
	{`own cluster client/refused/.*`, ``, 1.5, "go-redis repeats a dial, and may do so for the slot map too"},
	{`.*/Close/300`, `[+-](ErrNoQuorum|DeadlineExceeded|ErrNoQuorum&DeadlineExceeded)`, 0,
		"some releases time out just before Close does"},
	{`own cluster client/\w+ timeout/(.*/300|(Do.*|Extend|Verify|Close|httplock)/1)`,
		`[+-](success|ErrNoQuorum|DeadlineExceeded|ErrNoQuorum&DeadlineExceeded|status 503|Wait|Extend|Release|failed (Acquire|Extend|Release|Risk))`,
		5, "a cluster has one pipeline in flight, so a call times out or not by how long it has waited for that"},
}

// sinceBaseline lists the intended differences from the baseline.
var sinceBaseline = []exception{
	{`.*/Extend/.*`, `\+ErrNoQuorum&DeadlineExceeded|-DeadlineExceeded`, 0,
		"Extend reports the outage also if its deadline passes while it waits for a renewal"},
	{`(fakelock/(hung|above timeout)|own cluster client/hung)/.*`, `\+(failed Node|Quorum)`, 0,
		"the connection times out, as a dedicated one does"},
	{`own cluster client/hung/httplock/.*`, ``, 1, "the first attempt is completed, and takes as long as TryAcquire"},
	{`.*/below timeout/.*/300`, `\+success|-(ErrNoQuorum|DeadlineExceeded|failed \w+)`, 0,
		"a call that has waited for a full pipeline gets more time"},
	{`URL/below timeout/httplock/300`, `-(status 503|Extend)`, 0, "every request is served, and ends before a renewal is due"},
	{`.*/below timeout/(Acquire|TryAcquire|Do, fault before|httplock)/300`, ``, 8,
		"such a delay looks like overload, so the window of an idle client needs ten round trips to grow"},
	{`own cluster client/above timeout/Do, fault throughout/300`, `\+(.*ErrLeaseLost|failed Loss)`, 0,
		"such a delay looks like overload, so the renewer gives up some leases for the others"},
}

// plays is how often in a row a cell must differ. The library's jitter cannot be seeded from outside, and now and then
// causes a difference that ofChance does not list.
const plays = 5

// TestOutages plays the table with the baseline and with the current code, and compares the records. It also compares
// fakelock with real servers. The clients that need real time are left to make nightly.
func TestOutages(t *testing.T) {
	t.Parallel()
	t.Run("virtual time", func(t *testing.T) { testOutages(t, "500ms") })
	if hasAllReleases() {
		t.Run("real time", func(t *testing.T) { testOutages(t, "1s", "-real-time") })
	}
}

func testOutages(t *testing.T, nodeTimeout string, flags ...string) {
	t.Helper()
	baseline := os.Getenv("REDLOCK_OUTAGE_BASELINE")
	if baseline == "" {
		t.Fatal("REDLOCK_OUTAGE_BASELINE names no source tree: run make compat")
	}
	var differences map[string]string // by cell
	for play := range plays {
		var only []string // the cells that have differed so far, with every client
		for cell := range differences {
			_, rest, _ := strings.Cut(cell, "/")
			only = append(only, "/"+rest)
		}
		args := append([]string{"-cells", "(" + strings.Join(only, "|") + ")$"}, flags...)
		found := compareOutages(playOutages(t, baseline, nodeTimeout, args...), playOutages(t, currentTree, nodeTimeout, args...))
		maps.DeleteFunc(found, func(cell, _ string) bool { return play > 0 && differences[cell] == "" })
		if differences = found; len(differences) == 0 {
			return
		}
		t.Logf("play %d: %q", play+1, slices.Sorted(maps.Keys(differences)))
	}
	for _, cell := range slices.Sorted(maps.Keys(differences)) {
		t.Errorf("%s:%s", cell, differences[cell])
	}
}

// compareOutages describes the differences by cell.
func compareOutages(baseline, now map[string]record) map[string]string {
	differences := map[string]string{}
	for cell := range now {
		difference := compareRecords(cell, "the baseline", baseline[cell], now[cell], sinceBaseline)
		if rest, isFake := strings.CutPrefix(cell, "fakelock/"); isFake {
			difference += compareRecords(cell, "real servers", now["own client/"+rest], now[cell], nil)
		}
		if difference != "" {
			differences[cell] = difference
		}
	}
	return differences
}

// playOutages builds the table against the library in a source tree, and returns its records by cell.
func playOutages(t *testing.T, tree, nodeTimeout string, flags ...string) (records map[string]record) {
	t.Helper()
	dir, err := filepath.Abs("outages")
	must(t, err)
	sources, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	must(t, err)
	binary := compile(t, tree, "outages", []string{"test", "-c", "-vet=off"}, sources...)

	shards, _ := redistest.StartCluster(t, 1, "--cluster-announce-ip", "127.0.0.1")
	var masters []string
	for _, s := range redistest.Start(t, 3) {
		masters = append(masters, s.Addr)
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), binary, append(flags, "-masters", strings.Join(masters, ","), "-cluster", shards[0].Addr)...)
	cmd.Env, cmd.Stderr = append(os.Environ(), "NODE_TIMEOUT="+nodeTimeout), &stderr
	out, err := cmd.Output()
	if err != nil || json.Unmarshal(out, &records) != nil || len(records) == 0 {
		t.Fatalf("%s: %v\n%s\n%s", tree, err, out, &stderr)
	}
	return records
}

// compareRecords describes the differences from another record that are neither due to chance nor intended, or returns "".
func compareRecords(cell, other string, before, now record, intended []exception) string {
	changes := slices.Concat(changesOf(before.Results, now.Results), changesOf(before.Events, now.Events))
	allowed := before.Timeouts + slack
	for _, e := range slices.Concat(ofChance, intended) {
		if regexp.MustCompile("^(" + e.cells + ")$").MatchString(cell) {
			changes = slices.DeleteFunc(changes, regexp.MustCompile("^("+e.changes+")$").MatchString)
			allowed += e.later
		}
	}
	if now.Timeouts > allowed {
		changes = append(changes, fmt.Sprintf("%.1f node timeouts later", now.Timeouts-before.Timeouts))
	}
	if len(changes) == 0 {
		return ""
	}
	return fmt.Sprintf("\n%q compared with %s\nthere: %+v\nhere:  %+v", changes, other, before, now)
}

// changesOf returns the members that are only in the second list, with a plus, and only in the first, with a minus.
func changesOf(before, now string) (changes []string) {
	only := func(sign, list, other string) {
		for member := range strings.SplitSeq(list, ", ") {
			if !slices.Contains(strings.Split(other, ", "), member) {
				changes = append(changes, sign+member)
			}
		}
	}
	only("+", now, before)
	only("-", before, now)
	return changes
}
