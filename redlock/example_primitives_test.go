package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/redquorum/locks/redlock"
)

// Lock two seats atomically to swap them. The order of the names does not matter.
func ExampleGroup() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()

	seats := client.Group([]string{"seat:1B", "seat:1A"})
	err = redlock.Do(context.Background(), seats, func(ctx context.Context) error {
		lease, _ := redlock.FromContext(ctx)
		fmt.Println(lease.Names())
		_, err := client.Mutex("seat:1A").TryAcquire(context.Background())
		fmt.Println(errors.Is(err, redlock.ErrHeld))
		return nil
	})
	fmt.Println(err)
	// Prints:
	// [seat:1A seat:1B]
	// true
	// <nil>
}

// Limit a service to two concurrent callers across all processes.
func ExampleSemaphore() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()
	ctx := context.Background()

	permit := client.Semaphore("render-farm", 2)
	first, err := permit.TryAcquire(ctx)
	if err != nil {
		panic(err)
	}
	_, err = permit.TryAcquire(ctx)
	if err != nil {
		panic(err)
	}
	_, err = permit.TryAcquire(ctx)
	fmt.Println("a third:", errors.Is(err, redlock.ErrHeld))

	_ = first.Release(ctx)
	_, err = permit.TryAcquire(ctx)
	fmt.Println("after a release:", err)
	// Prints:
	// a third: true
	// after a release: <nil>
}

// Take a permit for a remote job, and return it from the process that learns of the job's end.
func ExampleSemaphore_Resume() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()
	ctx := context.Background()

	encoders := client.Semaphore("encoders", 3, redlock.WithTTL(time.Minute)) // longer than any job
	lease, err := encoders.Acquire(ctx)
	if err != nil {
		panic(err)
	}
	defer func() { _ = lease.Release(ctx) }() // does nothing once the lease is detached
	handle, err := lease.Detach(ctx)          // store it with the job
	if err != nil {
		panic(err)
	}

	// In any process. A short TTL frees the permit soon if that process crashes.
	encoders = client.Semaphore("encoders", 3, redlock.WithTTL(10*time.Second))
	resumed, err := encoders.Resume(ctx, handle)
	if err != nil {
		panic(err)
	}
	fmt.Println("the same permit:", resumed.Permit() == lease.Permit())
	fmt.Println("returned:", resumed.Release(ctx))
	_, err = encoders.Resume(ctx, handle)
	fmt.Println("the handle is used:", errors.Is(err, redlock.ErrLeaseLost))
	// Prints:
	// the same permit: true
	// returned: <nil>
	// the handle is used: true
}

func ExampleRWMutex() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()
	ctx := context.Background()

	catalog := client.RWMutex("catalog")
	reader, err := catalog.Reader().Acquire(ctx)
	if err != nil {
		panic(err)
	}
	defer func() { _ = reader.Release(ctx) }()
	another, err := catalog.Reader().TryAcquire(ctx)
	fmt.Println("another reader:", err)
	defer func() { _ = another.Release(ctx) }()
	_, err = catalog.Writer().TryAcquire(ctx)
	fmt.Println("a writer:", errors.Is(err, redlock.ErrHeld))
	// Prints:
	// another reader: <nil>
	// a writer: true
}

// Options apply to one lock or, if passed to Open, to all locks of the client.
func ExampleOption() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()

	report := client.Mutex("report",
		redlock.WithTTL(30*time.Second), // how long the lock stays taken if this process dies
		redlock.WithWait(5*time.Second), // how long to wait for the lock
		redlock.WithMaxHold(time.Hour),  // how long one holder can keep it
		redlock.WithRetry(redlock.RetryPolicy{Delay: time.Second}),
	)
	fmt.Println(redlock.Do(context.Background(), report, func(context.Context) error { return nil }))
	// Prints: <nil>
}

// Tell a refused caller which user is editing a document.
func ExampleWithLockLabel() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()
	ctx := context.Background()

	lease, err := client.Mutex("doc:1", redlock.WithLockLabel("user 17")).Acquire(ctx)
	if err != nil {
		panic(err)
	}
	defer func() { _ = lease.Release(ctx) }()
	doc := client.Mutex("doc:1", redlock.WithLockLabel("user 42"))
	if _, err := doc.TryAcquire(ctx); errors.Is(err, redlock.ErrHeld) { // its text has the label too
		if status, err := doc.Inspect(ctx); err == nil && len(status.Holders) > 0 {
			fmt.Println("being edited by", status.Holders[0].Label)
		}
	}
	// Prints: being edited by user 17
}

// Learn the leader's address, to forward requests to it.
func ExampleMutex_Watch() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()
	ctx := context.Background()

	lease, err := client.Mutex("coordinator", redlock.WithLockLabel("10.0.0.1:8080")).Acquire(ctx) // on the leader
	if err != nil {
		panic(err)
	}
	defer func() { _ = lease.Release(ctx) }()
	for leader, err := range client.Mutex("coordinator").Watch(ctx) { // on a follower
		switch {
		case err != nil:
			panic(err) // a service would log it and continue
		case leader == nil:
			fmt.Println("nobody leads")
			return
		default:
			fmt.Println(leader.Label, "leads")
			_ = lease.Release(ctx)
		}
	}
	// Prints:
	// 10.0.0.1:8080 leads
	// nobody leads
}

func ExampleWrapKey() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()

	type order struct{ id string }
	charge := func(_ context.Context, o order) (string, error) { return "charged " + o.id, nil }
	lockedCharge := redlock.WrapKey(client, func(o order) string { return "order:" + o.id }, charge)
	fmt.Println(lockedCharge(context.Background(), order{"7"}))
	// Prints: charged 7 <nil>
}
