package redisnode

import (
	"context"
	"errors"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
)

// maxLoginTimeout caps the growth of the login timeout after slow logins.
const maxLoginTimeout = time.Minute

var errSlowLogin = errors.New("the login timed out: check the credentials provider, OnConnect and the master")

// login connects, authenticates and identifies the server. go-redis performs the handshake, since it understands all of
// the user's options. It cannot write while awaiting replies, so redigo then takes over to pipeline the commands.
func (n *Node) login(ctx context.Context) (conn, error) {
	identified, record := false, node.Record("")
	opt := *n.opt
	opt.OnConnect = func(ctx context.Context, conn *redis.Conn) (err error) {
		if n.opt.OnConnect != nil { // first, since it may authenticate
			if err := n.opt.OnConnect(ctx, conn); err != nil {
				return err
			}
		}
		record, err = n.registry.identify(ctx, conn, n)
		identified = err == nil
		return err
	}
	s, err := n.openSession(ctx, n.dialer, &opt)
	if err != nil {
		return nil, n.hello.diagnose(nil, err)
	}
	err = n.handshake(ctx, s, func(ctx context.Context) error {
		if err := s.client.Ping(ctx).Err(); !identified || !isServerError(err) {
			return err
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	_ = s.SetDeadline(time.Time{}) // clear the deadline left by go-redis
	return &nodeConn{newRESPConn(s), n, record}, nil
}

// nodeConn is a node's dedicated connection.
type nodeConn struct {
	*respConn
	node   *Node
	record node.Record // of the server at login; empty if it does not tell
}

// Receive returns the next reply, and adds the remedy to an error.
func (c *nodeConn) Receive() (any, error) {
	reply, err := c.respConn.Receive()
	return reply, c.node.addRemedy(err)
}

// handshake calls first, which must send the first command on s and so make go-redis log in. On failure it closes s.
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
	adaptive := min(2*time.Duration(n.lastLogin.Load()), maxLoginTimeout)
	ctx, cancel := context.WithTimeout(ctx, max(steps*n.queue.timeout, adaptive))
	return ctx, func() {
		cancel()
		n.lastLogin.Store(int64(time.Since(began)))
	}
}
