package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/redquorum/locks/redlock"
)

// CertLocks provides the Lock and Unlock methods of a certmagic.Storage that embeds it.
type CertLocks struct {
	Client *redlock.Client
	slots  sync.Map // of chan *redlock.Lease, by name
}

// Lock waits for the lock until ctx ends.
func (c *CertLocks) Lock(ctx context.Context, name string) error {
	lease, err := c.Client.Mutex(name, redlock.WithAutoExtend(true)).Acquire(ctx)
	if err != nil {
		return err
	}
	select {
	case c.slot(name) <- lease: // waits for the Unlock of a goroutine that has lost its lease
		if lease.Context().Err() != nil { // this lease has ended meanwhile too
			<-c.slot(name)
			return context.Cause(lease.Context())
		}
		return nil
	case <-ctx.Done():
		return errors.Join(ctx.Err(), lease.Release(ctx))
	}
}

// Unlock releases the lock.
func (c *CertLocks) Unlock(ctx context.Context, name string) error {
	select {
	case lease := <-c.slot(name):
		return lease.Release(ctx)
	default:
		return fmt.Errorf("%q is not locked", name)
	}
}

// slot holds the lease between Lock and Unlock, which is not told who calls it.
func (c *CertLocks) slot(name string) chan *redlock.Lease {
	stored, _ := c.slots.LoadOrStore(name, make(chan *redlock.Lease, 1))
	slot, _ := stored.(chan *redlock.Lease)
	return slot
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
