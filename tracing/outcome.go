package tracing

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"

	"github.com/redquorum/locks/redlock"
)

// The attributes of spans and metrics.
const (
	acquisitionKey = attribute.Key("redlock.acquisition")
	nameKey        = attribute.Key("redlock.name")
	primitiveKey   = attribute.Key("redlock.primitive")
	outcomeKey     = attribute.Key("redlock.outcome")
	positionKey    = attribute.Key("redlock.position")
	tokenKey       = attribute.Key("redlock.token")
	grantedKey     = attribute.Key("redlock.granted")
	voteKey        = attribute.Key("redlock.vote")
	reasonKey      = attribute.Key("redlock.reason")
	nodeKey        = attribute.Key("redlock.node")
	errorKey       = attribute.Key("error.type")
)

// outcome is the result of an operation, in one word.
type outcome string

const (
	succeeded outcome = "ok"
	held      outcome = "held"      // somebody else has the lock
	canceled  outcome = "canceled"  // by the caller
	expired   outcome = "expired"   // the caller's time to wait was over
	closed    outcome = "closed"    // the client was closed
	invalid   outcome = "invalid"   // a name or an option was not acceptable
	noQuorum  outcome = "no_quorum" // too few masters answered
	lost      outcome = "lost"      // the lease was lost
	failed    outcome = "failed"    // anything else
)

// errorOutcomes are the results for errors. If an error matches several, the first one counts.
var errorOutcomes = []struct {
	err     error
	outcome outcome
}{
	{redlock.ErrClosed, closed},
	{redlock.ErrInvalid, invalid},
	{context.Canceled, canceled},
	{redlock.ErrNotFenced, failed}, // whatever the guard says
	{redlock.ErrLeaseLost, lost},
	{redlock.ErrNoQuorum, noQuorum}, // even if the caller's time was over too
	{redlock.ErrWaitExpired, expired},
	{context.DeadlineExceeded, expired},
	{redlock.ErrUndecided, failed},
	{redlock.ErrNotAcquired, held},
}

func outcomeOf(err error) outcome {
	if err == nil {
		return succeeded
	}
	for _, o := range errorOutcomes {
		if errors.Is(err, o.err) {
			return o.outcome
		}
	}
	return failed
}

// isFault reports whether somebody should look into it.
func (o outcome) isFault() bool {
	switch o {
	case noQuorum, lost, invalid, failed:
		return true
	default:
		return false
	}
}
