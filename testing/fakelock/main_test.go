package fakelock_test

import (
	"fmt"
	"os"
	"testing"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(suite{m}) }

// suite runs the examples' cleanups before goleak looks for leaked goroutines.
type suite struct{ *testing.M }

func (s suite) Run() int {
	code := s.M.Run()
	example.runCleanups()
	if example.Failed() {
		fmt.Fprintf(os.Stderr, "the examples: %q\n", example.log)
		return 1
	}
	return code
}
