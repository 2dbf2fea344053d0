// Command workers makes ten calls to a service that can handle only three at a time. The limit holds for all hosts
// together.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/redquorum/locks/redlock"
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	client, err := redlock.OpenEnv()
	if err != nil {
		return err
	}
	defer client.Close()

	permit := client.Semaphore("render-farm", 3)
	workers, ctx := errgroup.WithContext(ctx)
	for image := range 10 {
		workers.Go(func() error {
			return redlock.Do(ctx, permit, func(ctx context.Context) error { return render(ctx, image) })
		})
	}
	return workers.Wait()
}

// render stands for the call.
func render(ctx context.Context, image int) error {
	fmt.Println("begin", image)
	defer fmt.Println("end", image)
	select {
	case <-ctx.Done(): // the permit was lost, or another call has failed
		return context.Cause(ctx)
	case <-time.After(100 * time.Millisecond):
		return nil
	}
}
