package redisnode

import (
	"context"
	"net"
	"reflect"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// session is a connection together with a go-redis client that is bound to it.
type session struct {
	net.Conn
	client *redis.Client
	stop   func() bool
}

// Close closes the connection first, since closing the client waits for a read in progress.
func (s *session) Close() error {
	s.stop()
	_ = s.Conn.Close()
	return s.client.Close()
}

// openSession dials a connection that is closed when ctx is done, so reads and writes need not watch ctx.
func (n *Node) openSession(ctx context.Context, d *dialer, opt *redis.Options) (*session, error) {
	conn, err := d.open(ctx)
	if err != nil {
		return nil, err
	}
	return &session{conn, n.newSessionClient(opt, conn), context.AfterFunc(ctx, func() { _ = conn.Close() })}, nil
}

// newSessionClient returns a client that uses only conn, never retries and observes the node timeout. It skips the
// optional parts of the handshake, which cost round trips and which old or managed servers reject. Of opt it copies
// only what a login needs, and not, for example, client-side caching.
func (n *Node) newSessionClient(opt *redis.Options, conn net.Conn) *redis.Client {
	timeout, unused := n.dialer.timeout, make(chan net.Conn, 1)
	unused <- conn
	o := &redis.Options{
		Network: opt.Network, Addr: opt.Addr, DB: opt.DB, ClientName: opt.ClientName, OnConnect: opt.OnConnect,
		Username: opt.Username, Password: opt.Password,
		CredentialsProvider: opt.CredentialsProvider, CredentialsProviderContext: opt.CredentialsProviderContext,

		Dialer: func(context.Context, string, string) (net.Conn, error) {
			select {
			case conn := <-unused:
				return conn, nil
			default:
				return nil, errConnLost
			}
		},
		ReadTimeout: timeout, WriteTimeout: timeout, PoolTimeout: timeout, ContextTimeoutEnabled: true,
		MaxRetries: -1, DialerRetries: 1, PoolSize: 1,
		Protocol:        2, // redigo supports only RESP2
		DisableIdentity: true,

		// Without EndpointType, NewClient resolves the host, which can block for two seconds.
		MaintNotificationsConfig: &maintnotifications.Config{
			Mode: maintnotifications.ModeDisabled, EndpointType: maintnotifications.EndpointTypeNone,
		},
	}
	if n.credentials.provider != nil {
		o.CredentialsProviderContext = n.credentials.latest
	}
	setRecentOptions(o, opt)
	c := redis.NewClient(o)
	c.AddHook(&n.hello)
	return c
}

// setRecentOptions sets the session client's options that not every supported version of go-redis has.
func setRecentOptions(private, user *redis.Options) {
	field := func(o *redis.Options, name string) reflect.Value { return reflect.ValueOf(o).Elem().FieldByName(name) }
	if f := field(private, "PipelinePoolSize"); f.CanInt() {
		f.SetInt(-1) // pipelines use the same connection
	}
	if f := field(private, "AuthEmptyPassword"); f.IsValid() {
		f.Set(field(user, "AuthEmptyPassword"))
	}
}
