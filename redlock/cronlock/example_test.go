package cronlock_test

import (
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/cronlock"
)

func ExampleLocker() {
	// Lock stands in for gocron.Lock from github.com/go-co-op/gocron/v2.
	type Lock interface {
		Unlock(ctx context.Context) error
	}

	client, err := redlock.OpenEnv()
	if err != nil {
		panic(err)
	}
	defer client.Close()
	locker := cronlock.NewLocker[Lock](client, redlock.WithMinHold(30*time.Second))

	// With gocron.WithDistributedLocker(locker), the scheduler does the following for each run of a job with
	// gocron.WithName("report").
	ctx := context.Background()
	lock, err := locker.Lock(ctx, "report")
	if err != nil {
		slog.Info("run skipped", "reason", err)
		return
	}
	defer func() { _ = lock.Unlock(ctx) }()
	fmt.Println("writing the report")
}
