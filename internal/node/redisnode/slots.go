package redisnode

import (
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/redis/go-redis/v9"

	"github.com/redquorum/locks/internal/node"
)

// slotSamples is the number of lock names with which a login tells a whole cluster from one of its shards.
const slotSamples = 32

// ErrShard describes a master whose [SlotMode] is [SomeSlots].
var ErrShard = errors.New("it is one shard of a Redis Cluster: use redis+cluster:// or a cluster client")

// SlotMode describes how a master restricts the keys of a script.
type SlotMode int32

// The slot modes.
const (
	NoSlots   SlotMode = iota // a script may combine any of the client's keys; assumed before the first login
	AllSlots                  // it serves every hash slot, but only one per script
	SomeSlots                 // it redirects some hash slots to other servers
)

// SlotMode returns the mode found by the last login. It is [AllSlots] for a wrapped client, which may be a cluster
// client.
func (n *Node) SlotMode() SlotMode {
	if n.client != nil {
		return AllSlots
	}
	return SlotMode(n.slotMode.Load())
}

// FoundSlots reports whether a login has found a master in mode [AllSlots]. From then on the restart guard is off on
// all masters, because its keys are not in the slots of the locks.
func (r *ServerRegistry) FoundSlots() bool { return r.unguarded.Load() != nil }

// sampleKey returns a key of an arbitrary lock. If the prefix has a hash tag, all such keys share a slot with those of
// the restart guard, which then works on any master.
func (r *ServerRegistry) sampleKey(i int) string {
	keys, _ := node.NewKeys(r.Prefix, strconv.Itoa(i)) // fails only for a prefix that allows no name
	return keys.Fence
}

// probeKeys queues a script that only declares keys. Managed services need not reveal in INFO that they check slots,
// and may allow plain commands across slots.
func probeKeys(ctx context.Context, p redis.Pipeliner, keys ...string) *redis.Cmd {
	return p.Eval(ctx, "return 1", keys)
}

// probeSamples runs probeKeys for each of several locks. A shard of a cluster redirects some of them.
func (r *ServerRegistry) probeSamples(ctx context.Context, p redis.Pipeliner) ([]redis.Cmder, error) {
	for i := range slotSamples {
		probeKeys(ctx, p, r.sampleKey(i))
	}
	return p.Exec(ctx)
}

func isMoved(c redis.Cmder) bool { return FaultOf(c.Err()) == Moved }

// detectSlots sets the slot mode of n. crossErr is the result of probeKeys for keys of several locks.
func (r *ServerRegistry) detectSlots(ctx context.Context, conn *redis.Conn, n *Node, crossErr error) error {
	if crossErr != nil && !isServerError(crossErr) {
		return crossErr
	}
	if FaultOf(crossErr) != CrossSlot {
		n.slotMode.Store(int32(NoSlots))
		return nil
	}
	if n.SlotMode() == AllSlots { // a sample could hang on a shard that is down
		return nil
	}
	replies, err := r.probeSamples(ctx, conn.Pipeline())
	if slices.ContainsFunc(replies, isMoved) {
		n.slotMode.Store(int32(SomeSlots))
		return nil
	}
	served := slices.ContainsFunc(replies, func(c redis.Cmder) bool { return c.Err() == nil })
	if replied, permanent := classifyError(err); err != nil && (!replied || !served && !permanent) {
		return err
	}
	n.slotMode.Store(int32(AllSlots))
	if r.unguarded.CompareAndSwap(nil, node.NewRestartGuard(r.Prefix, 0, 0)) {
		r.reportUnguarded(n, ErrSlots)
	}
	return nil
}

// adaptToSlots returns op as it must be sent over c: without the restart guard once [ServerRegistry.FoundSlots] holds.
// This cannot be decided earlier, as the first operations are queued before the first login.
func adaptToSlots(c conn, op *node.Op) *node.Op {
	own, ok := c.(*nodeConn)
	if !ok || !own.node.registry.FoundSlots() || !op.Guard.Enabled() && !op.Long {
		return op
	}
	plain := *op
	plain.Guard, plain.Long = own.node.registry.unguarded.Load(), false
	return &plain
}
