package main

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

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

// minimalACL grants the permissions listed in docs/operations.md. A test checks that they suffice.
const minimalACL = "ACL SETUSER locker on >PASSWORD ~lock:* ~{*}:redlock:* &lock:redlock:calls:* +eval +evalsha +info +ping +select " +
	"+publish +subscribe +unsubscribe +time +get +mget +set +del +exists +pexpire +pttl +hget +hmget +hset +hdel +zadd +zcard +zcount " +
	"+zrange +zrangebyscore +zrank +zrem +zremrangebyscore +zrevrange +zscore"

// aclForPrefix returns minimalACL adapted to a key prefix.
func aclForPrefix(prefix string) string {
	if prefix != "" {
		prefix += ":"
	}
	return strings.NewReplacer("~lock:", "~"+prefix, "&lock:", "&"+prefix).Replace(minimalACL)
}

// finding is a problem that affects the exit code of doctor.
type finding struct {
	isFailure   bool // otherwise it is a warning
	problem     string
	consequence string
	advice      string
}

// nodeChecks are applied to each master in order, up to its first failure, which usually causes the later ones.
var nodeChecks = []struct {
	finding
	of func(h redlock.NodeHealth) bool
}{
	{finding{true, "is the same server as another master", "It would vote twice, so one server alone could grant a lock.", "Give each master once."}, func(h redlock.NodeHealth) bool {
		return errorContains(h.Err, "same server")
	}},
	{finding{true, "is a replica", "It cannot take locks, and it may not know the latest ones of its master.", "Use masters that are independent of each other."}, func(h redlock.NodeHealth) bool {
		return h.Role == "slave" || errorContains(h.Err, "READONLY")
	}},
	{finding{true, "is a shard of a Redis Cluster", "Each shard has its own keys, so two of them never vote on the same lock.", "Use independent masters. A whole cluster that is up can be one master: redis+cluster://host:port."}, func(h redlock.NodeHealth) bool {
		return errors.Is(h.Err, redisnode.ErrShard) || errorContains(h.Err, "MOVED", "CLUSTERDOWN")
	}},
	{finding{true, "refuses the user or the password", "It cannot vote, and locks need a majority of the masters.", "Check both in the master's URL. Special characters must be percent-encoded."}, func(h redlock.NodeHealth) bool {
		return errorContains(h.Err, "NOAUTH", "WRONGPASS")
	}},
	{finding{true, "does not give this user all rights that locks need", "Locks fail, or you wait for them longer than necessary.", "These rights are enough: " + minimalACL}, func(h redlock.NodeHealth) bool {
		return errorContains(h.Err, "NOPERM", "no permissions")
	}},
	{finding{true, "gives no usable answer", "Locks need a majority of the masters, so now fewer of the others may fail.", "If the error does not help, check whether the master runs and can be reached from here."}, func(h redlock.NodeHealth) bool {
		return h.Err != nil
	}},
	{finding{true, "may evict keys", "If Redis evicts a lock that is held, somebody else can get it.", "CONFIG SET maxmemory-policy noeviction, and set it in the configuration file too."}, mayEvict},
	{finding{false, "does not say who it is", "So nobody notices if it has a second address, or has forgotten its locks.", "Allow +info, if the server has that command."}, func(h redlock.NodeHealth) bool {
		return h.ID == "" && h.Version == ""
	}},
	{finding{false, "reports no run_id", "Its restarts cannot be detected, so the restart guard does not cover it.", "Make it persist every write, or keep it down for the longest TTL after a crash."}, func(h redlock.NodeHealth) bool {
		return h.ID == "" && h.Version != ""
	}},
	{finding{false, "does not vote yet", "It has restarted or lost its data, so it may have forgotten locks.", "Restart no other master until redlock doctor --wait 3m succeeds. If it takes over twice --max-ttl, see Restarts in docs/operations.md."}, func(h redlock.NodeHealth) bool {
		return h.Silent > 0
	}},
	{finding{false, "has a clock that differs from this machine's by a second or more", "If the masters lose their data, new fencing tokens could be lower than old ones.", "Run an NTP client on both."}, func(h redlock.NodeHealth) bool {
		return h.Skew.Abs()-h.Latency/2 >= skewThreshold
	}},
	{finding{false, "takes 100ms or more to answer", "Locks can take that long, and a slightly slower answer counts as a failure.", "Use masters that are closer, or a longer --node-timeout."}, func(h redlock.NodeHealth) bool {
		return h.Latency >= latencyThreshold
	}},
	{finding{false, fmt.Sprintf("runs a version below %d", minMajorVersion), "This library is not tested with it.", "Upgrade it."}, func(h redlock.NodeHealth) bool {
		major, err := strconv.Atoi(strings.Split(h.Version, ".")[0])
		return err == nil && major < minMajorVersion
	}},
	{finding{false, "takes writes without its replicas", "If a Sentinel replaces it while some clients still use it, two can hold the same lock.", "Give it two replicas, and CONFIG SET min-replicas-to-write 1. Without a Sentinel, locks need no replicas."}, func(h redlock.NodeHealth) bool {
		return h.Detached
	}},
	{finding{false, "writes no append-only file", "It forgets its locks when it restarts. The other masters still know them. But if most masters restart at once, locks are lost.", "If that can happen: CONFIG SET appendonly yes."}, func(h redlock.NodeHealth) bool {
		return h.ID != "" && !h.AppendOnly
	}},
}

