// Package randtest seeds the random inputs of tests.
package randtest

import (
	"cmp"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// Seed returns the number in REDLOCK_SEED, which defaults to 1. If the variable is "random", it draws and logs a new
// seed. A seed repeats a test's inputs, but not the scheduling of its goroutines.
func Seed(tb testing.TB) uint64 {
	tb.Helper()
	setting := cmp.Or(os.Getenv("REDLOCK_SEED"), "1")
	if setting == "random" {
		seed := rand.Uint64()
		tb.Logf("REDLOCK_SEED=%d", seed)
		return seed
	}
	seed, err := strconv.ParseUint(setting, 10, 64)
	if err != nil {
		tb.Fatalf(`REDLOCK_SEED is %q, want a number or "random"`, setting)
	}
	return seed
}

// New returns a generator seeded by [Seed]. It is not safe for concurrent use.
func New(tb testing.TB) *rand.Rand {
	tb.Helper()
	return rand.New(rand.NewPCG(Seed(tb), 0))
}
