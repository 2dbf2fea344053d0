package redisnode

import (
	"cmp"
	"context"
	"crypto/tls"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/await"
)

// hungMaster is a master in a synctest bubble whose dials hang until it is replaced.
type hungMaster struct {
	pipeServer // its successor

	hangs         time.Duration // until it is replaced
	dialTimeout   time.Duration // 0: none
	err           error         // of a dial that ends; nil: a timeout
	honorsContext bool
	usesTLS       bool
	nodeTimeout   time.Duration // of the client; 0: the default

	mu    sync.Mutex
	dials []time.Time
}

// hungDials returns when each dial began, until the master was replaced.
func (m *hungMaster) hungDials() []time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.dials
}

// longestPause returns the longest time between two hung dials. The failover could come at any time, so that is the worst
// lag with a fast successor.
func (m *hungMaster) longestPause() (longest time.Duration) {
	dials := m.hungDials()
	for i := 1; i < len(dials); i++ {
		longest = max(longest, dials[i].Sub(dials[i-1]))
	}
	return longest
}

func (m *hungMaster) openAt(t *testing.T, addr string) servedNode {
	replaced := time.Now().Add(m.hangs)
	opt := &redis.Options{Addr: addr, Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
		if time.Now().After(replaced) {
			return m.dial(ctx, network, addr)
		}
		m.mu.Lock()
		m.dials = append(m.dials, time.Now())
		m.mu.Unlock()
		if !m.honorsContext {
			ctx = t.Context()
		}
		await.Sleep(cmp.Or(m.dialTimeout, 24*time.Hour), ctx.Done(), nil)
		return nil, cmp.Or(m.err, os.ErrDeadlineExceeded)
	}}
	if m.usesTLS {
		opt.TLSConfig = &tls.Config{InsecureSkipVerify: true}
	}
	return serve(t, new(ServerRegistry).Open("master", opt, cmp.Or(m.nodeTimeout, nodeTimeout)))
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

func TestDial_FollowsFailoverDespiteIgnoredContext(t *testing.T) {
	const lag = 5 * time.Second // as in the manual
	for _, dialTimeout := range []time.Duration{0, time.Second, 4 * time.Second, 5 * time.Second, 7 * time.Second} {
		for _, err := range []error{os.ErrDeadlineExceeded, syscall.EHOSTUNREACH} { // only the latter fails the login
			synctest.Test(t, func(t *testing.T) {
				m := &hungMaster{hangs: 10 * time.Minute, dialTimeout: dialTimeout, err: err}
				if !callFor(m.openAt(t, FailoverAddr), m.hangs+lag) {
					t.Errorf("%v after %v: no reply after the failover", err, dialTimeout)
				}
				if pause := m.longestPause(); pause > lag {
					t.Errorf("%v after %v: no dial for %v", err, dialTimeout, pause)
				}
			})
		}
	}
}

// Long dials must leave room for the short ones. The reference is the worst lag without long dials.
func TestDial_FollowsFastSuccessorPromptly(t *testing.T) {
	const ms, tolerance = time.Millisecond, 200 * time.Millisecond
	for timeout, reference := range map[time.Duration]map[bool]time.Duration{ // by node timeout and use of TLS
		50 * ms:   {false: 100 * ms, true: 100 * ms},
		100 * ms:  {false: 100 * ms, true: 200 * ms},
		250 * ms:  {false: 400 * ms, true: 600 * ms},
		500 * ms:  {false: 900 * ms, true: 1400 * ms},
		1000 * ms: {false: 1900 * ms, true: 2900 * ms},
		1500 * ms: {false: 2900 * ms, true: 4400 * ms},
		2000 * ms: {false: 3900 * ms, true: 5900 * ms},
	} {
		for usesTLS, lag := range reference {
			synctest.Test(t, func(t *testing.T) {
				// The microsecond keeps a dial's timeout from coinciding with the start of another.
				m := &hungMaster{hangs: time.Minute, honorsContext: true, usesTLS: usesTLS, nodeTimeout: timeout + time.Microsecond}
				if !callFor(m.openAt(t, FailoverAddr), m.hangs+lag+tolerance) || m.longestPause() > lag+tolerance {
					t.Errorf("node timeout %v, TLS %t: no reply, or no dial for %v; want at most %v",
						timeout, usesTLS, m.longestPause(), lag+tolerance)
				}
			})
		}
	}
}