// errorContains reports whether the message of err contains any of words.
func errorContains(err error, words ...string) bool {
	for _, word := range words {
		if err != nil && strings.Contains(err.Error(), word) {
			return true
		}
	}
	return false
}

// diagnoseNodes returns one finding per problem, naming all affected masters.
func diagnoseNodes(nodes []redlock.NodeHealth) (all []finding) {
	failed := make([]bool, len(nodes))
	for _, c := range nodeChecks {
		var affected []string
		for i, h := range nodes {
			if failed[i] || !c.of(h) {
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
	if n := len(nodes); n%2 == 0 {
		all = append(all, finding{false, fmt.Sprintf("there are %d masters", n), fmt.Sprintf("With %d, just as many could fail.", n-1), "Use 3 or 5."})
	}
	return all
}

// diagnoseSettings returns the warnings about the client configuration.
func (c *clientConfig) diagnoseSettings(nodes []redlock.NodeHealth) (all []finding) {
	for _, w := range append(c.Warnings(c.masters), env.PrefixWarnings(c.Prefix)...) {
		all = append(all, finding{false, w.Problem, w.Consequence, w.Advice})
	}
	if i := slices.IndexFunc(nodes, func(h redlock.NodeHealth) bool { return h.Slotted }); i >= 0 && c.wantsRestartGuard() {
		all = append(all, finding{
			false, "the restart guard is off, because " + nodes[i].Node + " checks hash slots",
			"A master that has lost its data votes at once, so a lock can be granted twice.",
			"Check fencing tokens, and set " + env.RestartGuard + "=off to accept this.",
		})
	}
	return all
}

// fenceNote warns of the memory that fence counters use.
const fenceNote = `note: each lock name leaves a fence counter for 7 days
  On a Redis that also holds other data, many distinct names can fill the memory or evict a cache.
  If names are rarely reused, set redlock.WithFenceIdleTTL(time.Hour) in your services.`

// mayBeShared reports whether the masters look like servers that were not set up for locks alone.
func mayBeShared(nodes []redlock.NodeHealth) bool {
	return len(nodes) == 1 && nodes[0].Err == nil || slices.ContainsFunc(nodes, mayEvict)
}

func mayEvict(h redlock.NodeHealth) bool { return h.Eviction != "" && h.Eviction != "noeviction" }
