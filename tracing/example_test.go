package tracing_test

import (
	"context"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/tracing"
)

func ExampleAttach() {
	client, err := redlock.OpenEnv()
	if err != nil {
		panic(err)
	}
	defer client.Close()

	detach := tracing.Attach(client) // github.com/redquorum/locks/tracing
	defer detach()
	_ = redlock.Do(context.Background(), client.Mutex("report"), func(context.Context) error { return nil })
}
