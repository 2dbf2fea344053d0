package doctor

import (
	"context"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/redlock"
)

// rivalCount is the number of new clients that ask for a held lock. If an address picks one of two servers at random, all
// of them reach the holder's server in one of 256 runs.
const rivalCount = 8

func checkBalancers(s *survey) (all []finding) {
	for i, balanced := range s.balanced {
		if balanced {
			all = append(all, finding{
				severity:    failure,
				problem:     s.Nodes[i].Node + " granted one lock to two clients, so it leads to several servers",
				consequence: "Clients that reach different servers do not exclude each other.",
				advice:      "Put no load balancer or Kubernetes Service in front of independent servers. List each by its own address.",
			})
		}
	}
	return all
}

// grantsTwice reports whether the only master of config grants a lock that client holds. Comparing run IDs instead would
// blame a restart, and miss servers that hide their IDs.
func grantsTwice(ctx context.Context, config *cli.Config, client *redlock.Client, name string) bool {
	lease, err := client.Mutex(name, redlock.WithAutoExtend(true)).TryAcquire(ctx)
	if err != nil {
		return false
	}
	defer func() { _ = lease.Release(ctx) }()
	for range rivalCount {
		if tryAsNewClient(ctx, config, name) == nil { // after an error, the next rival may reach a server that works
			return lease.Verify(ctx) == nil // otherwise the master has lost the lock, as in a restart
		}
	}
	return false
}

// tryAsNewClient acquires and releases a mutex over a new connection.
func tryAsNewClient(ctx context.Context, config *cli.Config, name string) error {
	rival, err := config.OpenInspector()
	if err != nil {
		return err
	}
	defer func() { _ = rival.Close() }() // releases the lock
	_, err = rival.Mutex(name).TryAcquire(ctx)
	return err
}
