//go:build linux

package internal_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// goStub describes a binary with one dependency. GOROOT and the modules are below the working directory.
const goStub = `#!/bin/sh
case $1 in
env) echo goroot ;;
version) echo dep module ;;
list) basename "$5" ;;
esac
`

func TestLicenses_CoverGoAndEveryModule(t *testing.T) {
	script, err := filepath.Abs("../.ci/licenses")
	if err != nil {
		t.Fatal(err)
	}
	for licensed, want := range map[string]string{ // the source of Go's license; "": the script fails
		"goroot sys module": "goroot",
		"sys module":        "sys",
		"module":            "",
		"goroot sys":        "",
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "go"), []byte(goStub), 0o700); err != nil {
			t.Fatal(err)
		}
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", `for d in $1; do mkdir $d; printf $d >$d/LICENSE; done
			PATH=$PWD:$PATH bash "$0" binary out; cat out/go/LICENSE`, script, licensed)
		cmd.Dir = dir
		if out, err := cmd.Output(); string(out) != want {
			t.Errorf("licenses in %s: %q, error %v; want %q", licensed, out, err, want)
		}
	}
}
