package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/redlock"
)

func TestRenewal_LosesOnlySurplus(t *testing.T) {
	locktest.SkipIfShort(t)
	for _, clients := range locktest.Cases(1, 3) {
		capacity := 60 * clients              // extensions per second
		onSchedule := 3.3 * float64(capacity) // leases that are extended every third of the TTL
		for _, load := range []float64{1.07, 2, 5} {
			runFleet(t, 1, clients, func(t *testing.T, fl *fleet) {
				leases := int(load * onSchedule)
				lost := fl.hold(leases)
				fl.masters[0].Capacity(capacity)
				time.Sleep(time.Minute)
				t.Logf("%d clients: %d of %d leases lost", clients, lost(), leases)
				if float64(leases-lost()) < onSchedule {
					t.Errorf("the master could extend %.0f", onSchedule)
				}
				fl.masters[0].Capacity(0)
			})
		}
	}
}

func TestRenewal_WarnsEveryLeaseOfOutage(t *testing.T) {
	locktest.SkipIfShort(t)
	const leases = 1500
	runFleet(t, 1, 1, func(t *testing.T, fl *fleet) {
		var events locktest.Recorder
		fl.hold(leases)
		fl.clients[0].Observe(events.Observe)
		stall(fl.masters[0], 10*time.Second)
		if warned := len(locktest.FilterEvents[redlock.RiskEvent](events.Since(0))); warned != leases {
			t.Errorf("%d of %d leases have had a RiskEvent", warned, leases)
		}
	})
}

func TestRenewal_ShedLeaseReleasesLongerLock(t *testing.T) {
	runFleet(t, 1, 1, func(t *testing.T, fl *fleet) {
		c := fl.clients[0]
		var leases []*redlock.Lease
		for i := range 300 {
			lease := locktest.Acquire(t, c.Mutex(fmt.Sprint(i), redlock.WithAutoExtend(true)))
			locktest.WantErr(t, lease.Extend(t.Context(), time.Hour), nil)
			locktest.WantErr(t, lease.Extend(t.Context(), 9*time.Second), nil) // the master keeps the lock for the hour
			leases = append(leases, lease)
		}
		fl.masters[0].Capacity(20)
		time.Sleep(12 * time.Second)
		fl.masters[0].Capacity(0)
		time.Sleep(time.Minute)
		lost := slices.DeleteFunc(leases, func(l *redlock.Lease) bool { return l.Validity() > 0 })
		for _, lease := range lost {
			locktest.WantTry(t, c.Mutex(lease.Name()), nil)
		}
		if len(lost) == 0 {
			t.Error("no lease was shed")
		}
	})
}

func TestRenewal_ShedLeaseSkipsNoTry(t *testing.T) {
	runFleet(t, 1, 1, func(t *testing.T, fl *fleet) {
		var lost, skipped atomic.Int64
		for i := range 300 {
			job := fl.clients[0].Mutex(fmt.Sprint(i), redlock.WithAutoExtend(true))
			stop := context.AfterFunc(locktest.Acquire(t, job).Context(), func() {
				lost.Add(1)
				if ran, err := redlock.TryDo(t.Context(), job, locktest.Noop); !ran && err == nil {
					skipped.Add(1)
				}
			})
			t.Cleanup(func() { stop() })
			time.Sleep(10 * time.Millisecond)
		}
		fl.masters[0].Capacity(30)
		time.Sleep(9500 * time.Millisecond)
		fl.masters[0].Capacity(0)
		time.Sleep(5 * time.Second)
		if lost.Load() == 0 || skipped.Load() > 0 {
			t.Errorf("after %d losses, %d jobs were skipped", lost.Load(), skipped.Load())
		}
	})
}
