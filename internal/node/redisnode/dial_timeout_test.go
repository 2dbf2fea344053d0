package redisnode

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/await"
	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// clientDialTimeout is the default DialTimeout of go-redis.
const clientDialTimeout = 5 * time.Second

var (
	errDialTimeout = &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
	errDialRefused = &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
)

func TestDial_OmitsOnlyTimeoutOfMasterBehindSentinels(t *testing.T) {
	for name, tt := range map[string]struct {
		addr      string
		first     error // of the first dial; the others succeed
		endsLogin bool
	}{
		"the master's timeout":        {FailoverAddr, errDialTimeout, false},
		"a timeout of its handshake":  {FailoverAddr, context.DeadlineExceeded, false},
		"the master's refusal":        {FailoverAddr, errDialRefused, true},
		"a Sentinel's timeout":        {FailoverAddr, fmt.Errorf("all Sentinels are unreachable: %w", errDialTimeout), true},
		"a timeout without Sentinels": {"192.0.2.1:1", errDialTimeout, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			var s pipeServer
			var dials atomic.Int32
			d := newDialer(&redis.Options{Addr: tt.addr, Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				if dials.Add(1) == 1 {
					return nil, tt.first
				}
				return s.dial(ctx, network, addr)
			}}, nodeTimeout)
			if _, err := timeOpen(t, d); (err != nil) != tt.endsLogin || err != nil && !errors.Is(err, tt.first) {
				t.Errorf("%s: got %v", name, err)
			}
		})
	}
}

// isMasterTimeout relies on how a real failover client returns these errors.
func TestDial_TellsTimeoutOfMasterFromThatOfSentinel(t *testing.T) {
	t.Parallel()
	master := redistest.Start(t, 1)[0]
	sentinel, _ := redistest.StartSentinel(t, master)
	for unreachable, want := range map[string]bool{master.Addr: true, sentinel: false} {
		client := redis.NewFailoverClient(&redis.FailoverOptions{
			MasterName: "m0", SentinelAddrs: []string{sentinel}, ReadTimeout: time.Minute, MaxRetries: -1, DialerRetries: 1,
			Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr == unreachable {
					return nil, errDialTimeout
				}
				return new(net.Dialer).DialContext(ctx, network, addr)
			},
		})
		d := newDialer(client.Options(), timeout)
		if _, err := d.dial(t.Context(), d.network, d.addr); !errors.Is(err, os.ErrDeadlineExceeded) || d.isMasterTimeout(err) != want {
			t.Errorf("got %v, want a timeout that is the master's: %t", err, want)
		}
		_ = client.Close()
	}
}

// stalledDials returns the Dialer of a failover client whose new connections to s hang while isStalled returns true.
func stalledDials(s *pipeServer, isStalled func() bool) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		for began := time.Now(); isStalled(); {
			if time.Since(began) >= clientDialTimeout || !await.Sleep(10*time.Millisecond, ctx.Done(), nil) {
				return nil, errDialTimeout
			}
		}
		return s.dial(ctx, network, addr)
	}
}

func TestSentinel_KeepsConnectionWhileDialsTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var s pipeServer
		var stalled atomic.Bool
		n := s.open(t, redis.Options{Addr: FailoverAddr, Dialer: stalledDials(&s, stalled.Load)})
		wantReply(t, n, 0)
		stalled.Store(true)
		for end := time.Now().Add(2 * discoveryTimeout); time.Now().Before(end); time.Sleep(FailoverLag / 2) {
			wantReply(t, n, nodeTimeout)
		}
		stalled.Store(false)
		time.Sleep(FailoverLag)
		wantReply(t, n, nodeTimeout)
		if s.lastUsed.Load() == 1 {
			t.Error("the first connection is still in use after the stall")
		}
	})
}

// The resolver asks the second name server only after 5 s, when the first dial has timed out. Later dials share its lookup.
func TestDial_OutlastsDeadNameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lookup = clientDialTimeout + 50*time.Millisecond
		var s pipeServer
		began := time.Now()
		dial := stalledDials(&s, func() bool { return time.Since(began) < lookup })
		if took, err := timeOpen(t, newDialer(&redis.Options{Addr: FailoverAddr, Dialer: dial}, nodeTimeout)); err != nil || took != lookup {
			t.Errorf("got %v after %v, want a connection after %v", err, took, lookup)
		}
	})
}
