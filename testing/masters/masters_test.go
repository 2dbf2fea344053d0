package masters_test

import (
	"context"
	"testing"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/masters"
)

func TestStart_ServesLocks(t *testing.T) {
	client, err := redlock.Open(masters.Start(t, 3))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := redlock.Do(t.Context(), client.Mutex("a"), func(context.Context) error { return nil }); err != nil {
		t.Error(err)
	}
}
