package doctor

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
	"github.com/redquorum/locks/internal/env"
	"github.com/redquorum/locks/internal/node/redisnode"
	"github.com/redquorum/locks/redlock"
)

const (
	// skewThreshold is the clock skew that indicates an unsynchronized clock.
	skewThreshold = time.Second
	// latencyThreshold is the round-trip time that leaves little room under the default node timeout.
	latencyThreshold = 100 * time.Millisecond
	// minMajorVersion is the oldest Redis version that the library is tested with.
	minMajorVersion = 6
)

// finding is a problem that affects the exit code of doctor.
type finding struct {
	isFailure   bool // otherwise it is a warning
	problem     string
	consequence string
	advice      string
}

// nodeCheck is a finding and the test for it.
type nodeCheck struct {
	finding
	matches func(h redlock.NodeHealth) bool
}

// nodeChecks are applied to each master in order, up to its first failure, which usually causes the later ones.
var nodeChecks = []nodeCheck{
	{finding{
		isFailure:   true,
		problem:     "is the same server as another master",
		consequence: "Counting its vote twice could let a single server grant a lock.",
		advice:      "List each master once. A whole cluster is one master: redis+cluster://a:6379?addr=b:6379.",
	}, func(h redlock.NodeHealth) bool { return errors.Is(h.Err, redisnode.ErrSameServer) }},
	{finding{
		isFailure:   true,
		problem:     "is a replica",
		consequence: "It cannot grant locks, and it may lag behind its master.",
		advice:      "Use independent masters.",
	}, func(h redlock.NodeHealth) bool {
		return h.Role == "slave" || redisnode.FaultOf(h.Err) == redisnode.Replica
	}},
	{finding{
		isFailure:   true,
		problem:     "is a shard of a Redis Cluster",
		consequence: "Shards own disjoint keys, so they cannot form a quorum for a lock.",
		advice:      "Use independent masters, or a whole healthy cluster as one master: redis+cluster://host:port.",
	}, func(h redlock.NodeHealth) bool {
		return errors.Is(h.Err, redisnode.ErrShard) || hasFault(redisnode.Moved, redisnode.ClusterDown)(h)
	}},
	{finding{
		isFailure:   true,
		problem:     "refuses the user or the password",
		consequence: "It cannot vote, which reduces fault tolerance.",
		advice:      "Check the credentials. In a URL, special characters must be percent-encoded.",
	}, hasFault(redisnode.BadCredentials)},
	{finding{
		isFailure:   true,
		problem:     "does not give this user all rights that locks need",
		consequence: "Without these ACL permissions, lock operations fail or waiters wake up late.",
		advice:      aclPlaceholder,
	}, hasFault(redisnode.NoPermission)},
	{finding{
		isFailure:   true,
		problem:     "refuses writes",
		consequence: "It cannot vote, which reduces fault tolerance.",
		advice:      "Free its disk after MISCONF, raise maxmemory after OOM, or reconnect its replicas after NOREPLICAS.",
	}, hasFault(redisnode.NoWrites)},
	{finding{
		isFailure:   true,
		problem:     "gives no usable answer",
		consequence: "It cannot vote, which reduces fault tolerance.",
		advice:      "Check the error above, and that the master is running and reachable from this host.",
	}, func(h redlock.NodeHealth) bool { return h.Err != nil }},
	{finding{
		isFailure:   true,
		problem:     "may evict keys",
		consequence: "Evicting a held lock can break mutual exclusion.",
		advice:      "Run CONFIG SET maxmemory-policy noeviction, and update the configuration file.",
	}, mayEvict},
	{finding{
		problem:     "does not say who it is",
		consequence: "Without INFO, its restarts, a duplicate address and an unsafe eviction policy all go undetected.",
		advice:      "Grant the ACL permission +info, if the server supports the command.",
	}, func(h redlock.NodeHealth) bool { return h.ID == "" && h.Version == "" }},
	{finding{
		problem:     "reports no run_id",
		consequence: "Its restarts cannot be detected, so the restart guard does not cover it.",
		advice:      "Make it persist every write, or keep it down for the longest TTL after a crash.",
	}, func(h redlock.NodeHealth) bool { return !redisnode.IsRunID(h.ID) && h.Version != "" }},
	{finding{
		problem:     "reports no eviction policy",
		consequence: "Managed services often evict keys, and evicting a held lock can break mutual exclusion.",
		advice:      "Check in the service's settings that the policy is noeviction.",
	}, func(h redlock.NodeHealth) bool { return h.Eviction == "" && (h.ID != "" || h.Version != "") }},
	{finding{
		problem:     "does not vote yet",
		consequence: "It is quarantined after a restart or data loss, because it may have lost locks.",
		advice: "Restart no other master until redlock doctor --wait 3m succeeds. " +
			"If that takes over twice --max-ttl, see Restarts in docs/operations.md.",
	}, func(h redlock.NodeHealth) bool { return h.Silent > 0 }},
	{finding{
		problem:     "has a clock that differs from this machine's by a second or more",
		consequence: "If the masters lose their data, clock skew can make fencing tokens decrease.",
		advice:      "Synchronize both clocks with NTP.",
	}, func(h redlock.NodeHealth) bool { return h.Skew.Abs()-h.Latency/2 >= skewThreshold }},
	{finding{
		problem:     "takes 100ms or more to answer",
		consequence: "Lock operations can take as long, and latency spikes may exceed the node timeout.",
		advice:      "Use closer masters, or raise --node-timeout.",
	}, func(h redlock.NodeHealth) bool { return h.Latency >= latencyThreshold }},
	{finding{
		problem:     fmt.Sprintf("runs a version below %d", minMajorVersion),
		consequence: "This library is not tested with that version.",
		advice:      "Upgrade the server.",
	}, func(h redlock.NodeHealth) bool {
		major, ok := majorVersion(h)
		return ok && major < minMajorVersion
	}},
	{finding{
		problem:     "takes writes without its replicas",
		consequence: "After a Sentinel failover, it can keep granting locks and break mutual exclusion.",
		advice: "Give it two replicas and run CONFIG SET min-replicas-to-write 1. " +
			"Without Sentinel, locks need no replicas.",
	}, func(h redlock.NodeHealth) bool { return h.Detached }},
}

