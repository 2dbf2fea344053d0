package redlock_test

import (
	"runtime/debug"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	// The in-memory masters interpret Lua, which allocates heavily while the live heap stays small.
	debug.SetGCPercent(400)
	goleak.VerifyTestMain(m)
}
