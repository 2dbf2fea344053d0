//go:build upkeep

package upkeep_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// failureTimeout is the servers' cluster-node-timeout.
const failureTimeout = 4 * time.Second

type shard struct {
	master, replica *redistest.Server // replica may be nil
	failovers       [2]time.Time      // the last two, oldest first
}

// awaitElectable waits until the replica can be promoted. It may have won the election before last, and Redis lets it
// start another only four timeouts later.
func (s *shard) awaitElectable() {
	time.Sleep(time.Until(s.failovers[0].Add(4*failureTimeout + time.Second)))
}

// swapRoles records a failover.
func (s *shard) swapRoles() {
	s.master, s.replica = s.replica, s.master
	s.failovers = [2]time.Time{s.failovers[1], time.Now()}
}

// An operator changes a cluster. Its random choices depend only on the seed.
type operator struct {
	t      *testing.T
	rand   *rand.Rand
	fleet  *fleet
	shards []*shard
	owners map[string]*shard // by hash tag
}

// newOperator starts three shards with one replica each, and connects a fleet to them.
func newOperator(t *testing.T, random *rand.Rand) *operator {
	masters, cluster := redistest.StartCluster(t, 3, "--cluster-node-timeout", fmt.Sprint(failureTimeout.Milliseconds()),
		"--cluster-replica-validity-factor", "0", "--cluster-allow-replica-migration", "no", "--repl-diskless-sync-delay", "0")
	o := &operator{t: t, rand: random, owners: map[string]*shard{}}
	var seeds []string
	for _, master := range masters {
		o.shards, seeds = append(o.shards, &shard{master: master}), append(seeds, master.Addr)
	}
	for _, tag := range tags {
		owner, err := cluster.MasterForKey(t.Context(), tag)
		locktest.WantErr(t, err, nil)
		o.owners[tag] = o.shards[slices.Index(seeds, owner.Options().Addr)]
	}
	for _, s := range o.shards {
		o.addReplica(s)
	}
	o.fleet = newFleet(t, seeds)
	return o
}

func (o *operator) anyShard() *shard { return o.shards[o.rand.IntN(len(o.shards))] }

func (o *operator) members() (all []*redistest.Server) {
	for _, s := range o.shards {
		all = append(all, s.master)
		if s.replica != nil {
			all = append(all, s.replica)
		}
	}
	return all
}

func (o *operator) send(s *redistest.Server, command ...any) {
	if err := s.DB.Do(o.t.Context(), command...).Err(); err != nil {
		o.t.Fatalf("%v on %s: %v", command, s.Addr, err)
	}
}

func (o *operator) broadcast(command ...any) {
	for _, s := range o.members() {
		o.send(s, command...)
	}
}

// awaitAgreement waits until all members are healthy, and agree on their roles and slots.
func (o *operator) awaitAgreement() {
	ctx, members := o.t.Context(), o.members()
	redistest.Eventually(o.t, "the members agree", func() bool {
		time.Sleep(50 * time.Millisecond) // leaves the CPU to the clients
		views := map[string]bool{}
		for _, s := range members {
			nodes, info := s.DB.ClusterNodes(ctx).Val(), s.DB.Info(ctx, "replication").Val()
			isHealthy := !strings.Contains(nodes, "fail") && !strings.Contains(info, "master_link_status:down") &&
				strings.Contains(s.DB.ClusterInfo(ctx).Val(), "cluster_state:ok")
			knowsRoles := strings.Count(nodes, "\n") == len(members) && strings.Count(nodes, "master") == len(o.shards)
			if !isHealthy || !knowsRoles {
				return false
			}
			var view strings.Builder
			for _, slots := range s.DB.ClusterSlots(ctx).Val() { //nolint:staticcheck // unlike CLUSTER SHARDS, it is sorted
				fmt.Fprintln(&view, slots.Start, slots.Nodes[0].ID)
			}
			views[view.String()] = true
		}
		return len(views) == 1
	})
}

// move gives the slots of the hash tags to a shard.
func (o *operator) move(moved []string, to *shard) {
	for _, tag := range moved {
		if from := o.owners[tag]; from != to {
			redistest.MoveSlotInSteps(o.t, tag, from.master, to.master, 50) // a migration must take less than a TTL
			o.owners[tag] = to
		}
	}
}

func (o *operator) someTags() (some []string) {
	for _, i := range o.rand.Perm(len(tags))[:len(tags)/3] {
		some = append(some, tags[i])
	}
	return some
}

func (o *operator) reshard() (moved []string, to *shard) {
	moved, to = o.someTags(), o.anyShard()
	o.move(moved, to)
	return moved, to
}

// reshardAndPause makes clients with an outdated slot map lock while the new shard pauses for longer than the node
// timeout. Their next attempts follow the new map, and can overtake their rollbacks.
func (o *operator) reshardAndPause() {
	moved, to := o.reshard()
	o.send(to.master, "client", "pause", 600+o.rand.IntN(400), "write")
	o.fleet.wantLocks(func(c *client) bool { return slices.Contains(moved, c.tags[0]) })
}

func (o *operator) addReplica(s *shard) {
	s.replica = redistest.JoinCluster(o.t, o.members())
	redistest.Replicate(o.t, s.master, s.replica)
	o.awaitAgreement()
}

func (o *operator) failOver(s *shard) {
	s.awaitElectable()
	redistest.Promote(o.t, s.master, s.replica)
	s.swapRoles()
	o.awaitAgreement()
}

// remove does what redis-cli --cluster del-node does. The server keeps running, and replies with CLUSTERDOWN.
func (o *operator) remove(s *redistest.Server) {
	o.broadcast("cluster", "forget", s.DB.ClusterMyID(o.t.Context()).Val())
	o.send(s, "cluster", "reset", "soft")
}

// replaceMaster spares the first shard, so that every client knows a member. go-redis asks for the slot map only among
// the servers that it knew a minute ago, unless all of them have been stopped.
func (o *operator) replaceMaster() (removed *redistest.Server) {
	s := o.shards[1+o.rand.IntN(len(o.shards)-1)]
	o.failOver(s)
	removed, s.replica = s.replica, nil
	o.remove(removed)
	o.addReplica(s)
	return removed
}

func (o *operator) addAndRemoveShard() {
	moved, heir := o.someTags(), o.anyShard()
	added := &shard{master: redistest.JoinCluster(o.t, o.members())}
	o.shards = append(o.shards, added)
	o.move(moved, added)
	o.checkRecovery()
	o.move(moved, heir)
	o.awaitAgreement()
	o.shards = o.shards[:len(o.shards)-1]
	o.remove(added.master)
}

func (o *operator) killMaster() {
	s := o.anyShard()
	id := s.master.DB.ClusterMyID(o.t.Context()).Val()
	s.awaitElectable()
	s.master.Kill()
	s.replica.AwaitReplication(o.t, "role:master")
	s.swapRoles()
	s.replica = nil
	o.broadcast("cluster", "forget", id)
	o.addReplica(s)
}

func (o *operator) freezeBriefly() {
	s := o.anyShard()
	s.master.Freeze()
	time.Sleep(time.Second)
	s.master.Thaw()
}

func (o *operator) freezeUntilReplaced() {
	s := o.anyShard()
	s.awaitElectable()
	s.master.Freeze()
	s.replica.AwaitReplication(o.t, "role:master")
	s.master.Thaw()
	s.swapRoles()
}
