package docs_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	ruleCase    = regexp.MustCompile(`(?m)^fail (\w+) .* (\w+)$`) // in spec/run
	ruleSection = regexp.MustCompile(`(?m)^### (\w+)\.pml\n\n((?:\|.*\n)+)`)
	citedLimit  = regexp.MustCompile(`limit(?: |\n// )"([^"]+)"`)
)

// readAll returns the text of the files that match a pattern, relative to the root.
func readAll(t *testing.T, pattern string) string {
	t.Helper()
	paths, _ := filepath.Glob(filepath.Join(root, pattern)) // an invalid pattern matches nothing
	if len(paths) == 0 {
		t.Errorf("there is no %s", pattern)
	}
	var all strings.Builder
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		all.Write(text)
	}
	return all.String()
}

// spans returns the inline code in text.
func spans(text string) (found []string) {
	for _, s := range span.FindAllStringSubmatch(text, -1) {
		found = append(found, s[1])
	}
	return found
}

func TestModel_PageMatchesCode(t *testing.T) {
	var checked, documented []string
	for _, c := range ruleCase.FindAllStringSubmatch(readAll(t, "spec/run"), -1) {
		if c[2] != "NONE" {
			checked = append(checked, c[1]+" "+c[2])
		}
	}
	engine, mutants := readAll(t, "internal/quorum/*.go"), readAll(t, "internal/testsupport/mutants/*.go")
	for _, section := range ruleSection.FindAllStringSubmatch(readAll(t, "docs/design/model.md"), -1) {
		model := readAll(t, "spec/"+section[1]+".pml")
		for _, row := range slices.Collect(strings.Lines(section[2]))[2:] {
			cells := strings.Split(row, "|")
			rule, mutant := strings.Trim(cells[1], " `"), strings.Trim(cells[5], " `")
			documented = append(documented, section[1]+" "+rule)
			if !strings.Contains(model, "Rule "+rule+":") {
				t.Errorf("%s: the model does not explain it", rule)
			}
			for _, name := range spans(cells[3]) {
				if !regexp.MustCompile(`\nfunc (\(.*\) )?` + regexp.QuoteMeta(name) + `\(`).MatchString(engine) {
					t.Errorf("%s: there is no function %s", rule, name)
				}
			}
			wantScripts(t, rule, spans(cells[4]))
			if !strings.Contains(mutants, `{"`+mutant+`",`) {
				t.Errorf("%s: there is no mutant %q", rule, mutant)
			}
		}
	}
	if len(checked) == 0 || !slices.Equal(checked, documented) {
		t.Errorf("spec/run checks the rules\n%q\nbut the page lists\n%q", checked, documented)
	}
}

func TestModel_PageListsFaultsThatBreakIt(t *testing.T) {
	page := readAll(t, "docs/design/model.md")
	for _, c := range ruleCase.FindAllStringSubmatch(readAll(t, "spec/run"), -1) {
		if fault := strings.Fields(c[0])[4]; c[2] == "NONE" && !strings.Contains(page, "| `"+fault+"` |") {
			t.Errorf("%s fails with all rules on, but the page does not list it", fault)
		}
	}
}

func TestModel_CitedLimitsExist(t *testing.T) {
	_, limits, _ := strings.Cut(readAll(t, "docs/guarantees.md"), "\n## Limits\n")
	citing := readAll(t, "internal/testsupport/simtest/*.go") + readAll(t, "docs/design/model.md")
	for _, c := range citedLimit.FindAllStringSubmatch(citing, -1) {
		if !strings.Contains(limits, "**"+c[1]) {
			t.Errorf("the manual has no limit %q", c[1])
		}
	}
}

// wantScripts checks that each name is a script, or a function in the script that follows it.
func wantScripts(t *testing.T, rule string, names []string) {
	t.Helper()
	var script string
	for _, name := range slices.Backward(names) {
		if strings.HasSuffix(name, ".lua") {
			script = readAll(t, "internal/node/script/lua/"+name)
		} else if !strings.Contains(script, "function "+name+"(") {
			t.Errorf("%s: the script has no function %s", rule, name)
		}
	}
}
