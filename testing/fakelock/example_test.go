package fakelock_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

// t stands in for the *testing.T of the enclosing test.
var (
	example            = &recorder{}
	t       testing.TB = example
)

func Example() {
	fake := fakelock.New(t)
	seat := fake.Client().Mutex("seat:A1") // in the code under test

	fake.Hold("seat:A1")
	_, err := seat.TryAcquire(t.Context())
	fmt.Println("held elsewhere:", errors.Is(err, redlock.ErrHeld))

	fake.Free("seat:A1")
	lease, err := seat.TryAcquire(t.Context())
	fmt.Println("free:", err)

	fake.Lose("seat:A1")
	fmt.Println("lost:", errors.Is(context.Cause(lease.Context()), redlock.ErrLeaseLost))
	// Output:
	// held elsewhere: true
	// free: <nil>
	// lost: true
}

// Hold blocks every kind of lock with this name.
func ExampleFake_Hold() {
	fake := fakelock.New(t)
	client := fake.Client()
	fake.Hold("orders")

	for _, lock := range []redlock.Locker{
		client.Mutex("orders"),
		client.Group([]string{"invoices", "orders"}),
		client.Semaphore("orders", 3),
		client.RWMutex("orders").Reader(),
	} {
		_, err := lock.TryAcquire(t.Context())
		fmt.Println(errors.Is(err, redlock.ErrHeld))
	}
	// Output:
	// true
	// true
	// true
	// true
}

func ExampleFake_Free() {
	fake := fakelock.New(t)
	fake.Hold("orders")
	time.AfterFunc(time.Millisecond, func() { fake.Free("orders") })

	err := redlock.Do(t.Context(), fake.Client().Mutex("orders"), func(context.Context) error {
		fmt.Println("acquired")
		return nil
	})
	fmt.Println(err)
	// Output:
	// acquired
	// <nil>
}

func ExampleFake_FreeAll() {
	fake := fakelock.New(t)
	fake.Hold("orders")
	fake.Hold("invoices")
	fake.FreeAll()

	group := fake.Client().Group([]string{"orders", "invoices"})
	ran, err := redlock.TryDo(t.Context(), group, func(context.Context) error { return nil })
	fmt.Println(ran, err)
	// Output: true <nil>
}

func ExampleFake_Lose() {
	fake := fakelock.New(t)
	err := redlock.Do(t.Context(), fake.Client().Mutex("orders"), func(ctx context.Context) error {
		fake.Lose("orders") // while the code under test is running
		<-ctx.Done()
		return ctx.Err()
	})
	fmt.Println(errors.Is(err, redlock.ErrLeaseLost))
	// Output: true
}

func ExampleFake_Calls() {
	fake := fakelock.New(t)
	orders := fake.Client().Mutex("orders", redlock.WithTTL(time.Minute))
	_ = redlock.Do(t.Context(), orders, func(context.Context) error { return nil })

	for _, call := range fake.Calls() {
		fmt.Println(call, "with a TTL of", call.Options.TTL)
	}
	// Output:
	// Acquire mutex "orders": ok with a TTL of 1m0s
	// Release mutex "orders": ok with a TTL of 1m0s
}

func ExampleFake_ClearCalls() {
	fake := fakelock.New(t)
	_, _ = redlock.TryDo(t.Context(), fake.Client().Mutex("set up"), func(context.Context) error { return nil })
	fake.ClearCalls()
	fmt.Println(len(fake.Calls()))
	// Output: 0
}

// A waiter that gives up during an outage blocks the queue for a while, as in production.
func ExampleFake_ResetQueues() {
	fake := fakelock.New(t)
	orders := fake.Client().Mutex("orders", redlock.WithFair(true), redlock.WithWait(20*time.Millisecond))
	fake.Hold("orders")
	for i := range 3 {
		fake.Node(i).Delay(15 * time.Millisecond)
	}
	_, err := orders.Acquire(t.Context())
	fmt.Println(errors.Is(err, redlock.ErrWaitExpired))
	for i := range 3 {
		fake.Node(i).Stop() // the request to leave the queue is lost
		fake.Node(i).Delay(0)
		fake.Node(i).Start()
	}
	fake.Free("orders")

	fake.ResetQueues("orders")
	ran, err := redlock.TryDo(t.Context(), orders, func(context.Context) error { return nil })
	fmt.Println(ran, err)
	// Output:
	// true
	// true <nil>
}

func ExampleNode_Stop() {
	fake := fakelock.New(t)
	orders := fake.Client().Mutex("orders")
	work := func(context.Context) error { return nil }

	fake.Node(0).Stop()
	fmt.Println("one of three is down:", redlock.Do(t.Context(), orders, work))

	fake.Node(1).Stop()
	_, err := redlock.TryDo(t.Context(), orders, work)
	fmt.Println("two are down, no quorum:", errors.Is(err, redlock.ErrNoQuorum))
	// Output:
	// one of three is down: <nil>
	// two are down, no quorum: true
}

func ExampleNode_Start() {
	fake := fakelock.New(t)
	for i := range 3 {
		fake.Node(i).Stop()
	}
	time.AfterFunc(time.Millisecond, func() {
		for i := range 3 {
			fake.Node(i).Start()
		}
	})
	// Acquire waits out an outage just as it waits for a holder.
	orders := fake.Client().Mutex("orders", redlock.WithRetry(redlock.RetryPolicy{Delay: 5 * time.Millisecond}))
	fmt.Println(redlock.Do(t.Context(), orders, func(context.Context) error { return nil }))
	// Output: <nil>
}

func ExampleNode_Drop() {
	fake := fakelock.New(t, fakelock.WithClientOptions(redlock.WithNodeTimeout(20*time.Millisecond)))
	fake.Node(0).Drop()
	fake.Node(1).Drop()
	start := time.Now()
	_, err := fake.Client().Mutex("orders").TryAcquire(t.Context())
	fmt.Println(errors.Is(err, redlock.ErrNoQuorum), "after the node timeout:", time.Since(start) >= 20*time.Millisecond)
	// Output: true after the node timeout: true
}

func ExampleNode_Delay() {
	fake := fakelock.New(t)
	for i := range 3 {
		fake.Node(i).Delay(5 * time.Millisecond)
	}
	start := time.Now()
	_, err := redlock.TryDo(t.Context(), fake.Client().Mutex("orders"), func(context.Context) error { return nil })
	fmt.Println(err, "after two round trips:", time.Since(start) >= 10*time.Millisecond)
	// Output: <nil> after two round trips: true
}

func ExampleNode_Wipe() {
	fake := fakelock.New(t)
	lease, _ := fake.Client().Mutex("orders").Acquire(t.Context())

	fake.Node(0).Wipe()
	fmt.Println("one of three is wiped:", lease.Verify(t.Context()))

	fake.Node(1).Wipe()
	fmt.Println("two are wiped, lease lost:", errors.Is(lease.Verify(t.Context()), redlock.ErrLeaseLost))
	// Output:
	// one of three is wiped: <nil>
	// two are wiped, lease lost: true
}

// Leases are safe only while clock rates differ by less than the drift factor.
func ExampleNode_ClockRate() {
	fake := fakelock.New(t)
	lease, _ := fake.Client().Mutex("orders", redlock.WithTTL(10*time.Second)).Acquire(t.Context())

	fake.Node(0).ClockRate(1_000_000) // 10 s pass in 10 µs
	fake.Node(1).ClockRate(1_000_000)
	for lease.Verify(t.Context()) == nil {
		continue
	}
	fmt.Println(errors.Is(context.Cause(lease.Context()), redlock.ErrLeaseLost))
	// Output: true
}
