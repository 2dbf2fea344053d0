package tracing

import (
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"

	"github.com/redquorum/locks/redlock"
)

// Attribute keys of spans and metrics.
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
	clientKey      = attribute.Key("redlock.client")
	mastersKey     = attribute.Key("redlock.masters")
	errorKey       = attribute.Key("error.type")
)

// An outcome is a value of the redlock.outcome attribute.
type outcome string

const (
	succeeded outcome = "ok"
	held      outcome = "held"      // contention
	canceled  outcome = "canceled"  // by the caller
	expired   outcome = "expired"   // the wait limit or deadline passed
	closed    outcome = "closed"    // the client was closed
	invalid   outcome = "invalid"   // bad name or option
	noQuorum  outcome = "no_quorum" // too few masters replied
	lost      outcome = "lost"      // the lease was lost
	failed    outcome = "failed"    // anything else
)

// errorOutcomes maps errors to outcomes. The first match wins.
var errorOutcomes = []struct {
	err     error
	outcome outcome
}{
	{redlock.ErrClosed, closed},
	{redlock.ErrInvalid, invalid},
	{context.Canceled, canceled},
	{redlock.ErrNotFenced, failed}, // even if the guard's error matches a later entry
	{redlock.ErrLeaseLost, lost},
	{redlock.ErrNoQuorum, noQuorum}, // even if the deadline also passed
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

// isFault reports whether the outcome marks a span as failed.
func (o outcome) isFault() bool {
	switch o {
	case noQuorum, lost, invalid, failed:
		return true
	default:
		return false
	}
}
