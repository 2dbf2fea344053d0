package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/yuin/gopher-lua/parse"
)

// match reports every mutant that no longer fits the source, or whose test is gone.
func match(all []mutant) error {
	var errs []error
	for _, m := range all {
		_, err := m.apply()
		if err = errors.Join(err, m.detector.exists()); err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", m.name, err))
		}
	}
	return errors.Join(errs...)
}

// apply returns the text of the mutated file.
func (m mutant) apply() (string, error) {
	source, err := os.ReadFile(m.file)
	if err != nil {
		return "", err
	}
	if n := strings.Count(string(source), m.old); n != 1 {
		return "", fmt.Errorf("%s has this text %d times, not once: update the mutant\n\t%q", m.file, n, m.old)
	}
	text := strings.Replace(string(source), m.old, m.new, 1)
	if filepath.Ext(m.file) == ".lua" { // a syntax error would fail any test, and pass for a detection
		_, err = parse.Parse(strings.NewReader(text), m.file)
	}
	return text, err
}

var testDeclaration = regexp.MustCompile(`\nfunc (Test\w+)\(`)

// exists returns an error if d names no test. Unlike go test -list, it does not build the package.
func (d detector) exists() error {
	if d.schedules > 0 {
		return nil
	}
	files, err := filepath.Glob(filepath.Join(d.module, d.pkg, "*_test.go"))
	if err != nil {
		return err
	}
	wanted := regexp.MustCompile(d.pattern)
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		tests := testDeclaration.FindAllSubmatch(source, -1)
		if slices.ContainsFunc(tests, func(test [][]byte) bool { return wanted.Match(test[1]) }) {
			return nil
		}
	}
	return fmt.Errorf("no test in %s matches %s", d.pkg, d.pattern)
}
