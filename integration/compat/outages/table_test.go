//go:build compat

package outages

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/redquorum/locks/redlock"
	"github.com/redquorum/locks/redlock/httplock"
	"github.com/redquorum/locks/testing/fakelock"
)

const roundTrip = time.Millisecond

var (
	timeout = must(time.ParseDuration(os.Getenv("NODE_TIMEOUT")))
	ttl     = 20 * timeout
	maxWait = 15 * timeout // of the calls that retry
)

// fault is what happens to the masters that it hits.
type fault struct {
	refuses, hangs bool
	delay          time.Duration
	stall          time.Duration // replies are held back for so long, once
}

// hits returns the masters that f applies to. A delay hits all, or chance would decide whether the token needs a second round.
func hits[T any](f fault, masters []T) []T {
	if f.delay > 0 {
		return masters
	}
	return masters[:len(masters)/2+1]
}

var faults = map[string]fault{
	"refused":       {refuses: true},
	"hung":          {hangs: true},
	"below timeout": {delay: timeout * 4 / 5},
	"above timeout": {delay: timeout * 6 / 5},
	"short stall":   {stall: timeout * 4 / 5},
	"long stall":    {stall: timeout * 13 / 5},
}

// A call is what each caller does with its own lock. It calls begin once, which returns when all callers have done so and
// the fault has begun.
type call func(c *redlock.Client, name string, begin func()) error

var background = context.Background()

var calls = map[string]call{
	"Acquire": func(c *redlock.Client, name string, begin func()) error {
		begin()
		_, err := c.Mutex(name).Acquire(background)
		return err
	},
	"TryAcquire": func(c *redlock.Client, name string, begin func()) error {
		begin()
		_, err := c.Mutex(name).TryAcquire(background)
		return err
	},
	"Do, fault before": func(c *redlock.Client, name string, begin func()) error {
		begin()
		return redlock.Do(background, c.Mutex(name), work(func() {}, 0))
	},
	"Do, fault during": func(c *redlock.Client, name string, begin func()) error {
		return redlock.Do(background, renewing(c, name), work(begin, timeout/2))
	},
	"Do, fault throughout": func(c *redlock.Client, name string, begin func()) error {
		return redlock.Do(background, c.Mutex(name), work(begin, ttl*3/2))
	},
	"Do, fault at the end": func(c *redlock.Client, name string, begin func()) error {
		return redlock.Do(background, c.Mutex(name), work(begin, 0))
	},
	"Extend": holding(func(ctx context.Context, _ *redlock.Client, l *redlock.Lease) error { return l.Extend(ctx, ttl) }),
	"Verify": holding(func(ctx context.Context, _ *redlock.Client, l *redlock.Lease) error { return l.Verify(ctx) }),
	"Close": holding(func(_ context.Context, c *redlock.Client, l *redlock.Lease) error {
		if l.Name() != "0" {
			return errOnlyHolds
		}
		return c.Close()
	}),
	"httplock": func(c *redlock.Client, name string, begin func()) error {
		begin()
		return serveRequest(background, c.Mutex(name))
	},
}

// serveRequest sends a request through httplock to a handler that answers 404.
func serveRequest(ctx context.Context, l redlock.Locker) status {
	middleware := httplock.Middleware(func(*http.Request) redlock.Locker { return l }, httplock.WithLogger(silent))
	response := httptest.NewRecorder()
	middleware(http.NotFoundHandler()).ServeHTTP(response, httptest.NewRequestWithContext(ctx, http.MethodPost, "/", http.NoBody))
	return status(response.Code)
}

var errOnlyHolds = errors.New("only holds a lease")

type status int

func (s status) Error() string { return fmt.Sprint("status ", int(s)) }

// work returns a function for Do that calls begin, and then takes d unless it is canceled.
func work(begin func(), d time.Duration) func(context.Context) error {
	return func(ctx context.Context) error {
		begin()
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
		return ctx.Err()
	}
}

