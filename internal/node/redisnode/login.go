package redisnode

import (
	"context"
	"errors"
	"net"
	"reflect"
	"time"

	redigo "github.com/gomodule/redigo/redis"
	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// maxLoginTimeout is the most to which slow logins raise the login timeout.
const maxLoginTimeout = time.Minute

var errSlowLogin = errors.New("the login timed out: check the credentials provider, OnConnect and the master")

// session is a connection, and a client that has no other one.
type session struct {
	net.Conn
	client *redis.Client
	stop   func() bool
}

// open makes a connection that lasts until ctx ends. Whoever reads from it or writes to it need not look at ctx.
func (n *Node) open(ctx context.Context, d *dialer, opt *redis.Options) (*session, error) {
	conn, err := d.open(ctx)
	if err != nil {
		return nil, err
	}
	return &session{conn, n.private(opt, conn), context.AfterFunc(ctx, func() { _ = conn.Close() })}, nil
}

// Close closes the connection before the client, which would wait for a read.
func (s *session) Close() error {
	s.stop()
	_ = s.Conn.Close()
	return s.client.Close()
}

// login makes a connection, and makes sure that the server at its end may be used. go-redis does this, as it knows all
// that a user can set. But it does not send anything while it waits for an answer, so redigo takes over.
func (n *Node) login(ctx context.Context) (conn, error) {
	greeted := false
	opt := *n.opt
	opt.OnConnect = func(ctx context.Context, conn *redis.Conn) error {
		if n.opt.OnConnect != nil { // it may log in
			if err := n.opt.OnConnect(ctx, conn); err != nil {
				return err
			}
		}
		err := n.fleet.greet(ctx, conn, n)
		greeted = err == nil
		return err
	}
	s, err := n.open(ctx, n.dialer, &opt)
	if err != nil {
		return nil, n.hello.judge(nil, err)
	}
	err = n.handshake(ctx, s, func(ctx context.Context) error {
		if err := s.client.Ping(ctx).Err(); !greeted || !isAnswer(err) {
			return err
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	_ = s.SetDeadline(time.Time{}) // go-redis has set one
	return &nodeConn{newLine(s), n}, nil
}

// nodeConn is a node's own connection.
type nodeConn struct {
	*line
	node *Node
}

// Receive returns the next reply, and adds the remedy to an error.
func (c *nodeConn) Receive() (any, error) {
	reply, err := c.line.Receive()
	return reply, c.node.explain(err)
}

// handshake runs first, the first command on s, for which go-redis logs in. On failure it closes s.
//
// A user's credentials provider or OnConnect may hang and ignore its context, so first is abandoned when it times out.
func (n *Node) handshake(ctx context.Context, s *session, first func(ctx context.Context) error) error {
	ctx, finish := n.withLoginTimeout(ctx)
	defer finish()
	result := make(chan error)
	n.background.Go(func() {
		err := first(ctx)
		select {
		case result <- err:
			if err == nil {
				return
			}
		case <-ctx.Done():
		}
		_ = s.Close()
	})
	select {
	case err := <-result:
		if err == nil || ctx.Err() == nil {
			return err
		}
	case <-ctx.Done():
	}
	_ = s.Conn.Close()
	return errSlowLogin
}

// withLoginTimeout limits a login to one node timeout for each of its steps, or to twice the duration of the last login
// if that is longer. A provider that is merely slow thus gets through, and one that hangs is retried ever less often.
func (n *Node) withLoginTimeout(ctx context.Context) (_ context.Context, finish func()) {
	const steps = 8
	began := time.Now()
	ctx, cancel := context.WithTimeout(ctx, max(steps*n.lane.limit, min(2*time.Duration(n.lastLogin.Load()), maxLoginTimeout)))
	return ctx, func() {
		cancel()
		n.lastLogin.Store(int64(time.Since(began)))
	}
}

// private returns a client that has only this connection. It does not retry, and has no longer time limits than the
// node. It leaves out parts of the handshake that cost round trips, and that old and managed servers refuse. From the
// user's options it takes those that a connection needs, and no others, such as a cache's.
func (n *Node) private(opt *redis.Options, conn net.Conn) *redis.Client {
	limit, one := n.dialer.limit, make(chan net.Conn, 1)
	one <- conn
	o := &redis.Options{
		Network: opt.Network, Addr: opt.Addr, DB: opt.DB, ClientName: opt.ClientName, OnConnect: opt.OnConnect,
		Username: opt.Username, Password: opt.Password,
		CredentialsProvider: opt.CredentialsProvider, CredentialsProviderContext: opt.CredentialsProviderContext,

		Dialer: func(context.Context, string, string) (net.Conn, error) {
			select {
			case conn := <-one:
				return conn, nil
			default:
				return nil, errLost
			}
		},
		ReadTimeout: limit, WriteTimeout: limit, PoolTimeout: limit, ContextTimeoutEnabled: true,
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

// line is a session after the handshake. Its client is not used any more.
type line struct {
	redigo.Conn
	*session
}

func newLine(s *session) *line { return &line{newBufferedConn(steady{s.Conn}), s} }

// Receive returns a reply as go-redis would: texts are strings, and an error of the server is a redis.Error.
func (l *line) Receive() (any, error) {
	reply, err := l.Conn.Receive()
	if e, ok := errors.AsType[redigo.Error](err); ok {
		return nil, refusal(e)
	}
	return texts(reply), err
}

// Close closes the session.
func (l *line) Close() error { return l.session.Close() }

// steady is a connection whose deadline redigo does not change. It would do so before each reply.
type steady struct{ net.Conn }

// SetReadDeadline does nothing.
func (steady) SetReadDeadline(time.Time) error { return nil }

// refusal is an error of the server. For go-redis it is one too.
type refusal string

func (r refusal) Error() string { return string(r) }

// RedisError does nothing.
func (refusal) RedisError() {}

// texts turns the bytes in a reply into strings.
func texts(reply any) any {
	switch r := reply.(type) {
	case []byte:
		return string(r)
	case []any:
		for i := range r {
			r[i] = texts(r[i])
		}
	}
	return reply
}
