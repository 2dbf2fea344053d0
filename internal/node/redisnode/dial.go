package redisnode

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http/httptrace"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// redialDelay is how long a dial may hang before another starts in parallel. The kernel retransmits a lost SYN only
// after a second, by which time the network may long have recovered, and a dial to a master whose host is gone would
// outlast the failover.
const redialDelay = 100 * time.Millisecond

// maxDials bounds the concurrent dials of one dialer.
const maxDials = 4

// discoveryTimeout limits the search for a master's address, by DNS or through Sentinels. With its default options,
// go-redis takes 45 s to give up on a hung Sentinel, and starts over if it is interrupted.
const discoveryTimeout = 2 * time.Minute

var (
	// errSentinel marks the errors of a dial that the Sentinels have not directed to a master.
	errSentinel       = errors.New("check the Sentinels")
	errSilentSentinel = fmt.Errorf("no answer from the Sentinel, or from the address that it names: %w", errSentinel)
)

// dialer opens connections to one node, one at a time.
type dialer struct {
	dial          func(ctx context.Context, network, addr string) (net.Conn, error)
	tlsConfig     *tls.Config // nil without TLS, or if the user's dialer handles it
	network, addr string
	timeout       time.Duration
	dialTimeout   time.Duration // for one call of dial, excluding discovery

	inflight             atomic.Int32 // dials, including abandoned ones that ignore their context
	resolving, connected atomic.Bool  // progress of the last dialHedged
	remote               atomic.Value // the address of the last connection, as a string
}

func newDialer(opt *redis.Options, timeout time.Duration) *dialer {
	d := &dialer{
		network: cmp.Or(opt.Network, "tcp"), addr: opt.Addr, // go-redis has the same default
		dial: opt.Dialer, timeout: timeout, dialTimeout: timeout,
	}
	if d.dial == nil {
		d.dial, d.tlsConfig = (&net.Dialer{}).DialContext, opt.TLSConfig
		return d
	}
	if opt.TLSConfig != nil {
		d.dialTimeout += timeout
	}
	if _, err := netip.ParseAddrPort(d.addr); err != nil {
		d.dialTimeout += timeout // for a DNS lookup that the user's dialer does not report
	}
	return d
}

// stallError returns a timeout error that names the step in progress.
func (d *dialer) stallError() error {
	switch {
	case d.connected.Load():
		return errSlowLogin
	case d.addr == FailoverAddr:
		return errSilentSentinel
	case d.resolving.Load():
		return fmt.Errorf("the DNS lookup for %s timed out: check the name server", d.addr)
	default:
		return errNoReply
	}
}

// open dials and performs the TLS handshake. The timeout applies to each step separately.
func (d *dialer) open(ctx context.Context) (net.Conn, error) {
	conn, err := d.dialHedged(ctx)
	if err != nil {
		return nil, err
	}
	if err := checkDeadlines(conn); err != nil {
		_ = conn.Close()
		return nil, err
	}
	if addr := conn.RemoteAddr(); addr != nil {
		d.remote.Store(addr.String())
	}
	// With linger 0, closing the connection discards unsent data. The kernel could otherwise deliver an abandoned
	// operation minutes later.
	plain := conn
	if t, ok := plain.(interface{ NetConn() net.Conn }); ok { // TLS by the user's dialer
		plain = t.NetConn()
	}
	if t, ok := plain.(*net.TCPConn); ok {
		_ = t.SetLinger(0) // best effort: the rollback's tombstone also rejects a late operation
	}
	if d.tlsConfig == nil {
		return conn, nil
	}
	config := d.tlsConfig.Clone()
	if host, _, err := net.SplitHostPort(d.addr); err == nil && config.ServerName == "" {
		config.ServerName = host
	}
	t := tls.Client(conn, config)
	ctx, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	if err := t.HandshakeContext(ctx); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return t, nil
}

