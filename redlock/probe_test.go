package redlock_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

func TestHealthTellsHowEachMasterIs(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		w.nodes[0].Delay(10 * time.Millisecond)
		w.nodes[1].ClockStep(time.Hour)
		all, err := c.Health(t.Context())
		wantErr(t, err, nil)
		if h := all[0]; h.Node != "n1" || h.Latency != 10*time.Millisecond || h.Skew != 0 || h.Role != "master" || h.ID == "" || h.ID == all[1].ID {
			t.Errorf("%+v", h)
		}
		if h := all[1]; h.Latency != 0 || h.Skew != time.Hour {
			t.Errorf("%+v", h)
		}
		w.wantLocks(0)
	})
}

func TestHealthTellsWhetherThereIsAQuorum(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		w.nodes[0].Stop()
		all, err := c.Health(t.Context())
		wantErr(t, err, nil)
		if all[0].Err == nil || all[1].Err != nil {
			t.Errorf("%+v", all)
		}
		w.nodes[1].Freeze()
		wantTook(t, 2*limit, func() { _, err = c.Health(t.Context()) })
		wantErr(t, err, redlock.ErrNoQuorum)
		if want := "2 of 3 masters are needed (n1: unknown, connection refused; n2: unknown, no answer"; !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not say %q", err, want)
		}
		w.nodes[1].Thaw()
		_, err = c.Health(t.Context())
		wantErr(t, err, nil)
	})
}

// Masters that restarted empty answer, but nothing can be locked until they vote.
func TestMastersThatDoNotVoteYetAreNoQuorum(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.guard = maxTTL(time.Minute)
		c := w.client()
		release(t, acquire(t, c.Mutex("a")))
		for _, n := range w.majority() {
			n.Wipe()
		}
		_, err := c.Mutex("a").TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		time.Sleep(time.Second)
		all, err := c.Health(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		if want := "n1: unknown, does not vote for another 59s"; !strings.Contains(err.Error(), want) {
			t.Errorf("%v does not say %q", err, want)
		}
		if all[0].Silent != 59*time.Second || all[2].Silent != 0 {
			t.Errorf("%+v", all)
		}
		time.Sleep(time.Minute)
		_, err = c.Health(t.Context())
		wantErr(t, err, nil)
	})
}

func TestHealthOfAClientThatCannotAsk(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		c := w.client()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := c.Health(ctx)
		wantErr(t, err, context.Canceled)
		wantErr(t, c.Close(), nil)
		_, err = c.Health(t.Context())
		wantErr(t, err, redlock.ErrClosed)
		_, err = new(redlock.Client).Health(t.Context())
		wantErr(t, err, redlock.ErrInvalid)
	})
}

// Whoever has only ever asked for their health knows as well that masters are not new.
func TestMastersThatForgotAreNotNewToWhoAskedForTheirHealth(t *testing.T) {
	bubble(t, 3, func(t *testing.T, w *world) {
		w.guard = maxTTL(time.Minute)
		l := acquire(t, w.client().Mutex("a"))
		probe := w.client()
		_, err := probe.Health(t.Context())
		wantErr(t, err, nil)
		for _, n := range w.nodes {
			n.Wipe()
		}
		_, err = probe.Mutex("a").TryAcquire(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		_, err = probe.Health(t.Context())
		wantErr(t, err, redlock.ErrNoQuorum)
		wantHeld(t, l, valid(time.Minute))
	})
}

// A readiness probe may come before the first lock.
func TestMastersThatAreAllNewAreHealthy(t *testing.T) {
	t.Parallel()
	all, err := openReal(t, redistest.Start(t, 3)).Health(t.Context())
	wantErr(t, err, nil)
	if all[0].Silent != 0 {
		t.Errorf("%+v", all)
	}
}
