package redlock_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

// lostReply executes a call and loses its reply, in a way that makes the client repeat it.
var lostReply = locktest.Fault{DropReply: true, AllowRetry: true}

// releaseTwice releases l. The masters execute the release without a reply, and meanwhile runs before its repetition.
func releaseTwice(t *testing.T, holder *locktest.Client, l *redlock.Lease, meanwhile func()) error {
	t.Helper()
	for _, link := range holder.Links {
		link.Inject(locktest.Only(node.Release, afterFirstRelease(lostReply, locktest.Fault{})))
	}
	released := make(chan error)
	go func() { released <- l.Release(t.Context()) }()
	time.Sleep(locktest.NodeTimeout / 2)
	meanwhile()
	return <-released
}

// The repetition finds no lock because the first release has removed it.
func TestRelease_RepetitionProvesNoLoss(t *testing.T) {
	for _, masters := range []int{1, 2, 3} {
		locktest.RunMainKinds(t, masters, func(t *testing.T, cl *locktest.Cluster, newLock locktest.Factory) {
			holder := cl.Client()
			err := releaseTwice(t, holder, locktest.Acquire(t, newLock(holder.Client)), func() {})
			locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrLeaseLost))
		})
	}
}

// The former process has executed the release, and has then granted the lock to the next caller.
func TestRelease_RepetitionTakesNoSuccessorForRival(t *testing.T) {
	for _, stays := range []bool{false, true} {
		t.Run(fmt.Sprint("successor stays: ", stays), func(t *testing.T) {
			runEachPair(t, func(t *testing.T, cl *locktest.Cluster, newLock, newNext locktest.Factory) {
				holder := cl.Client()
				err := releaseTwice(t, holder, locktest.Acquire(t, newLock(holder.Client)), func() {
					if next := locktest.Acquire(t, newNext(cl.Client().Client)); !stays {
						locktest.Release(t, next)
					}
					restartAll(cl, "with data")
				})
				locktest.WantErr(t, err, redlock.ErrNoQuorum, locktest.Not(redlock.ErrLeaseLost))
			})
		})
	}
}

// Without a successor, the counter still has the holder's own token, however recent that is.
func TestRelease_RepetitionSucceedsWithOwnToken(t *testing.T) {
	runEachPair(t, func(t *testing.T, cl *locktest.Cluster, newLock, _ locktest.Factory) {
		holder := cl.Client()
		l := locktest.Acquire(t, newLock(holder.Client))
		locktest.WantErr(t, releaseTwice(t, holder, l, func() { restartAll(cl, "with data") }), nil)
	})
}

// releaseAfterRival cuts a holder off while the masters restart empty and a rival takes its lock. It then calls
// beforeRelease, and returns the result of the holder's release. first is the vote on that release before its repetition.
func releaseAfterRival(
	t *testing.T, cl *locktest.Cluster, newLock, newRival locktest.Factory, first node.Vote, beforeRelease func(),
) error {
	t.Helper()
	holder := cl.Client()
	l := locktest.Acquire(t, newLock(holder.Client))
	holder.Inject(locktest.Disconnect)
	restartAll(cl, "empty")
	locktest.Acquire(t, newRival(cl.Client().Client))
	beforeRelease()
	time.Sleep(heartbeat / 2) // so that no heartbeat coincides with the release
	for _, link := range holder.Links {
		link.Inject(afterFirstRelease(locktest.Fault{Vote: &first, AllowRetry: true}, locktest.Fault{}))
	}
	return l.Release(t.Context())
}

// A release in doubt excuses a refusal only in the grace period, and one that was never sent excuses none.
func TestRelease_RepetitionReportsRival(t *testing.T) {
	for name, tt := range map[string]struct {
		first   node.Vote
		inGrace bool
		want    error
	}{
		"in doubt, after the grace period": {node.Unanswered(locktest.ErrReplyLost), false, redlock.ErrLeaseLost},
		"unsent, in the grace period":      {node.NotSent(locktest.ErrReplyLost), true, redlock.ErrLeaseLost},
		"in doubt, in the grace period":    {node.Unanswered(locktest.ErrReplyLost), true, redlock.ErrNoQuorum}, // a documented limit
	} {
		t.Run(name, func(t *testing.T) {
			runEachPair(t, func(t *testing.T, cl *locktest.Cluster, newLock, newRival locktest.Factory) {
				err := releaseAfterRival(t, cl, newLock, newRival, tt.first, func() {
					if tt.inGrace {
						restartAll(cl, "with data")
					}
				})
				locktest.WantErr(t, err, tt.want)
			})
		})
	}
}

// Only one of two masters is in a grace period, so the other's refusal proves the loss.
func TestRelease_RepetitionReportsRivalDespiteOtherGracePeriod(t *testing.T) {
	for kind, pair := range rivalries() {
		for inGrace := range 2 {
			t.Run(fmt.Sprint(kind, "/", inGrace), func(t *testing.T) {
				locktest.Run(t, 2, func(t *testing.T, cl *locktest.Cluster) {
					err := releaseAfterRival(t, cl, pair[0], pair[1], node.Unanswered(locktest.ErrReplyLost), func() {
						restarts["with data"](cl.Nodes[inGrace])
					})
					locktest.WantErr(t, err, redlock.ErrLeaseLost)
				})
			})
		}
	}
}
