//go:build linux

package internal_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// stubbed lists the programs of .ci/run that could change the machine, or be missing from it.
const stubbed = `apt-get docker dockerd gcc git go ip iptables mariadbd nproc prometheus psql redis-server service spin
	systemctl`

// runCI runs .ci/run with the given arguments, and a script in place of make.
func runCI(t *testing.T, args, makeScript string) ([]byte, error) {
	t.Helper()
	stubs := t.TempDir()
	stub := func(name, script string) {
		if err := os.WriteFile(filepath.Join(stubs, name), []byte("#!/bin/sh\n"+script+"\n"), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for name := range strings.FieldsSeq(stubbed) {
		stub(name, "true")
	}
	stub("make", makeScript)
	cmd := exec.CommandContext(t.Context(), "bash", strings.Fields("../.ci/run "+args)...)
	cmd.Env = append(os.Environ(), "PATH="+stubs+":"+os.Getenv("PATH"))
	return cmd.CombinedOutput()
}

func TestCI_PassesOnlyAfterLastStep(t *testing.T) {
	for _, tt := range []struct{ name, suite, make, want string }{
		{"success", "change", "true", "passed"},
		{"nightly success", "nightly", `[ "$*" = nightly ]`, "passed"},
		{"failure of one part", "nightly sim", `[ "$*" != "nightly PARTS=sim" ]`, "FAILED in sim (exit 1)"},
		{"failure", "change", `[ "$1" != test ]`, "FAILED in test (exit 1)"},
		{"failure within a part", "change rest", `[ "$1" != compat ]`, "FAILED in compat (exit 1)"},
		{"failure in the background", "change", `[ "$1" != lint ]`, "FAILED in lint, cross and model (exit 1)"},
		{"terminated", "change", `[ "$1" != test ] || kill -TERM $PPID`, "INTERRUPTED in test"},
		{"terminated in the last step", "nightly", "kill -TERM $PPID", "INTERRUPTED in nightly"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			out, err := runCI(t, tt.suite, tt.make)
			if !strings.HasSuffix(string(out), "in all: "+tt.want+"\n") || (err == nil) != (tt.want == "passed") {
				t.Errorf("error %v, want %q:\n%s", err, tt.want, out)
			}
		})
	}
}

func TestCI_HostedPartsRunEveryCheck(t *testing.T) {
	callsOfMake := func(parts ...string) (calls []string) {
		for _, part := range parts {
			out, err := runCI(t, "change "+part, `echo "make $*"`)
			if err != nil {
				t.Fatalf("%v:\n%s", err, out)
			}
			calls = append(calls, regexp.MustCompile(`(?m)^make .*`).FindAllString(string(out), -1)...)
		}
		return slices.Sorted(slices.Values(calls))
	}
	workflow, err := os.ReadFile("../.github/workflows/ci.yml")
	matrix := regexp.MustCompile(`part: \[(.*)]`).FindStringSubmatch(string(workflow))
	if matrix == nil {
		t.Fatal("ci.yml has no parts: ", err)
	}
	if hosted, all := callsOfMake(strings.Split(matrix[1], ", ")...), callsOfMake(""); !slices.Equal(hosted, all) {
		t.Errorf("the workflow runs %q, and .ci/run alone runs %q", hosted, all)
	}
}

// By default, a hosted runner gets only one commit, and so no past release and no earlier tag.
func TestWorkflows_FetchHistory(t *testing.T) {
	jobHeading := regexp.MustCompile(`(?m)^ {2}[\w-]+:$`)
	for _, name := range []string{"ci", "nightly", "release"} {
		text, err := os.ReadFile("../.github/workflows/" + name + ".yml")
		if err != nil {
			t.Fatal(err)
		}
		for _, job := range jobHeading.Split(string(text), -1) {
			if strings.Contains(job, ".ci/") && !strings.Contains(job, "fetch-depth: 0") {
				t.Errorf("a job of %s.yml has no history:%s", name, job)
			}
		}
	}
}
