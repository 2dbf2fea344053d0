package doctor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/bridge"
	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/internal/quorum"
	"github.com/redquorum/locks/redlock"
)

// maxLeftovers is the number of leftover locks after which doctor stops searching.
const maxLeftovers = 10

// leftover is a holder of a long lock that only a minority of the masters has, such as one that was released while a
// master was down, and has returned from that master's file.
type leftover struct {
	name, holder string
	nodes        int // that have it
}

// findLeftovers finds none without the permission.
func findLeftovers(
	ctx context.Context, client *redlock.Client, nodes []redlock.NodeHealth, maxTTL time.Duration,
) (all []leftover, err error) {
	if len(nodes) == 1 {
		return nil, nil
	}
	indexed := make([]bool, len(nodes))
	for i, h := range nodes {
		indexed[i] = cli.SupportsGuard(h)
	}
	for lock, err := range bridge.Redlock.MinorityLocks(ctx, client, indexed) {
		if err != nil && redisnode.FaultOf(err) != redisnode.NoPermission {
			return all, err
		}
		for _, h := range lock.Holders {
			if isLeftover(lock.Nodes, h.ID, maxTTL) {
				all = append(all, leftover{lock.Name, h.ID, h.Nodes})
			}
		}
		if len(all) >= maxLeftovers {
			break
		}
	}
	return all, nil
}

func checkLeftovers(s *survey) []finding { return describeLeftovers(s.leftovers, len(s.Nodes)) }

func describeLeftovers(leftovers []leftover, masters int) (all []finding) {
	for _, l := range leftovers {
		all = append(all, finding{
			severity:    warning,
			problem:     fmt.Sprintf("the long lock %q is on only %d of %d masters", l.name, l.nodes, masters),
			consequence: "Masters that are restarted or added copy it, and it can then block the name until it expires.",
			advice: fmt.Sprintf("Once its holder has finished, clear it: redlock release --holder %s -- %s",
				cli.ShellQuote(l.holder), cli.ShellQuote(l.name)),
		})
	}
	return all
}

// isLeftover reports whether a holder has over maxTTL left somewhere, but cannot have a majority.
func isLeftover(nodes []redlock.NodeStatus, id string, maxTTL time.Duration) bool {
	long := false
	mayHold := quorum.Majority(nodes, func(n redlock.NodeStatus) bool {
		i := slices.IndexFunc(n.Holders, func(h redlock.Holder) bool { return h.ID == id })
		long = long || i >= 0 && n.Holders[i].TTL > maxTTL
		return i >= 0 || n.Err != nil
	})
	return long && !mayHold
}
