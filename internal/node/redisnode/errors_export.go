package redisnode

import (
	"context"
	"errors"
	"strings"

	"github.com/redquorum/locks/internal/node/script"
)

// exportError returns err as callers may see it. Every error of go-redis or of a server passes through it on its way out
// of this package.
func (q *sendQueue) exportError(err error) error { return q.maskContextError(withoutArguments(err)) }

// withoutArguments removes the arguments that a server quotes when it does not know a command, as those of AUTH include
// the password. Searching for the password would miss one that the server has shortened, or that a provider has supplied.
func withoutArguments(err error) error {
	if err == nil {
		return nil
	}
	if text, _, quotes := strings.Cut(err.Error(), ", with args beginning with"); quotes {
		return script.ReplyError(text) // without err, which callers could unwrap
	}
	return err
}

// maskContextError keeps internal timeouts and cancellations from matching [context.DeadlineExceeded] and
// [context.Canceled], which are reserved for the caller's context.
func (q *sendQueue) maskContextError(err error) error {
	switch {
	case q.ctx.Err() != nil:
		return errClosed
	case errors.Is(err, context.DeadlineExceeded) && err.Error() == context.DeadlineExceeded.Error():
		return errNoReply // the bare text names no cause
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return errors.New(err.Error())
	default:
		return err
	}
}
