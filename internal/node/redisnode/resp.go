package redisnode

import (
	"bufio"
	"errors"
	"net"
	"time"

	redigo "github.com/gomodule/redigo/redis"

	"github.com/redquorum/locks/internal/node"
	"github.com/redquorum/locks/internal/node/script"
)

// writeBufferSize holds two full batches. With its fixed 4 KiB, redigo would need several system calls for each.
const writeBufferSize = 32 << 10

// nodeConn is a node's dedicated connection: a session that redigo has taken over from go-redis after the handshake.
type nodeConn struct {
	redigo.Conn
	*session
	out    *bufio.Writer
	node   *Node
	record node.Record // of the server at login; empty if it does not tell
}

func (n *Node) newNodeConn(s *session, record node.Record) *nodeConn {
	out := bufio.NewWriterSize(s.Conn, writeBufferSize)
	return &nodeConn{redigo.NewConn(redigoSocket{s.Conn, out}, 0, 0), s, out, n, record}
}

// Flush writes both buffers. Like redigo, it closes the connection on failure, so that Receive fails too.
func (c *nodeConn) Flush() error {
	err := c.Conn.Flush()
	if err == nil {
		err = c.out.Flush()
	}
	if err != nil {
		_ = c.Conn.Close()
	}
	return err
}

// Receive returns the next reply as go-redis would: a bulk string as a string, and an error reply as a redis.Error.
func (c *nodeConn) Receive() (any, error) {
	reply, err := c.Conn.Receive()
	if e, ok := errors.AsType[redigo.Error](err); ok {
		err = script.ReplyError(e)
	}
	return bytesToStrings(reply), c.node.addRemedy(err)
}

// Close closes the session.
func (c *nodeConn) Close() error { return c.session.Close() }

// redigoSocket is the connection as redigo sees it.
type redigoSocket struct {
	net.Conn
	out *bufio.Writer
}

func (s redigoSocket) Write(p []byte) (int, error) { return s.out.Write(p) }

// SetReadDeadline is a no-op, because redigo would reset the deadline before each reply.
func (redigoSocket) SetReadDeadline(time.Time) error { return nil }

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
