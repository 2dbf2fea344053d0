package redlock_test

import (
	"context"
	"fmt"
	"sync"

	"github.com/redquorum/locks/redlock"
)

// CertLocks provides the Lock and Unlock methods of a certmagic.Storage that embeds it.
type CertLocks struct {
	Client *redlock.Client
	leases sync.Map // by name
}

// Lock waits for the lock until ctx ends.
func (c *CertLocks) Lock(ctx context.Context, name string) error {
	lease, err := c.Client.Mutex(name, redlock.WithAutoExtend(true)).Acquire(ctx)
	if err == nil {
		c.leases.Store(name, lease)
	}
	return err
}

// Unlock releases the lock.
func (c *CertLocks) Unlock(ctx context.Context, name string) error {
	lease, _ := c.leases.LoadAndDelete(name)
	held, _ := lease.(*redlock.Lease) // nil if the name is not locked, and then Release returns an error
	return held.Release(ctx)
}

// Serialize renewals among hosts that share certificate storage.
func ExampleMutex_certmagic() {
	client, err := redlock.Open([]string{"localhost:7001", "localhost:7002", "localhost:7003"})
	if err != nil {
		panic(err)
	}
	defer client.Close()
	locks := &CertLocks{Client: client}
	ctx := context.Background()

	fmt.Println(locks.Lock(ctx, "issue_cert_example.com"))
	// Another host finds the lock taken.
	ran, err := redlock.TryDo(ctx, client.Mutex("issue_cert_example.com"), func(context.Context) error { return nil })
	fmt.Println(ran, err)
	fmt.Println(locks.Unlock(ctx, "issue_cert_example.com"))
	// Prints:
	// <nil>
	// false <nil>
	// <nil>
}
