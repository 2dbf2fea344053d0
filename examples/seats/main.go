// Command seats lets travellers swap their seats, all at the same time. Everybody has a seat at the end.
package main

import (
	"context"
	"fmt"
	"log"
	"sync"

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

	var seats sync.Map // stands for a database
	seats.Store("1A", "Ada")
	seats.Store("1B", "Ben")
	seats.Store("1C", "Cem")
	swap := func(a, b string) error {
		// The order of the names does not matter: nobody waits for ever.
		return redlock.Do(ctx, client.Group([]string{"seat:" + a, "seat:" + b}), func(context.Context) error {
			first, _ := seats.Load(a)
			second, _ := seats.Load(b)
			seats.Store(a, second)
			seats.Store(b, first)
			return nil
		})
	}
	var swaps errgroup.Group
	swaps.Go(func() error { return swap("1A", "1B") })
	swaps.Go(func() error { return swap("1B", "1C") })
	swaps.Go(func() error { return swap("1C", "1A") })
	if err := swaps.Wait(); err != nil {
		return err
	}
	for _, seat := range []string{"1A", "1B", "1C"} {
		who, _ := seats.Load(seat)
		fmt.Println(seat, who)
	}
	return nil
}
