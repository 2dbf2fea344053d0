// Package softwait lets an adapter tell package redlock that a deadline limits only the wait for a held lock.
package softwait

import (
	"context"
	"fmt"
)

// ErrExpired is the context cause of such a deadline. An adapter that sets it must call TryAcquire if the deadline ends
// Acquire without evidence of contention. Observers then get the result of that call instead of a false outage.
var ErrExpired = fmt.Errorf("%w", context.DeadlineExceeded)
