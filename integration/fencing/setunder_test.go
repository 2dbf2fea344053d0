package fencing_test

import (
	"errors"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/fencing/redisguard"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

func TestSetUnder_RefusesPreviousHolder(t *testing.T) {
	t.Parallel()
	rdb := redis.NewClient(&redis.Options{Addr: redistest.Start(t, 1)[0].Addr})
	t.Cleanup(func() { _ = rdb.Close() })
	guard := redisguard.New(rdb)
	fake := fakelock.New(t, fakelock.WithLeakCheck(false))
	mutex := fake.Client().Mutex("stock", redlock.WithFence(guard))

	first, err := mutex.Acquire(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := guard.SetUnder(t.Context(), "stock", "stock:count", 7, first.Token()); err != nil {
		t.Fatal(err)
	}
	fake.Lose("stock")
	if _, err := mutex.Acquire(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := guard.SetUnder(t.Context(), "stock", "stock:count", 6, first.Token()); !errors.Is(err, fencing.ErrStale) {
		t.Errorf("late write: %v, want ErrStale", err)
	}
	wantValue(t, rdb, "stock:count", "7")
}
