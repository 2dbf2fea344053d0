package env

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"
)

// defaultDialTimeout is the default of go-redis for a dial to a Sentinel.
const defaultDialTimeout = 5 * time.Second

// dialTLS returns a Dialer for the Sentinels and their master that honors its context. A negative timeout means none.
//
// A timeout of 0 means the default, but only for a context without a deadline: go-redis resubscribes to a Sentinel with such
// a context, and cannot switch to another until that dial ends. A login must not time out early, as that would close the
// connection that it was to replace.
func dialTLS(config *tls.Config, timeout time.Duration) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		d := &net.Dialer{Timeout: max(0, timeout)}
		deadline, hasDeadline := ctx.Deadline()
		if !hasDeadline && timeout == 0 {
			d.Timeout = defaultDialTimeout
		}
		conn, err := (&tls.Dialer{NetDialer: d, Config: config}).DialContext(ctx, network, addr)
		if _, isOpError := errors.AsType[*net.OpError](err); isOpError && hasDeadline && !time.Now().Before(deadline) {
			// go-redis 9.24 retries after a *net.OpError from a custom Dialer, and would stay longer with a vanished Sentinel.
			return nil, fmt.Errorf("%s: %w", err.Error(), context.DeadlineExceeded)
		}
		return conn, err
	}
}
