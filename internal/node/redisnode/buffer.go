package redisnode

import (
	"bufio"
	"net"

	redigo "github.com/gomodule/redigo/redis"
)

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
