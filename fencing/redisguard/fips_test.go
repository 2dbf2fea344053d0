package redisguard_test

import (
	"os"
	"os/exec"
	"testing"
)

// The package computes a SHA-1 digest during its initialization.
func TestInit_WorksInFIPSOnlyMode(t *testing.T) {
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^$")
	cmd.Env = append(os.Environ(), "GODEBUG=fips140=only")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
