package redlock_test

import (
	"context"
	"log/slog"

	"github.com/redquorum/locks/redlock"
)

func ExampleWithLogger() {
	urls := []string{"redis://localhost:7001", "redis://localhost:7002", "redis://localhost:7003"}
	client, err := redlock.Open(urls, redlock.WithLogger(slog.Default().With("component", "locks")))
	if err != nil {
		return
	}
	defer client.Close()
	_ = redlock.Do(context.Background(), client.Mutex("report"), func(context.Context) error { return nil })
}
