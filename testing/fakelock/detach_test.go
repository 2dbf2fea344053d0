package fakelock_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

func TestFake_TracksHandover(t *testing.T) {
	f := fakelock.New(t)
	m := f.Client().Mutex("export")
	first, _ := m.Acquire(t.Context()) // Resume fails if either of these does
	handle, _ := first.Detach(t.Context())
	second, err := m.Resume(t.Context(), handle)
	if err != nil {
		t.Fatal(err)
	}
	f.Lose("export")
	if cause := context.Cause(second.Context()); !errors.Is(cause, redlock.ErrLeaseLost) {
		t.Errorf("cause after Lose: %v", cause)
	}
	recorded := func(c fakelock.Call, method string) bool { return c.Method == method }
	if !slices.EqualFunc(f.Calls(), []string{"Acquire", "Detach", "Resume"}, recorded) {
		t.Errorf("calls: %v", f.Calls())
	}
}
