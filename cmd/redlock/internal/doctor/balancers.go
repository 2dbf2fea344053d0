package doctor

import (
	"context"
	"errors"
	"fmt"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/redlock"
)

// rivalCount is the number of new clients that ask for a held lock. If an address picks one of two servers at random, all
// of them reach the holder's server in one of 256 runs.
const rivalCount = 8

// balancerTrial tells whether a master's address leads to several servers.
type balancerTrial struct {
	grantedTwice bool
	err          error // why a trial that has found nothing is incomplete
}

func checkBalancers(s *survey) (all []finding) {
	for i, trial := range s.balanced {
		switch h := s.Nodes[i]; {
		case trial.grantedTwice:
			all = append(all, finding{
				severity:    failure,
				problem:     h.Node + " granted one lock to two clients, so it leads to several servers",
				consequence: "Clients that reach different servers do not exclude each other.",
				advice:      "Put no load balancer or Kubernetes Service in front of independent servers. List each by its own address.",
			})
		case trial.err != nil && h.Err == nil: // otherwise checkMasters reports a failure
			all = append(all, finding{
				severity:    warning,
				problem:     fmt.Sprintf("%s could not be checked for a load balancer (%v)", h.Node, trial.err),
				consequence: "Its address may lead to several servers, of which one is dead or full.",
				advice:      "Run doctor again. If the error recurs, check that the address leads to one server that accepts new clients.",
			})
		}
	}
	return all
}

// tryRivals tests whether the only master of config grants a lock that client holds. Comparing run IDs instead would
// blame a restart, and miss servers that hide their IDs.
func tryRivals(ctx context.Context, config *cli.Config, client *redlock.Client, name string) (trial balancerTrial) {
	lease, err := client.Mutex(name, redlock.WithAutoExtend(true)).TryAcquire(ctx)
	if err != nil {
		return balancerTrial{err: err}
	}
	defer func() { _ = lease.Release(ctx) }()
	for range rivalCount {
		switch err := tryAsNewClient(ctx, config, name); {
		case err == nil:
			err = lease.Verify(ctx) // fails if the master has lost the lock, as in a restart
			return balancerTrial{grantedTwice: err == nil, err: err}
		case !errors.Is(err, redlock.ErrHeld):
			trial.err = err // the next rival may reach a server that works
		}
	}
	return trial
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
