// Package migration_test follows docs/coming-from.md with a redsync service on one Redis behind Sentinel.
package migration_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

// Each stage replaces one more instance of the service. All instances increment a counter that only the lock protects.
func TestMigration_KeepsMutualExclusionUnderLoad(t *testing.T) {
	const instances, callers, requests = 3, 2, 25
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	connect := startRedis(t)
	orders := counter{db: connect()}
	fleet := make([]service, instances)
	for i := range fleet {
		fleet[i] = original(connect())
	}

	for stage := range fleet {
		var load errgroup.Group
		run := func(instance service) {
			for range callers {
				load.Go(func() error { return send(ctx, instance, requests, &orders) })
			}
		}
		for _, instance := range fleet {
			run(instance)
		}
		// The replacement starts while its predecessor is still serving.
		fleet[stage] = migrated(guideClient(t, connect()))
		run(fleet[stage])
		if err := load.Wait(); err != nil {
			t.Fatalf("replacing instance %d: %v", stage, err)
		}
	}

	const want = instances * (instances + 1) * callers * requests
	if got, err := orders.db.Get(ctx, counterKey).Int(); err != nil || got != want {
		t.Errorf("counter = %d, %v; want %d", got, err, want)
	}
}

func TestMigration_DefaultPrefixGivesTwoHolders(t *testing.T) {
	rdb := startRedis(t)()
	prefixed, err := redlock.New([]*redis.Client{rdb})
	if err != nil {
		t.Fatal(err)
	}
	defer prefixed.Close()

	err = original(rdb)(t.Context(), func() error {
		_, err := guideClient(t, rdb).Mutex(lockName).TryAcquire(t.Context())
		if !errors.Is(err, redlock.ErrNotAcquired) {
			t.Errorf("with the guide's prefix: %v, want ErrNotAcquired", err)
		}
		if _, err := prefixed.Mutex(lockName).TryAcquire(t.Context()); err != nil {
			t.Errorf("with the default prefix: %v, want a second holder", err)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// startRedis starts a master and its Sentinel, and returns a function that creates clients for them.
func startRedis(t *testing.T) (connect func() *redis.Client) {
	t.Helper()
	master := redistest.Start(t, 1)[0]
	sentinel, _ := redistest.StartSentinel(t, master)
	return func() *redis.Client {
		rdb := redis.NewFailoverClient(&redis.FailoverOptions{MasterName: "m0", SentinelAddrs: []string{sentinel}})
		t.Cleanup(func() { rdb.Close() })
		return rdb
	}
}

// send makes n successful requests, retrying those that time out waiting for the lock.
func send(ctx context.Context, instance service, n int, orders *counter) error {
	for n > 0 {
		switch err := instance(ctx, func() error { return orders.increment(ctx) }); {
		case err == nil:
			n--
		case !errors.Is(err, errUnavailable) || ctx.Err() != nil:
			return err
		}
	}
	return nil
}

const counterKey = "orders:count"

// counter is a number in Redis that is unsafe for concurrent use.
type counter struct {
	db      *redis.Client
	holders atomic.Int32
}

func (c *counter) increment(ctx context.Context) error {
	defer c.holders.Add(-1)
	if n := c.holders.Add(1); n > 1 {
		return fmt.Errorf("%d holders at once", n)
	}
	value, err := c.db.Get(ctx, counterKey).Int()
	if err != nil && !errors.Is(err, redis.Nil) {
		return err
	}
	time.Sleep(time.Millisecond) // widens the window for a lost update
	return c.db.Set(ctx, counterKey, value+1, 0).Err()
}
