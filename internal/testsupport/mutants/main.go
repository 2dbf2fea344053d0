// Command mutants shows whether the tests find faults. It puts one fault at a time into a copy of the source, and runs
// what must find it: a number of schedules of every kind of the simulation, or one test. Run it in the module's root.
//
// If the source has changed at the place of a fault, the run ends. Then write the fault anew in table.go.
package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// mutant is one deliberate fault.
type mutant struct {
	name     string
	file     string
	old, new string // old must be in the file exactly once
	detector detector
}

// detector is what must find a fault: this many schedules of every kind, or a test of a package.
type detector struct {
	schedules    int
	kind         string // of the schedules; "": every kind
	pkg, pattern string
}

func schedules(n int) detector { return detector{schedules: n} }

func schedulesOf(kind string, n int) detector { return detector{schedules: n, kind: kind} }

func test(pkg, name string) detector { return detector{pkg: pkg, pattern: "^" + name + "$"} }

// String says what the finder is.
func (d detector) String() string {
	if d.schedules > 0 {
		return fmt.Sprintf("%d schedules of %s", d.schedules, cmp.Or(d.kind, "every kind"))
	}
	return d.pkg + " " + d.pattern
}

// args returns the arguments for go test.
func (d detector) args(seed uint64) []string {
	if d.schedules > 0 {
		return []string{"./internal/testsupport/simtest", "-run", "^TestSimulation$/" + d.kind, "-raw", "-seed", strconv.FormatUint(seed, 10), "-seeds", strconv.Itoa(d.schedules)}
	}
	return []string{d.pkg, "-run", d.pattern}
}

func main() {
	only := flag.String("only", "", "try only faults whose name matches this regular expression")
	seed := flag.Uint64("seed", 1, "the first seed")
	flag.Parse()
	wanted, survivors := regexp.MustCompile(*only), 0
	for _, m := range mutants {
		if !wanted.MatchString(m.name) {
			continue
		}
		start := time.Now()
		found, err := m.run(*seed)
		if err != nil {
			fmt.Fprintf(os.Stderr, "%s: %v\n", m.name, err)
			os.Exit(1)
		}
		if found == "" {
			survivors++
			found = fmt.Sprintf("NOT FOUND by %v", m.detector)
		}
		fmt.Printf("%-62s %s (%.0f s)\n", m.name, found, time.Since(start).Seconds())
	}
	if survivors > 0 {
		fmt.Fprintf(os.Stderr, "%d faults were not found\n", survivors)
		os.Exit(1)
	}
}

// What the simulation prints for a schedule that fails, and go test for a test.
var (
	scheduleFailure = regexp.MustCompile(`TestSimulation/(\w+) [^\n]*\n\s+\S+ schedule (\d+): ([^\n]*)`)
	testFailure     = regexp.MustCompile(`--- FAIL: (\w+)`)
)

// run returns what found the fault, or "" if nothing did.
func (m mutant) run(seed uint64) (string, error) {
	dir, err := os.MkdirTemp("", "mutant")
	if err != nil {
		return "", err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	overlay, err := m.writeOverlay(dir)
	if err != nil {
		return "", err
	}
	out, err := exec.Command("go", append([]string{"test", "-overlay", overlay}, m.detector.args(seed)...)...).CombinedOutput()
	if err == nil {
		if bytes.Contains(out, []byte("no tests to run")) {
			return "", fmt.Errorf("there is no %v", m.detector)
		}
		return "", nil
	}
	if v := scheduleFailure.FindSubmatch(out); v != nil {
		what := string(v[3])
		return fmt.Sprintf("%s %s: %s", v[1], v[2], what[:min(len(what), 90)]), nil
	}
	if bytes.Contains(out, []byte("did not end")) {
		return "a schedule that does not end", nil
	}
	if f := testFailure.FindSubmatch(out); f != nil {
		return string(f[1]), nil
	}
	return "", fmt.Errorf("%v did not run: %w\n%s", m.detector, err, out)
}

// writeOverlay writes the file with the fault into dir. It returns the overlay that replaces the real file by it.
func (m mutant) writeOverlay(dir string) (overlay string, err error) {
	source, err := os.ReadFile(m.file)
	if err != nil {
		return "", err
	}
	if n := strings.Count(string(source), m.old); n != 1 {
		return "", fmt.Errorf("%s has this text %d times, not once: write the fault anew in table.go\n%s", m.file, n, m.old)
	}
	mutated, overlay := filepath.Join(dir, filepath.Base(m.file)), filepath.Join(dir, "overlay.json")
	path, err := filepath.Abs(m.file)
	if err != nil {
		return "", err
	}
	replace, err := json.Marshal(map[string]map[string]string{"Replace": {path: mutated}})
	if err != nil {
		return "", err
	}
	return overlay, errors.Join(
		os.WriteFile(mutated, []byte(strings.Replace(string(source), m.old, m.new, 1)), 0o600),
		os.WriteFile(overlay, replace, 0o600),
	)
}
