// Command mutants runs the mutation tests. It injects one bug at a time through a build overlay and runs the test or
// the simulated schedules that must detect it. It must be run from the module root.
//
// Mutants quote the source, so it first checks that all of them still match. It exits with status 1 if one does not, or
// if one survives.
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
	"slices"
	"strconv"
	"time"
)

// A mutant is a deliberate bug, expressed as a text replacement.
type mutant struct {
	name     string
	file     string
	old, new string // old must occur exactly once in file
	detector detector
}

// A detector is what must fail for a mutant: a number of simulated schedules, or tests of a package.
type detector struct {
	schedules    int
	kind         string // of the schedules; "": every kind
	pkg, pattern string
	module       string // the directory of a nested module, or ""
}

func schedules(n int) detector { return detector{schedules: n} }

func schedulesOf(kind string, n int) detector { return detector{schedules: n, kind: kind} }

func test(dir, name string) detector { return detector{pkg: "./" + dir, pattern: "^" + name + "$"} }

// integrationTest is test for a package of the module integration.
func integrationTest(dir, name string) detector {
	d := test(dir, name)
	d.module = "integration"
	return d
}

// String describes the detector for the report.
func (d detector) String() string {
	if d.schedules > 0 {
		return fmt.Sprintf("%d schedules of %s", d.schedules, cmp.Or(d.kind, "every kind"))
	}
	return d.pkg + " " + d.pattern
}

// args returns the arguments for go test.
func (d detector) args(seed uint64) []string {
	if d.schedules > 0 {
		return []string{
			"./internal/testsupport/simtest", "-run", "^TestSimulation$/" + d.kind, "-raw",
			"-seed", strconv.FormatUint(seed, 10), "-seeds", strconv.Itoa(d.schedules),
		}
	}
	return []string{d.pkg, "-run", d.pattern}
}

func main() {
	only := flag.String("only", "", "run only mutants whose name matches this regular expression")
	seed := flag.Uint64("seed", 1, "the first seed")
	matchOnly := flag.Bool("match", false, "only check that the mutants match the source")
	flag.Parse()
	selected, err := selectMutants(*only)
	if err == nil {
		err = match(selected)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	if *matchOnly {
		return
	}
	survivors := 0
	for _, m := range selected {
		start := time.Now()
		found, err := m.run(*seed)
		switch {
		case err != nil: // such as a mutant that does not compile; the others can still run
			survivors++
			found = fmt.Sprintf("ERROR: %v", err)
		case found == "":
			survivors++
			found = fmt.Sprintf("NOT FOUND by %v", m.detector)
		}
		fmt.Printf("%-64s %s (%.0f s)\n", m.name, found, time.Since(start).Seconds())
	}
	if survivors > 0 {
		fmt.Fprintf(os.Stderr, "%d faults were not found\n", survivors)
		os.Exit(1)
	}
}

// selectMutants returns the mutants whose name matches a regular expression.
func selectMutants(pattern string) ([]mutant, error) {
	wanted, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	selected := slices.DeleteFunc(slices.Clone(mutants), func(m mutant) bool { return !wanted.MatchString(m.name) })
	if len(selected) == 0 {
		return nil, fmt.Errorf("no mutant's name matches %s", pattern)
	}
	return selected, nil
}

// Patterns of failures in the output of go test.
var (
	scheduleFailure = regexp.MustCompile(`TestSimulation/(\w+) [^\n]*\n\s+\S+ schedule (\d+): ([^\n]*)`)
	testFailure     = regexp.MustCompile(`--- FAIL: (\w+)`)
)

// run tests the mutant and describes the resulting failure. It returns "" if the mutant survives.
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
	args := []string{"-C", cmp.Or(m.detector.module, "."), "test", "-vet=off", "-failfast", "-ldflags=-s -w", "-overlay", overlay}
	out, err := exec.Command("go", append(args, m.detector.args(seed)...)...).CombinedOutput()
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
	if bytes.Contains(out, []byte("from outside bubble")) { // a fatal error, so no test is reported as failed
		return "a crash outside a synctest bubble", nil
	}
	if f := testFailure.FindSubmatch(out); f != nil {
		return string(f[1]), nil
	}
	return "", fmt.Errorf("%v did not run: %w\n%s", m.detector, err, out)
}

// writeOverlay writes the mutated file to dir and returns the path of a build overlay that substitutes it.
func (m mutant) writeOverlay(dir string) (overlay string, err error) {
	text, err := m.apply()
	if err != nil {
		return "", err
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
		os.WriteFile(mutated, []byte(text), 0o600),
		os.WriteFile(overlay, replace, 0o600),
	)
}
