package redisnode

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"syscall"

	"github.com/redis/go-redis/v9"
)

// hello is a hook of private clients that checks the answer to HELLO, the first command on a connection. If the server
// answers with an error, go-redis goes on, and then reports only that the connection was lost.
type hello struct {
	secure bool        // the client uses TLS
	spoke  atomic.Bool // the server has answered before, so it is right to use TLS or not
}

// DialHook changes nothing.
func (*hello) DialHook(next redis.DialHook) redis.DialHook { return next }

// ProcessPipelineHook changes nothing.
func (*hello) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
}

// ProcessHook ends the handshake if the server cannot be used.
func (h *hello) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		err := next(ctx, cmd)
		if answer, ok := cmd.(*redis.MapStringInterfaceCmd); ok && cmd.Name() == "hello" {
			return h.judge(answer.Val(), err)
		}
		return err
	}
}

// judge returns what is wrong and what to do. Each error wraps two errors or none: if it wrapped one, go-redis would
// return only that one.
func (h *hello) judge(server map[string]any, err error) error {
	hungUp := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case errors.Is(err, errSentinel):
	case server["mode"] == "sentinel":
		return unfitError("this is the port of a Sentinel: use the port of the master")
	case redis.IsMaxClientsError(err):
		return errors.New(err.Error() + ": raise maxclients")
	case redis.HasErrorPrefix(err, "DENIED"):
		return unfitError(err.Error())
	case hungUp && h.secure:
		return fmt.Errorf("%w: %w", err, errHungUp)
	case err == nil || isAnswer(err):
		h.spoke.Store(true)
	case h.spoke.Load():
	case hungUp:
		return fmt.Errorf("%w: %w", err, errTLS)
	case h.secure && (notTLS || errors.Is(err, errNoAnswer) || errors.Is(err, context.DeadlineExceeded)):
		return fmt.Errorf("%w: %w", err, errNoTLS)
	}
	return err
}

var (
	errHungUp = errors.New("if the master wants a client certificate, set one; if its maxclients is reached, raise it")
	errTLS    = errors.New("the peer closed the connection at HELLO: a proxy may have no backend, or not support the command; " +
		"if the port wants TLS, use rediss://")
	errNoTLS = errors.New("if the port speaks no TLS, use redis://")
)

// unfitError says why a server cannot be used until somebody changes an address or a setting.
type unfitError string

func (e unfitError) Error() string { return string(e) }
