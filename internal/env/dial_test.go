package env

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// withTimeout is like [context.WithTimeout], but sets no deadline for 0.
func withTimeout(t *testing.T, timeout time.Duration) context.Context {
	if timeout == 0 {
		return t.Context()
	}
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}

// The request for a client certificate shows the deadline of the handshake. The bubble's clock stands still during the dial.
func TestDialTLS_HasDefaultTimeoutOnlyWithoutDeadline(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{ClientAuth: tls.RequestClientCert}
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	server.StartTLS()
	defer server.Close()
	for _, tt := range []struct {
		query             string
		contextTime, want time.Duration // 0: no deadline
	}{
		{"", 0, 5 * time.Second},
		{"", time.Hour, time.Hour},
		{"&dial_timeout=1m", 0, time.Minute},
		{"&dial_timeout=1m", time.Hour, time.Minute},
		{"&dial_timeout=2h", time.Hour, time.Hour},
		{"&dial_timeout=-1", 0, 0},
		{"&dial_timeout=-1", time.Hour, time.Hour},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, err := parseAddress("rediss+sentinel://a:1?master_name=m&skip_verify=true" + tt.query)
			if err != nil {
				t.Fatal(err)
			}
			var got time.Duration
			m.Sentinel.TLSConfig.GetClientCertificate = func(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
				if deadline, ok := request.Context().Deadline(); ok {
					got = time.Until(deadline)
				}
				return new(tls.Certificate), nil
			}
			conn, err := m.failoverOptions(0).Dialer(withTimeout(t, tt.contextTime), "tcp", server.Listener.Addr().String())
			if err != nil {
				t.Fatalf("%+v: %v", tt, err)
			}
			defer conn.Close()
			if got != tt.want {
				t.Errorf("%+v: got a timeout of %v", tt, got)
			}
		})
	}
}

func TestDialTLS_HidesOpErrorOnlyAfterDeadline(t *testing.T) {
	addr := "127.0.0.1:" + redistest.FreePort(t)
	for name, tt := range map[string]struct {
		timeout, contextTime time.Duration
		wantOpError          bool
	}{
		"an expired context":      {0, -time.Second, false},
		"a refusal":               {0, time.Hour, true},
		"a refusal, no deadline":  {0, 0, true},
		"an expired dial_timeout": {time.Nanosecond, time.Hour, true},
	} {
		_, err := dialTLS(new(tls.Config), tt.timeout)(withTimeout(t, tt.contextTime), "tcp", addr)
		_, isOpError := errors.AsType[*net.OpError](err)
		if isOpError != tt.wantOpError || !isOpError && !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), addr) {
			t.Errorf("%s: got %#v", name, err)
		}
	}
}
