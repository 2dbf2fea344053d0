package redisguard_test

import (
	"context"
	"errors"
	"log/slog"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/fencing/redisguard"
)

// The token comes from Lease.Token in package redlock.
func ExampleGuard_SetUnder() {
	ctx := context.Background()
	var token fencing.Token

	guard := redisguard.New(redis.NewClient(&redis.Options{Addr: "10.0.0.9:6379"}))
	err := guard.SetUnder(ctx, "stock", "stock:count", 41, token) // locked name, key, value, lease.Token()
	if errors.Is(err, fencing.ErrStale) {
		slog.Warn("the lock has a later holder", "error", err)
	}
}
