// Command handover passes a lock from a request to a background job, through a queue that delivers the job twice.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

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

	// The TTL must cover the time in the queue.
	lease, err := client.Mutex("export", redlock.WithTTL(time.Minute)).TryAcquire(ctx)
	if err != nil {
		return err
	}
	handle, err := lease.Detach(ctx)
	if err != nil {
		return err
	}
	return errors.Join(export(ctx, client, handle), export(ctx, client, handle))
}

// export is the background job. It can run in any process.
func export(ctx context.Context, client *redlock.Client, handle string) error {
	lease, err := client.Mutex("export", redlock.WithAutoExtend(true)).Resume(ctx, handle)
	if errors.Is(err, redlock.ErrLeaseLost) {
		fmt.Println("skipped: the handle was used or has expired")
		return nil
	} else if err != nil {
		return err
	}
	fmt.Println("exported") // real work stops when lease.Context() is done
	return lease.Release(ctx)
}
