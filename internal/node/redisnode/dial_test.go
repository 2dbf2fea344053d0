package redisnode

import (
	"context"
	"net"
	"net/http/httptrace"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
)

func TestDial_SlowLookupFinishes(t *testing.T) {
	for _, lookup := range []time.Duration{3 * nodeTimeout, 10 * nodeTimeout} {
		synctest.Test(t, func(t *testing.T) {
			s := new(pipeServer)
			dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
				if trace := httptrace.ContextClientTrace(ctx); trace != nil {
					trace.DNSStart(httptrace.DNSStartInfo{})
					defer trace.DNSDone(httptrace.DNSDoneInfo{})
				}
				return s.dial(ctx, network, addr)
			}
			n := s.open(t, redis.Options{Addr: "master.test:1", Dialer: dial})
			s.dialDelay.Store(int64(lookup))
			if lookup > 4*nodeTimeout {
				if err := verify(n); err == nil || !strings.Contains(err.Error(), "DNS lookup for master.test") {
					t.Errorf("during the lookup: %v", err)
				}
				time.Sleep(lookup)
			}
			wantReply(t, n, lookup)
		})
	}
}

// The first dial goes to a master whose host is gone, and would last until the DialTimeout of go-redis.
func TestDial_HungDialDoesNotDelayFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(pipeServer)
		s.dialDelay.Store(int64(5 * time.Second))
		time.AfterFunc(nodeTimeout, func() { s.dialDelay.Store(0) })
		wantReply(t, s.open(t, redis.Options{Addr: FailoverAddr}), nodeTimeout+FailoverLag)
	})
}
