package redlock_test

import (
	"context"
	"crypto/x509"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/testsupport/locktest"
	"github.com/redquorum/locks/internal/testsupport/redistest"
	"github.com/redquorum/locks/redlock"
)

const (
	ms  = time.Millisecond
	ttl = 10 * time.Second // the default
)

var errCause = errors.New("the caller's reason")

var errBody = errors.New("the body's own")

type ctxKey struct{}

// groupChecker has a checker per name. A group's lease counts as a grant of each member.
type groupChecker map[string]*locktest.Checker

func (x groupChecker) granted(l *redlock.Lease, id, permits int) {
	for _, name := range l.Names() {
		x[name].Granted(locktest.Grant{Lease: l, ID: id, Permits: permits}, 0)
	}
}

func (x groupChecker) ended(l *redlock.Lease) {
	for _, name := range l.Names() {
		x[name].Ended(l)
	}
}

func (x groupChecker) use(ctx context.Context, lk redlock.Locker, id int, d time.Duration) bool {
	l, err := lk.Acquire(ctx)
	if err != nil {
		return false
	}
	x.granted(l, id, 0)
	locktest.Sleep(l.Context(), d)
	x.ended(l)
	_ = l.Release(context.Background())
	return true
}

func newGroupChecker(t *testing.T, seed uint64, names ...string) groupChecker {
	t.Helper()
	x := groupChecker{}
	for _, name := range names {
		x[name] = locktest.NewChecker(t, seed)
	}
	return x
}

// slowHandler takes 10 ms per record.
type slowHandler struct {
	slog.Handler
	lines int
}

func (s *slowHandler) Enabled(context.Context, slog.Level) bool { return true }

func (s *slowHandler) Handle(context.Context, slog.Record) error {
	time.Sleep(10 * time.Millisecond)
	s.lines++
	return nil
}

// fixedLocker is a Locker that always returns the same lease.
type fixedLocker struct{ lease *redlock.Lease }

func (o fixedLocker) Acquire(context.Context) (*redlock.Lease, error) { return o.lease, nil }

func (o fixedLocker) TryAcquire(context.Context) (*redlock.Lease, error) { return o.lease, nil }

// longTTL exceeds the default WithMaxTTL.
var longTTL = redlock.WithTTL(10 * time.Minute)

const forever = redlock.MaxDuration

// inspector is implemented by every lock handle.
type inspector interface {
	Inspect(ctx context.Context) (*redlock.Status, error)
	ForceRelease(ctx context.Context, holder string) error
}

func inspect(t *testing.T, of inspector) *redlock.Status {
	t.Helper()
	s, err := of.Inspect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// hookedLocker passes the result of a successful Acquire through a hook.
type hookedLocker struct {
	redlock.Locker
	hook func(l *redlock.Lease) error
}

func (h hookedLocker) Acquire(ctx context.Context) (*redlock.Lease, error) {
	l, err := h.Locker.Acquire(ctx)
	if err != nil {
		return nil, err
	}
	return l, h.hook(l)
}

func awaitLogLine(t *testing.T, log *locktest.Log, text string) {
	t.Helper()
	redistest.Eventually(t, "the log contains: "+text, func() bool { return strings.Contains(log.String(), text) })
}

func wantAcquireError(t *testing.T, l redlock.Locker, text string) {
	t.Helper()
	if _, err := l.TryAcquire(t.Context()); err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

// newWrapped returns a client whose connections are wrapped by wrap.
func newWrapped(
	t *testing.T, servers []*redistest.Server, wrap func(net.Conn) net.Conn, opt redlock.ClientOption,
) *redlock.Client {
	t.Helper()
	clients := make([]*redis.Client, len(servers))
	for i, s := range servers {
		clients[i] = redis.NewClient(&redis.Options{Addr: s.Addr, Dialer: func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, addr)
			return wrap(conn), err
		}})
		t.Cleanup(func() { _ = clients[i].Close() })
	}
	c, err := redlock.New(clients, locktest.WithRedisTimeout, opt)
	locktest.WantErr(t, err, nil)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// startTLS starts a server that requires no client certificate, and returns its TLS address and root CAs.
func startTLS(t *testing.T, args ...string) (s *redistest.Server, addr string, roots *x509.CertPool) {
	t.Helper()
	s, addr, cert, _ := redistest.StartTLS(t, append([]string{"--tls-auth-clients", "no"}, args...)...)
	text, err := os.ReadFile(cert)
	locktest.WantErr(t, err, nil)
	roots = x509.NewCertPool()
	roots.AppendCertsFromPEM(text)
	return s, addr, roots
}

// startClosingServer starts a server that writes word to each connection and closes it.
func startClosingServer(t *testing.T, word string) (addr string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	locktest.WantErr(t, err, nil)
	t.Cleanup(func() { _ = l.Close() })
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			_, _ = io.WriteString(conn, word)
			_ = conn.Close()
		}
	}()
	return l.Addr().String()
}
