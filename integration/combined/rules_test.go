package combined_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/testing/fakelock"
)

func TestLease_EndsByTheSameRules(t *testing.T) {
	for kindName, k := range kinds(fakelock.New(t).Client()) {
		for runnerName, run := range runners {
			for endingName, end := range endings {
				for _, fenced := range []bool{false, true} {
					if fenced && k.successor == nil {
						continue
					}
					t.Run(fmt.Sprintf("%s/%s/%s/fenced=%v", endingName, runnerName, kindName, fenced), func(t *testing.T) {
						t.Parallel()
						synctest.Test(t, func(t *testing.T) {
							c := newCell(t, kindName, run, fenced)
							err := c.play(end)
							c.checkNextTry()
							c.checkLateWrite()
							c.checkLeaks()
							c.checkCancellation()
							c.checkLossRecords(end.isLoss)
							c.checkResult(end.isLoss, err)
							c.checkLastEvents()
						})
					})
				}
			}
		}
	}
}

func (c *cell) checkNextTry() {
	if ran, err := redlock.TryDo(c.t.Context(), c.lock, locktest.Noop); !ran && err == nil {
		c.t.Error("the next try was skipped, although nobody else wants the lock")
	}
}

func (c *cell) checkLateWrite() {
	if c.successor == nil || c.isClosed {
		return
	}
	next := locktest.Acquire(c.t, c.successor)
	if !c.isFenced { // with WithFence, the acquire alone must stop earlier holders
		c.must(c.write(next))
	}
	locktest.Release(c.t, next)
	locktest.WantErr(c.t, c.write(c.lease), fencing.ErrStale)
}

// checkLeaks covers locks and gauges. The fake reports leaked leases, and synctest leaked goroutines.
func (c *cell) checkLeaks() {
	time.Sleep(3 * time.Second) // enough to retry a release, but not for a lock to expire
	if !c.isClosed {
		if locks, err := c.Client().List(c.t.Context(), ""); len(locks) > 0 || err != nil {
			c.t.Errorf("List = %+v, %v, want no locks", locks, err)
		}
	}
	sums := c.metricSums()
	for _, gauge := range []string{"lease.active", "acquire.waiting", "node.down", "quorum.missing"} {
		if n := sums["redlock."+gauge]; n != 0 {
			c.t.Errorf("%s is %d", gauge, n)
		}
	}
}

// checkCancellation requires that the end of a lease cancels its work, and that the cause tells a loss from other endings.
func (c *cell) checkCancellation() {
	if c.leaseCause == nil || c.passesNoContext {
		return
	}
	if c.workCause == nil || errors.Is(c.workCause, redlock.ErrLeaseLost) != errors.Is(c.leaseCause, redlock.ErrLeaseLost) {
		c.t.Errorf("the work's context has the cause %v, but the lease has ended with: %v", c.workCause, c.leaseCause)
	}
}

func (c *cell) checkLossRecords(isLoss bool) {
	want := 0
	if isLoss {
		want = 1
	}
	logged, counted := strings.Count(c.log.String(), `msg="redlock: lease lost"`), c.metricSums()["redlock.lease.lost"]
	if logged != want || counted != want {
		c.t.Errorf("%d losses are logged and %d counted, want %d", logged, counted, want)
	}
}

// checkResult requires that the runner reports a loss or repeats the work, and that it does neither without a loss.
func (c *cell) checkResult(isLoss bool, err error) {
	isVisible := isLoss && (c.leaseCause != nil || !c.ignoresRelease)
	wantRetry, wantError := isVisible && c.retriesAfterLoss, isVisible && !c.retriesAfterLoss
	if (c.runs > 1) != wantRetry {
		c.t.Errorf("the work ran %d times", c.runs)
	}
	if errors.Is(err, redlock.ErrLeaseLost) != wantError || isLoss && errors.Is(err, context.Canceled) {
		c.t.Errorf("the error matches %s: %v", locktest.ErrorClass(err), err)
	}
	if !isLoss && !c.returnsRelease && errors.Is(err, redlock.ErrNoQuorum) {
		c.t.Errorf("finished work is reported as failed: %v", err)
	}
}

func (c *cell) checkLastEvents() {
	locktest.WantLastEvents(c.t, c.events.Since(0))
	locktest.WantEnded(c.t, c.lease, nil)
}
