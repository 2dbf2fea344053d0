package redistest

import (
	"bytes"
	"context"
	"io"
	"net"
)

// LossyDialer returns a dialer for go-redis. When a command contains marker, the server runs it, but the connection
// fails with [io.EOF] instead of delivering the reply.
func LossyDialer(marker string) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &lossyConn{Conn: conn, marker: []byte(marker)}, nil
	}
}

type lossyConn struct {
	net.Conn
	marker    []byte
	loseReply bool
}

func (c *lossyConn) Write(p []byte) (int, error) {
	c.loseReply = bytes.Contains(p, c.marker)
	return c.Conn.Write(p)
}

func (c *lossyConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.loseReply {
		_ = c.Close()
		return 0, io.EOF
	}
	return n, err
}
