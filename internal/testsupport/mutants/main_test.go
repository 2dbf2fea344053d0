package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// A failure means that a mutant must be updated to match the source or the name of its test.
func TestMutants_MatchSource(t *testing.T) {
	t.Chdir("../../..")
	tests := map[string][]string{} // by package
	for _, m := range mutants {
		if _, err := m.writeOverlay(t.TempDir()); err != nil {
			t.Errorf("%s: %v", m.name, err)
		}
		d := m.detector
		if d.schedules > 0 {
			continue
		}
		if tests[d.pkg] == nil {
			tests[d.pkg] = listTests(t, d.pkg)
		}
		if !slices.ContainsFunc(tests[d.pkg], regexp.MustCompile(d.pattern).MatchString) {
			t.Errorf("%s: no test in %s matches %s", m.name, d.pkg, d.pattern)
		}
	}
}

var testDeclaration = regexp.MustCompile(`\nfunc (Test\w+)\(`)

// listTests returns the names of the tests in dir. Unlike go test -list, it does not build the package.
func listTests(t *testing.T, dir string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range testDeclaration.FindAllSubmatch(source, -1) {
			names = append(names, string(match[1]))
		}
	}
	return names
}
