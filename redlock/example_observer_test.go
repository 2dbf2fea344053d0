package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/redquorum/locks/redlock"
)

func ExampleObserver() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	ctx := context.Background()

	detach := client.Observe(func(_ context.Context, e redlock.Event) {
		switch e := e.(type) {
		case redlock.AcquireEvent:
			fmt.Println("acquired", e.Name, e.Err)
		case redlock.ReleaseEvent:
			fmt.Println("released", e.Name, e.Err)
		}
	})
	lease, err := client.Mutex("report").Acquire(ctx)
	if err != nil {
		panic(err)
	}
	_ = lease.Release(ctx)
	detach() // waits until both events are delivered
	_ = client.Close()
	// Prints:
	// acquired report <nil>
	// released report <nil>
}

// Log leases that are at risk.
func ExampleClient_Observe() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()

	detach := client.Observe(func(ctx context.Context, e redlock.Event) {
		switch e := e.(type) {
		case redlock.AcquireEvent: // Err is the result, and Took includes the wait
		case redlock.RiskEvent: // extensions are failing, and the lease expires in Left
			slog.WarnContext(ctx, "lock at risk", "name", e.Name, "left", e.Left)
		case redlock.LossEvent: // Err has the cause and the masters' replies
		}
	})
	defer detach()
	fmt.Println(redlock.Do(context.Background(), client.Mutex("report"), func(context.Context) error { return nil }))
}

func ExampleMutex_Inspect() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()
	ctx := context.Background()

	lease, err := client.Mutex("report").Acquire(ctx)
	if err != nil {
		panic(err)
	}
	defer func() { _ = lease.Release(ctx) }()
	status, err := client.Mutex("report").Inspect(ctx)
	if err != nil {
		panic(err)
	}
	for _, holder := range status.Holders {
		fmt.Println(status.Name, "is held:", holder.Nodes >= 2)
	}
	// Prints: report is held: true
}

func ExampleClient_Health() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()

	masters, err := client.Health(context.Background())
	for _, m := range masters {
		fmt.Println(m.Node, m.Err)
	}
	fmt.Println("can lock:", err == nil)
	// Prints:
	// localhost:7001 <nil>
	// localhost:7002 <nil>
	// localhost:7003 <nil>
	// can lock: true
}

// An Error records the reply of every master.
func ExampleError() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()
	ctx := context.Background()

	held, err := client.Mutex("report").Acquire(ctx)
	if err != nil {
		panic(err)
	}
	defer func() { _ = held.Release(ctx) }()
	_, err = client.Mutex("report").TryAcquire(ctx)
	if failure, ok := errors.AsType[*redlock.Error](err); ok {
		fmt.Println(failure.Op, failure.Name, len(failure.Votes))
	}
	// Prints: acquire report 3
}

func ExampleClient_List() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()
	ctx := context.Background()

	lease, err := client.Group([]string{"order:1", "order:2", "invoice:7"}).Acquire(ctx)
	if err != nil {
		panic(err)
	}
	defer func() { _ = lease.Release(ctx) }()

	locks, err := client.List(ctx, "order:*")
	if err != nil {
		panic(err)
	}
	for _, l := range locks {
		fmt.Printf("%s %s: %d holding, %d waiting\n", l.Kind, l.Name, len(l.Holders), l.Waiting)
	}
	// Prints:
	// mutex order:1: 1 holding, 0 waiting
	// mutex order:2: 1 holding, 0 waiting
}

func ExampleWithLogger() {
	urls := []string{"redis://localhost:7001", "redis://localhost:7002", "redis://localhost:7003"}
	client, err := redlock.Open(urls, redlock.WithLogger(slog.Default().With("component", "locks")))
	if err != nil {
		panic(err)
	}
	defer client.Close()
	fmt.Println(redlock.Do(context.Background(), client.Mutex("report"), func(context.Context) error { return nil }))
}
