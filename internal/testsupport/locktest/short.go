package locktest

import (
	"os"
	"testing"
)

// Size returns usual, or long if the environment variable REDLOCK_LONG is set, as by make nightly.
func Size[T any](long, usual T) T {
	if os.Getenv("REDLOCK_LONG") != "" {
		return long
	}
	return usual
}

// Cases returns the first case, or all of them if REDLOCK_LONG is set.
func Cases[T any](all ...T) []T { return Size(all, all[:1]) }

// SkipIfShort skips a stress test that is too slow to run while editing.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipping stress test in short mode")
	}
}
