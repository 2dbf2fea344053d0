package redlock

import (
	"context"
	"time"

	"github.com/redquorum/locks/internal/witness"
)

// callHook is called when a call begins. The function that it returns is called when the call ends.
type callHook = func(ctx context.Context, c witness.Call) (ended func(l *Lease, err error))

// beginCall tells the witness, if there is one, that a call begins. ttl is that of the lease.
func (t *lockSpec) beginCall(ctx context.Context, method string, ttl time.Duration) (ended func(l *Lease, err error)) {
	if t.client == nil || t.client.config == nil || t.client.config.callHook == nil {
		return ignoreResult
	}
	c := &t.config
	return t.client.config.callHook(ctx, witness.Call{
		Method: method, Primitive: t.primitive, Name: t.name, Names: t.names, Keys: t.keys,
		Options: witness.Options{
			TTL: ttl, Wait: c.wait, Attempts: c.retry.Attempts,
			AutoExtend: c.autoExtend != nil && *c.autoExtend, ExtendInterval: c.interval,
			MaxHold: c.maxHold, MinHold: c.minHold, Fair: t.isFair(), FenceIdleTTL: c.fenceIdle, Permits: t.permits,
		},
	})
}

func ignoreResult(*Lease, error) {}
