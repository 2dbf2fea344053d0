package migration_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/go-redsync/redsync/v4"
	"github.com/go-redsync/redsync/v4/redis/goredis/v9"
	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/redlock"
)

const lockName = "orders"

// errUnavailable means that a request did not get the lock in time, and may be retried.
var errUnavailable = errors.New("lock unavailable")

// service handles one request by running work under the lock.
type service func(ctx context.Context, work func() error) error

// original returns the service before the migration.
func original(rdb *redis.Client) service {
	locks := redsync.New(goredis.NewPool(rdb))
	return func(ctx context.Context, work func() error) error {
		mutex := locks.NewMutex(lockName)
		if err := mutex.LockContext(ctx); err != nil {
			return errors.Join(errUnavailable, err)
		}
		workErr := work()
		_, err := mutex.UnlockContext(ctx)
		return errors.Join(workErr, err)
	}
}

// migrated returns the service with its calls translated by the guide's table.
func migrated(client *redlock.Client) service {
	return func(ctx context.Context, work func() error) error {
		lease, err := client.Mutex(lockName).Acquire(ctx)
		if err != nil {
			return errors.Join(errUnavailable, err)
		}
		return errors.Join(work(), lease.Release(ctx))
	}
}

// guideClient runs the README's code block. The tests of the manual keep the two identical.
func guideClient(t *testing.T, rdb *redis.Client) *redlock.Client {
	t.Helper()
	client, err := redlock.New([]*redis.Client{rdb},
		redlock.WithKeyPrefix(""),
		redlock.WithTTL(8*time.Second),
		redlock.WithWait(15*time.Second),
	)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}
