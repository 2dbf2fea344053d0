package migration_test

import (
	"context"
	"errors"
	"testing"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"

	"github.com/redquorum/locks/redlock"
)

// The README's code before and after the migration takes the same lock.
func TestReadme_BeforeAndAfterExcludeEachOther(t *testing.T) {
	ctx, rdb := t.Context(), startRedis(t)()
	client := guideClient(t, rdb)
	before := func(work func(context.Context) error) error {
		mutex := redsync.New(goredis.NewPool(rdb)).NewMutex("orders")
		if err := mutex.LockContext(ctx); err != nil {
			return err
		}
		defer mutex.UnlockContext(ctx) //nolint:errcheck // as in most programs
		return work(ctx)
	}
	after := func(work func(context.Context) error) error {
		return redlock.Do(ctx, client.Mutex("orders"), work)
	}
	err := before(func(context.Context) error {
		_, err := client.Mutex("orders").TryAcquire(ctx)
		return err
	})
	if !errors.Is(err, redlock.ErrHeld) {
		t.Errorf("under redsync's lock: %v", err)
	}
	err = after(func(context.Context) error {
		return redsync.New(goredis.NewPool(rdb)).NewMutex("orders").TryLockContext(ctx)
	})
	if _, taken := errors.AsType[*redsync.ErrTaken](err); !taken {
		t.Errorf("under redlock's lock: %v", err)
	}
}
