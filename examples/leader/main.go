// Command leader plans the work of a fleet on one of its hosts. Start it on every host. If the leader stops, another
// host takes over. Every host learns the address of the leader, as it would need to forward requests.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/redquorum/locks/redlock"
)

func main() {
	address := flag.String("addr", "localhost:8080", "the address at which the other hosts reach this one")
	flag.Parse()
	if err := run(*address); err != nil && !errors.Is(err, context.Canceled) { // a signal is not an error
		log.Fatal(err)
	}
}

func run(address string) error {
	ctx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer cancel()
	client, err := redlock.OpenEnv()
	if err != nil {
		return err
	}
	defer client.Close()

	planner := client.Mutex("planner", redlock.WithLockLabel(address))
	go follow(ctx, planner)
	return redlock.Lead(ctx, planner, plan) // returns when plan does, even with an error; the process then exits
}

// follow prints each change of the leader.
func follow(ctx context.Context, planner *redlock.Mutex) {
	for leader, err := range planner.Watch(ctx) {
		switch {
		case err != nil: // an outage, or the last value before the loop ends
			fmt.Println("the leader is unknown:", err)
		case leader == nil:
			fmt.Println("nobody leads")
		default:
			fmt.Println(leader.Label, "leads with token", leader.Token)
		}
	}
}

// plan runs while this host leads. It may be called again later.
func plan(ctx context.Context) error {
	for ctx.Err() == nil { // after a pause, the timer below can fire although the lock is lost
		fmt.Println("this host leads, and plans the next second")
		select {
		case <-ctx.Done(): // the program stops, or the lock was lost
		case <-time.After(time.Second):
		}
	}
	return ctx.Err()
}
