package redisnode

import (
	"bufio"
	"errors"
	"net"
	"time"

	redigo "github.com/gomodule/redigo/redis"
)

// respConn is a session that redigo has taken over after the handshake. go-redis no longer uses it.
type respConn struct {
	redigo.Conn
	*session
}

func newRESPConn(s *session) *respConn { return &respConn{newBufferedConn(noDeadlineConn{s.Conn}), s} }

// Receive returns the next reply as go-redis would: a bulk string as a string, and an error reply as a [redis.Error].
func (c *respConn) Receive() (any, error) {
	reply, err := c.Conn.Receive()
	if e, ok := errors.AsType[redigo.Error](err); ok {
		return nil, serverError(e)
	}
	return bytesToStrings(reply), err
}

// Close closes the session.
func (c *respConn) Close() error { return c.session.Close() }

// noDeadlineConn keeps redigo from resetting the read deadline before each reply.
type noDeadlineConn struct{ net.Conn }

// SetReadDeadline is a no-op.
func (noDeadlineConn) SetReadDeadline(time.Time) error { return nil }

// bytesToStrings converts the byte slices in reply to strings, modifying arrays in place.
func bytesToStrings(reply any) any {
	switch r := reply.(type) {
	case []byte:
		return string(r)
	case []any:
		for i := range r {
			r[i] = bytesToStrings(r[i])
		}
	}
	return reply
}

// writeBufferSize holds two full batches. With its fixed 4 KiB, redigo would need several system calls for each.
const writeBufferSize = 32 << 10

// bufferedConn is a redigo connection with a larger write buffer.
type bufferedConn struct {
	redigo.Conn
	out *bufio.Writer
}

func newBufferedConn(c net.Conn) bufferedConn {
	out := bufio.NewWriterSize(c, writeBufferSize)
	return bufferedConn{redigo.NewConn(bufferedSocket{c, out}, 0, 0), out}
}

// Flush writes both buffers. Like redigo, it closes the connection on failure, so that Receive fails too.
func (c bufferedConn) Flush() error {
	err := c.Conn.Flush()
	if err == nil {
		err = c.out.Flush()
	}
	if err != nil {
		_ = c.Close()
	}
	return err
}

// bufferedSocket is a connection that writes to out.
type bufferedSocket struct {
	net.Conn
	out *bufio.Writer
}

func (s bufferedSocket) Write(p []byte) (int, error) { return s.out.Write(p) }
