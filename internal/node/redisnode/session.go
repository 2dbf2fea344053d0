package redisnode

import (
	"context"
	"net"
	"reflect"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// session is a connection, and a client that has no other one.
type session struct {
	net.Conn
	client *redis.Client
	stop   func() bool
}

// Close closes the connection before the client, which would wait for a read.
func (s *session) Close() error {
	s.stop()
	_ = s.Conn.Close()
	return s.client.Close()
}

// openSession makes a connection that lasts until ctx ends. Whoever reads from it or writes to it need not look at ctx.
func (n *Node) openSession(ctx context.Context, d *dialer, opt *redis.Options) (*session, error) {
	conn, err := d.open(ctx)
	if err != nil {
		return nil, err
	}
	return &session{conn, n.newSessionClient(opt, conn), context.AfterFunc(ctx, func() { _ = conn.Close() })}, nil
}

// newSessionClient returns a client that has only this connection. It does not retry, and has no longer time limits than the
// node. It leaves out parts of the handshake that cost round trips, and that old and managed servers refuse. From the
// user's options it takes those that a connection needs, and no others, such as a cache's.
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
		Protocol:        2, // redigo knows no other
		DisableIdentity: true,

		// Without the type, NewClient would look the host up, and could hang for two seconds.
		MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled, EndpointType: maintnotifications.EndpointTypeNone},
	}
	if n.credentials.provider != nil {
		o.CredentialsProviderContext = n.credentials.latest
	}
	setRecentOptions(o, opt)
	c := redis.NewClient(o)
	c.AddHook(&n.hello)
	return c
}

// setRecentOptions sets the options of a private client that not every supported version of go-redis has.
func setRecentOptions(private, user *redis.Options) {
	field := func(o *redis.Options, name string) reflect.Value { return reflect.ValueOf(o).Elem().FieldByName(name) }
	if f := field(private, "PipelinePoolSize"); f.CanInt() {
		f.SetInt(-1) // pipelines use the same connection
	}
	if f := field(private, "AuthEmptyPassword"); f.IsValid() {
		f.Set(field(user, "AuthEmptyPassword"))
	}
}
