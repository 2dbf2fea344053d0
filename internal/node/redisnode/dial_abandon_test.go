package redisnode

import (
	"context"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
)

// hungMaster is a master in a synctest bubble whose dials hang and ignore their context, until it is replaced.
type hungMaster struct {
	pipeServer // its successor

	hangs       time.Duration // until it is replaced
	dialTimeout time.Duration // 0: a dial lasts until the test ends

	mu    sync.Mutex
	dials []time.Time
}

// hungDials returns when each dial began, until the master was replaced.
func (m *hungMaster) hungDials() []time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.dials
}

func (m *hungMaster) openAt(t *testing.T, addr string) servedNode {
	replaced := time.Now().Add(m.hangs)
	return m.open(t, redis.Options{Addr: addr, Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
		if time.Now().After(replaced) {
			return m.dial(ctx, network, addr)
		}
		m.mu.Lock()
		m.dials = append(m.dials, time.Now())
		m.mu.Unlock()
		var timeout <-chan time.Time
		if m.dialTimeout > 0 {
			timeout = time.After(m.dialTimeout)
		}
		select {
		case <-timeout:
		case <-t.Context().Done():
		}
		return nil, os.ErrDeadlineExceeded
	}})
}

// callFor calls n until it replies or d has passed, and reports whether it has replied. It never calls Reconnect, like a
// client whose other masters form a quorum.
func callFor(n servedNode, d time.Duration) bool {
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		if verify(n) == nil {
			return !time.Now().After(end)
		}
	}
	return false
}

// The failover could come at any time, so no two dials may be further apart than the lag that the manual allows.
func TestDial_FollowsFailoverDespiteIgnoredContext(t *testing.T) {
	const lag = 5 * time.Second
	for _, dialTimeout := range []time.Duration{0, time.Second, 4 * time.Second, 5 * time.Second, 7 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			m := &hungMaster{hangs: 10 * time.Minute, dialTimeout: dialTimeout}
			if !callFor(m.openAt(t, FailoverAddr), m.hangs+lag) {
				t.Errorf("dial timeout %v: no reply after the failover", dialTimeout)
			}
			dials := m.hungDials()
			for i := 1; i < len(dials); i++ {
				if pause := dials[i].Sub(dials[i-1]); pause > lag {
					t.Fatalf("dial timeout %v: no dial for %v after dial %d", dialTimeout, pause, i)
				}
			}
		})
	}
}

func TestDial_EveryConnectionRecoversFromIgnoredContext(t *testing.T) {
	for _, addr := range []string{FailoverAddr, "192.0.2.1:1", "master.test:1"} {
		synctest.Test(t, func(t *testing.T) {
			n := (&hungMaster{hangs: 20 * time.Second}).openAt(t, addr)
			states := make(chan error, 2) // down, then up
			stop := n.Listen(channel, func(string) {}, func(err error) { states <- err })
			defer stop()
			if !callFor(n, 20*time.Second+abandonAfter+maxReconnectDelay) {
				t.Errorf("%s: no reply", addr)
			}
			time.Sleep(maxBackoff + abandonAfter)
			err := errNoReply
			for len(states) > 0 {
				err = <-states
			}
			if err != nil {
				t.Errorf("%s: the subscription: %v", addr, err)
			}
		})
	}
}

func TestDial_LimitsRateOfHungDials(t *testing.T) {
	for _, addr := range []string{FailoverAddr, "192.0.2.1:1"} {
		synctest.Test(t, func(t *testing.T) {
			m := &hungMaster{hangs: time.Hour}
			callFor(m.openAt(t, addr), 5*time.Minute)
			dials := m.hungDials()
			if len(dials) <= maxDials {
				t.Errorf("%s: only %d dials", addr, len(dials))
			}
			for i := maxDials; i < len(dials); i++ {
				if span := dials[i].Sub(dials[i-maxDials]); span < 5*time.Second {
					t.Fatalf("%s: %d dials within %v", addr, maxDials+1, span)
				}
			}
		})
	}
}

// A dial that returns after it was abandoned must not make room a second time, nor leave its connection open.
func TestDial_ClosesConnectionOfAbandonedDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int32
		d := newDialer(&redis.Options{Addr: "192.0.2.1:1", Dialer: func(context.Context, string, string) (net.Conn, error) {
			open.Add(1)
			time.Sleep(2 * abandonAfter)
			client, server := net.Pipe()
			go func() {
				_, _ = io.Copy(io.Discard, server)
				open.Add(-1)
			}()
			return client, nil
		}}, nodeTimeout)
		if _, err := d.open(t.Context()); err == nil || open.Load() != maxDials {
			t.Errorf("got %v after %d dials, want a timeout after %d", err, open.Load(), maxDials)
		}
		time.Sleep(time.Minute)
		if open.Load() != 0 || d.inflight.Load() != 0 {
			t.Errorf("%d connections are open, and %d dials count", open.Load(), d.inflight.Load())
		}
	})
}

func TestDial_AbandonedDialCanSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(pipeServer)
		s.dialDelay.Store(int64(3 * abandonAfter))
		if !callFor(s.open(t, redis.Options{Addr: FailoverAddr}), 3*abandonAfter+FailoverLag) {
			t.Error("no reply after a slow dial")
		}
	})
}
