package redlock_test

import (
	"context"
	"fmt"
)

func ExampleClient_List() {
	client, ctx := inMemory(), context.Background()
	defer client.Close()
	if _, err := client.Group([]string{"order:1", "order:2", "invoice:7"}).Acquire(ctx); err != nil {
		fmt.Println(err)
		return
	}

	locks, err := client.List(ctx, "order:*")
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, l := range locks {
		fmt.Printf("%s %s: %d holding, %d waiting\n", l.Kind, l.Name, len(l.Holders), l.Waiting)
	}
	// Output:
	// mutex order:1: 1 holding, 0 waiting
	// mutex order:2: 1 holding, 0 waiting
}