// renewing returns a lock whose lease has a renewal in flight half a timeout after the fault, and much time left.
func renewing(c *redlock.Client, name string) *redlock.Mutex {
	return c.Mutex(name, redlock.WithTTL(3*ttl), redlock.WithAutoExtend(true), redlock.WithExtendInterval(timeout/4))
}

func holding(f func(context.Context, *redlock.Client, *redlock.Lease) error) call {
	return func(c *redlock.Client, name string, begin func()) error {
		lease := must(renewing(c, name).Acquire(background))
		begin()
		time.Sleep(timeout / 2)
		ctx, cancel := context.WithTimeout(background, maxWait)
		defer cancel()
		return f(ctx, c, lease)
	}
}

// An opener returns a client, and a function that applies a fault to it. It leaves the cleanup to tb.
type opener func(tb testing.TB) (*redlock.Client, func(fault))

// The clock of a synctest bubble stands still while a socket is open, and a client for a URL takes no Dialer.
var (
	virtualTimeClients = map[string]opener{"own client": openOwn, "own cluster client": openCluster, "fakelock": openFake}
	realTimeClients    = map[string]opener{"URL": openURL}
)

var silent = slog.New(slog.DiscardHandler)

// options turn the restart guard off, as the servers' clocks do not follow virtual time.
func options() []redlock.ClientOption {
	return []redlock.ClientOption{
		redlock.WithKeyPrefix(rand.Text()), redlock.WithRestartGuard(false), redlock.WithLogger(silent),
		redlock.WithNodeTimeout(timeout), redlock.WithTTL(ttl), redlock.WithWait(maxWait),
	}
}

func newLinks(tb testing.TB, servers ...string) (links []*link, apply func(fault)) {
	tb.Helper()
	for _, server := range servers {
		l := &link{server: server}
		links = append(links, l)
		tb.Cleanup(func() { l.set(fault{refuses: true}) })
	}
	return links, func(f fault) {
		for _, l := range hits(f, links) {
			l.set(f)
		}
	}
}

func openURL(tb testing.TB) (*redlock.Client, func(fault)) {
	tb.Helper()
	links, apply := newLinks(tb, masters()...)
	var urls []string
	for _, l := range links {
		urls = append(urls, "redis://"+l.listen())
	}
	return must(redlock.Open(urls, options()...)), apply
}

// Otherwise go-redis would ask DNS about the server.
var noNotifications = maintnotifications.Config{
	Mode: maintnotifications.ModeDisabled, EndpointType: maintnotifications.EndpointTypeNone,
}

func openOwn(tb testing.TB) (*redlock.Client, func(fault)) {
	tb.Helper()
	return openServers(tb, masters())
}

func openServers(tb testing.TB, servers []string) (*redlock.Client, func(fault)) {
	tb.Helper()
	links, apply := newLinks(tb, servers...)
	var clients []*redis.Client
	for _, l := range links {
		c := redis.NewClient(&redis.Options{Addr: l.server, Dialer: l.dial, MaintNotificationsConfig: new(noNotifications)})
		tb.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	return must(redlock.New(clients, options()...)), apply
}

func openCluster(tb testing.TB) (*redlock.Client, func(fault)) {
	tb.Helper()
	links, apply := newLinks(tb, *clusterFlag)
	c := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: []string{*clusterFlag}, Dialer: links[0].dial, MaintNotificationsConfig: new(noNotifications),
		Protocol: 2, ReadTimeout: 100 * timeout,
	})
	tb.Cleanup(func() { _ = c.Close() })
	return must(redlock.New([]*redis.ClusterClient{c}, options()...)), apply
}

func openFake(tb testing.TB) (*redlock.Client, func(fault)) {
	tb.Helper()
	fake := fakelock.New(tb, fakelock.WithClientOptions(options()...), fakelock.WithLeakCheck(false))
	return fake.Client(), func(f fault) {
		for _, n := range hits(f, []*fakelock.Node{fake.Node(0), fake.Node(1), fake.Node(2)}) {
			switch {
			case f.refuses:
				n.Stop()
			case f.hangs:
				n.Drop()
			default:
				n.Delay(f.delay)
			}
		}
	}
}
