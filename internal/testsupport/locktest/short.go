package locktest

import "testing"

// Size returns full, or short if the -short flag is set.
func Size[T any](full, short T) T {
	if testing.Short() {
		return short
	}
	return full
}

// Cases returns all cases, or only the first if the -short flag is set.
func Cases[T any](all ...T) []T { return Size(all, all[:1]) }

// SkipIfShort skips a stress test whose assertions depend on its size.
func SkipIfShort(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipping stress test in short mode")
	}
}
