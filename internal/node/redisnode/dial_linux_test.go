package redisnode

import (
	"crypto/tls"
	"crypto/x509"
	"os"
	osexec "os/exec"
	"testing"
	"testing/synctest"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/redistest"
)

// The server never sends a certificate, so only the dialer can have loaded the roots. A process loads them once, so each
// case runs in a new one.
func TestDial_LoadsSystemRootsBeforeHandshake(t *testing.T) {
	for name, tt := range map[string]struct {
		opt   *redis.Options
		loads bool
	}{
		"URL":         {&redis.Options{TLSConfig: &tls.Config{}}, true},
		"user dialer": {&redis.Options{TLSConfig: &tls.Config{}, Dialer: dialByName(alive)}, true},
		"own roots":   {&redis.Options{TLSConfig: &tls.Config{RootCAs: x509.NewCertPool()}}, false},
		"no TLS":      {&redis.Options{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			if os.Getenv("IN_NEW_PROCESS") == "" {
				roots, _ := redistest.Certificate(t)
				cmd := osexec.CommandContext(t.Context(), os.Args[0], "-test.run", t.Name())
				cmd.Env = append(os.Environ(), "IN_NEW_PROCESS=1", "SSL_CERT_FILE="+roots, "SSL_CERT_DIR="+t.TempDir())
				if out, err := cmd.CombinedOutput(); err != nil {
					t.Errorf("%v: %s", err, out)
				}
				return
			}
			synctest.Test(t, func(t *testing.T) {
				d := newDialer(tt.opt, nodeTimeout)
				d.addr, d.dial = "redis.test:1", dialByName(alive)
				_, _ = d.open(t.Context())
			})
			t.Setenv("SSL_CERT_FILE", os.DevNull)
			roots, err := x509.SystemCertPool()
			if loaded := !roots.Equal(x509.NewCertPool()); loaded != tt.loads || err != nil {
				t.Errorf("loaded: %v, error: %v", loaded, err)
			}
		})
	}
}