// persistenceCheck finds the masters that can grant a held lock again after a restart.
func persistenceCheck(s *cli.Survey) nodeCheck {
	return nodeCheck{finding{
		problem:     "writes no append-only file",
		consequence: "It loses its locks on restart, and without the restart guard it can then grant them again.",
		advice:      "Run CONFIG SET appendonly yes, or turn the restart guard on.",
	}, func(h redlock.NodeHealth) bool { return isVolatile(h) && !s.IsProtected() }}
}

func isVolatile(h redlock.NodeHealth) bool { return h.ID != "" && !h.AppendOnly }

// hasFault returns a test for a master that has replied with one of the faults.
func hasFault(faults ...redisnode.Fault) func(redlock.NodeHealth) bool {
	return func(h redlock.NodeHealth) bool { return slices.Contains(faults, redisnode.FaultOf(h.Err)) }
}

// diagnoseNodes returns one finding per problem, naming all affected masters.
func diagnoseNodes(s *cli.Survey) (all []finding) {
	failed := make([]bool, len(s.Nodes))
	for _, c := range append(slices.Clip(nodeChecks), persistenceCheck(s)) {
		var affected []string
		for i, h := range s.Nodes {
			if failed[i] || !c.matches(h) {
				continue
			}
			failed[i] = c.isFailure
			if h.Err != nil {
				affected = append(affected, fmt.Sprintf("%s (%v)", h.Node, h.Err))
			} else {
				affected = append(affected, h.Node)
			}
		}
		if len(affected) > 0 {
			f := c.finding
			f.problem = strings.Join(affected, ", ") + " " + f.problem
			all = append(all, f)
		}
	}
	if n := len(s.Nodes); n%2 == 0 {
		all = append(all, finding{
			problem:     fmt.Sprintf("there are %d masters", n),
			consequence: fmt.Sprintf("They tolerate no more failures than %d would.", n-1),
			advice:      "Use 3 or 5 masters.",
		})
	}
	return all
}

// diagnoseSettings returns the warnings about the client configuration.
func (o *options) diagnoseSettings(nodes []redlock.NodeHealth) (all []finding) {
	for _, w := range append(o.Warnings(o.Endpoints), env.PrefixWarnings(o.Prefix)...) {
		all = append(all, finding{problem: w.Problem, consequence: w.Consequence, advice: w.Advice})
	}
	i := slices.IndexFunc(nodes, func(h redlock.NodeHealth) bool { return h.Slotted })
	if i >= 0 && o.WantsRestartGuard() {
		all = append(all, finding{
			problem:     "the restart guard is off, because " + nodes[i].Node + " checks hash slots",
			consequence: "A master that loses its data is not quarantined, so a lock can be granted twice.",
			advice:      "Enforce fencing tokens, and set " + env.RestartGuard + "=off to accept the risk.",
		})
	}
	return all
}

// majorVersion returns the server's major version and whether it is known.
func majorVersion(h redlock.NodeHealth) (int, bool) {
	text, _, _ := strings.Cut(h.Version, ".")
	major, err := strconv.Atoi(text)
	return major, err == nil
}

func mayEvict(h redlock.NodeHealth) bool { return h.Eviction != "" && h.Eviction != "noeviction" }
