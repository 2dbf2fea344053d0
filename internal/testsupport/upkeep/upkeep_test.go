//go:build upkeep

// Package upkeep_test uses every kind of lock on a real Redis Cluster while an operator works on it. It runs in real
// time and with the default timeouts, so it belongs to make upkeep and not to make test.
package upkeep_test

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/redis/go-redis/v9/logging"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/randtest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

type action struct {
	name string
	run  func(*operator)
}

// Planned work loses no data.
var plannedWork = []action{
	{"reshard", func(o *operator) { o.reshard() }},
	{"reshard, and pause the new shard", (*operator).reshardAndPause},
	{"fail over", func(o *operator) { o.failOver(o.anyShard()) }},
	{"remove a master, and leave it running", func(o *operator) { o.replaceMaster() }},
	{"remove a master, and stop it", func(o *operator) { o.replaceMaster().Kill() }},
	{"add and remove a shard", (*operator).addAndRemoveShard},
	{"close all connections", func(o *operator) { o.broadcast("client", "kill", "type", "normal") }},
	{"flush the scripts", func(o *operator) { o.broadcast("script", "flush") }},
}

// An accident can lose a master's last writes, and with them a lock or its release.
var accidents = []action{
	{"kill a master", (*operator).killMaster},
	{"freeze a master briefly", (*operator).freezeBriefly},
	{"freeze a master until it is replaced", (*operator).freezeUntilReplaced},
	{"reshard", func(o *operator) { o.reshard() }},
}

// On both clusters, no TryDo skips a job that nobody else wants, and every client locks again soon after each action.
// Planned work also costs no lease, causes no overlap, and leaves no lock behind.
func TestClusterUpkeep(t *testing.T) {
	logging.Disable()
	seed := randtest.Seed(t)
	t.Run("planned", func(t *testing.T) {
		t.Parallel()
		o := newOperator(t, rand.New(rand.NewPCG(seed, 0)))
		f := o.fleet
		f.keepsData = true
		f.runJobs()
		f.holdLeases()
		f.contend(seed)
		f.cancelCalls()
		o.play(plannedWork)
		wantNoLocks(t, o.members())
	})
	t.Run("accidents", func(t *testing.T) {
		t.Parallel()
		o := newOperator(t, rand.New(rand.NewPCG(seed, 1)))
		o.fleet.runJobs()
		o.play(accidents)
	})
}

// play takes each action several times, in random order, and then stops the fleet's work.
func (o *operator) play(actions []action) {
	const rounds = 6
	defer o.fleet.stop()
	began := time.Now()
	for range rounds {
		for _, i := range o.rand.Perm(len(actions)) {
			o.t.Logf("%3.0f s: %s", time.Since(began).Seconds(), actions[i].name)
			actions[i].run(o)
			o.checkRecovery()
		}
	}
	o.fleet.wantLocks(func(*client) bool { return true })
}

// checkRecovery waits until the cluster is well. Then the busy clients and a quarter of the quiet ones must get a lock.
func (o *operator) checkRecovery() {
	o.awaitAgreement()
	o.fleet.wantLocks(func(c *client) bool { return c.isBusy || o.rand.IntN(4) == 0 })
	time.Sleep(2 * time.Second)
}

func wantNoLocks(t *testing.T, members []*redistest.Server) {
	time.Sleep(recoveryTime) // for releases that are being retried
	locks, err := locktest.OpenURLs(t, []string{"redis+cluster://" + members[0].Addr}).List(t.Context(), "")
	locktest.WantErr(t, err, nil)
	for _, l := range locks {
		t.Errorf("%s is left behind: %+v", l.Name, l.Holders)
	}
}