// checkDeadlines rejects connections without deadlines, such as SSH channels: a hung master would go unnoticed.
func checkDeadlines(conn net.Conn) error {
	err := conn.SetReadDeadline(time.Time{})
	if err == nil || errors.Is(err, net.ErrClosed) || errors.Is(err, io.ErrClosedPipe) {
		return err
	}
	return configError(fmt.Sprintf("a Dialer whose connections have no deadlines is not supported (%v): "+
		"forward a local port instead", err))
}

type dialResult struct {
	conn net.Conn
	err  error
}

// dialHedged starts a dial every redialDelay and returns the first result, successful or not. Only the first dial is
// given time for discovery.
func (d *dialer) dialHedged(ctx context.Context) (net.Conn, error) {
	d.resolving.Store(false)
	d.connected.Store(false)
	ctx, cancel := context.WithCancel(ctx) // cancels the remaining dials
	defer cancel()
	deadline := time.NewTimer(d.dialTimeout)
	defer deadline.Stop()
	results := make(chan dialResult)
	ticks := time.NewTicker(redialDelay)
	defer ticks.Stop()
	for first := true; ; {
		switch {
		case d.inflight.Load() == maxDials, d.resolving.Load():
		case first:
			first = false
			d.inflight.Add(1)
			go d.dialOnce(d.allowDiscovery(ctx, deadline), discoveryTimeout, results)
		default:
			d.inflight.Add(1)
			go d.dialOnce(ctx, d.dialTimeout, results)
		}
		select {
		case r := <-results:
			d.connected.Store(r.err == nil)
			return r.conn, d.markSentinelError(r.err)
		case <-ticks.C:
		case <-deadline.C:
			return nil, d.stallError()
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// markSentinelError adds errSentinel and the remedy to the error of a dial that failed at the Sentinels.
func (d *dialer) markSentinelError(err error) error {
	_, fromMaster := err.(*net.OpError) //nolint:errorlint // go-redis wraps a Sentinel's errors, but not the master's
	switch {
	case err == nil || fromMaster || d.addr != FailoverAddr:
		return err
	case isServerError(err) && redis.IsAuthError(err):
		reply, _ := errors.AsType[redis.Error](err) // without go-redis's claim that the Sentinels are unreachable
		return fmt.Errorf("%w: %w and their password: it goes before the host, as in "+
			"redis+sentinel://:PASSWORD@host, or in FailoverOptions.SentinelPassword", reply, errSentinel)
	case errors.Is(err, redis.Nil):
		return fmt.Errorf("a Sentinel knows no master of this name: %w and master_name, "+
			"or FailoverOptions.MasterName", errSentinel)
	default:
		return fmt.Errorf("%w: %w", errSilentSentinel, err)
	}
}

// allowDiscovery returns a context for dial, and postpones deadline while that dial looks for the master's address.
func (d *dialer) allowDiscovery(ctx context.Context, deadline *time.Timer) context.Context {
	if d.addr == FailoverAddr { // go-redis does not report when the Sentinel has answered
		deadline.Reset(discoveryTimeout)
		return ctx
	}
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{ // package net calls these hooks for any dial
		DNSStart: func(httptrace.DNSStartInfo) {
			d.resolving.Store(true)
			deadline.Reset(discoveryTimeout)
		},
		DNSDone: func(httptrace.DNSDoneInfo) {
			d.resolving.Store(false)
			deadline.Reset(d.dialTimeout)
		},
	})
}

// dialOnce sends the result of one dial to results. It omits a timeout, since an earlier dial may still succeed.
func (d *dialer) dialOnce(ctx context.Context, timeout time.Duration, results chan<- dialResult) {
	defer d.inflight.Add(-1)
	began := time.Now()
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := d.dial(limited, d.network, d.addr)
	if err != nil && time.Since(began) >= timeout {
		return
	}
	select {
	case results <- dialResult{conn, err}:
	case <-ctx.Done(): // another dial won, or the caller gave up
		if err == nil {
			_ = conn.Close()
		}
	}
}