func TestDial_FollowsSlowSuccessor(t *testing.T) {
	const handshake = 2 * time.Second
	for _, timeout := range []time.Duration{50 * time.Millisecond, nodeTimeout, 2 * time.Second} {
		for _, usesTLS := range []bool{false, true} {
			for hangs := time.Second; hangs < 20*time.Second; hangs += 1300 * time.Millisecond {
				synctest.Test(t, func(t *testing.T) {
					m := &hungMaster{hangs: hangs, honorsContext: true, usesTLS: usesTLS, nodeTimeout: timeout}
					m.dialDelay.Store(int64(handshake))
					// A call also waits a node timeout for the next login: see followMaster.
					if !callFor(m.openAt(t, FailoverAddr), hangs+maxDialPause+handshake+timeout+FailoverLag) {
						t.Errorf("node timeout %v, TLS %t: no reply after a failover at %v", timeout, usesTLS, hangs)
					}
				})
			}
		}
	}
}

func TestDial_EveryConnectionRecoversFromIgnoredContext(t *testing.T) {
	for _, addr := range []string{FailoverAddr, "192.0.2.1:1", "master.test:1"} {
		synctest.Test(t, func(t *testing.T) {
			n := (&hungMaster{hangs: 20 * time.Second}).openAt(t, addr)
			states := make(chan error, 2) // down, then up
			stop := n.Listen(channel, func(string) {}, func(err error) { states <- err })
			defer stop()
			if !callFor(n, 20*time.Second+maxDialPause+maxReconnectDelay) {
				t.Errorf("%s: no reply", addr)
			}
			time.Sleep(maxBackoff + maxDialPause)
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
				if pause := dials[i].Sub(dials[i-1]); pause < maxDialPause-redialDelay {
					t.Fatalf("%s: dial %d began after only %v", addr, i+1, pause)
				}
			}
		})
	}
}

// saturatedDialer returns a dialer with maxDials hung dials. Its later dials go to s.
func saturatedDialer(t *testing.T, addr string, s *pipeServer) *dialer {
	var dials atomic.Int32
	d := newDialer(&redis.Options{Addr: addr, Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
		if dials.Add(1) > maxDials {
			return s.dial(ctx, network, addr)
		}
		<-t.Context().Done()
		return nil, os.ErrDeadlineExceeded
	}}, nodeTimeout)
	ctx, cancel := context.WithTimeout(t.Context(), maxDials*redialDelay)
	defer cancel()
	if _, err := d.open(ctx); err == nil || d.inflight.Load() != maxDials {
		t.Fatalf("got %v with %d dials in flight, want a timeout with %d", err, d.inflight.Load(), maxDials)
	}
	return d
}

// timeOpen returns the duration and the error of d.open.
func timeOpen(t *testing.T, d *dialer) (time.Duration, error) {
	began := time.Now()
	conn, err := d.open(t.Context())
	if err == nil {
		_ = conn.Close()
	}
	return time.Since(began), err
}

// A failover client logs in twice a second, also while the dials to its former master still hang.
func TestDial_ResultAllowsExtraDial(t *testing.T) {
	for _, refuses := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var s pipeServer
			s.refuse.Store(refuses)
			s.dialDelay.Store(int64(time.Millisecond))
			d := saturatedDialer(t, FailoverAddr, &s)
			if took, err := timeOpen(t, d); (err != nil) != refuses || took < maxDialPause-2*redialDelay {
				t.Errorf("refused %t: got %v after %v, want the first login to wait", refuses, err, took)
			}
			for range 3 {
				if took, err := timeOpen(t, d); (err != nil) != refuses || took != time.Millisecond {
					t.Errorf("refused %t: got %v after %v, want a later login not to wait", refuses, err, took)
				}
			}
		})
	}
}

func TestDial_ExtraDialGetsItsFullTime(t *testing.T) {
	for handshake, succeeds := range map[time.Duration]bool{nodeTimeout - time.Millisecond: true, nodeTimeout + time.Millisecond: false} {
		synctest.Test(t, func(t *testing.T) {
			var s pipeServer
			s.dialDelay.Store(int64(handshake))
			d := saturatedDialer(t, "192.0.2.1:1", &s)
			time.Sleep(time.Until(d.extraDialAt) - nodeTimeout/2)
			if _, err := timeOpen(t, d); (err == nil) != succeeds {
				t.Errorf("a handshake of %v: got %v", handshake, err)
			}
		})
	}
}

func TestDial_ClosesConnectionOfAbandonedDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var open atomic.Int32
		d := newDialer(&redis.Options{Addr: "192.0.2.1:1", Dialer: func(context.Context, string, string) (net.Conn, error) {
			open.Add(1)
			time.Sleep(2 * maxDialPause)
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
		s.dialDelay.Store(int64(3 * maxDialPause))
		if !callFor(s.open(t, redis.Options{Addr: FailoverAddr}), 3*maxDialPause+FailoverLag) {
			t.Error("no reply after a slow dial")
		}
	})
}
