package script

import (
	"slices"
	"strings"

	"github.com/redquorum/locks/internal/node"
)

// maxBatch bounds the operations of a batch, so that it blocks a master for about a millisecond if all are contended.
const maxBatch = 32

var batch = fromText(strings.NewReplacer(
	"ACQUIRE_SCRIPT", asFunction(scripts[node.Mutex][node.Acquire]),
	"RELEASE_SCRIPT", asFunction(scripts[node.Mutex][node.Release]),
).Replace(files["mutex/batch"].code), nil, nil)

// isBatchable reports whether mutex/batch.lua can express op: the first attempt at a plain mutex, or its release.
func isBatchable(op *node.Op) bool {
	if op.Primitive != node.Mutex || len(op.Keys) != 1 || op.Long || op.TombstoneTTL > 0 || op.ForceTombstone {
		return false
	}
	switch t := op.Ticket; op.Kind {
	case node.Acquire:
		return op.Replaces == "" && !op.Fair && (t == nil || t.New && !t.Fair && t.Number == 0 && t.Waiter == op.Holder) &&
			(op.Lifetime == op.TTL || !op.Guard.Enabled())
	case node.Release:
		return t == nil && op.MinHold == 0 && !op.Rollback
	default:
		return false
	}
}

// NextBatch returns the longest prefix of ops that one script call can run, which is at least one operation. The names
// in a batch are distinct, so the order within it does not matter.
//
// Only operations with the restart guard share a call, as they mix hash slots anyway. Without it the master may be a
// cluster, or a proxy that would run the whole batch on the shard of its first key.
func NextBatch(ops []*node.Op) []*node.Op {
	ops = ops[:min(len(ops), maxBatch)]
	for i, op := range ops {
		if !op.Guard.Enabled() || !isBatchable(op) || !canJoinBatch(op, ops[:i]) {
			return ops[:max(i, 1)]
		}
	}
	return ops
}

// canJoinBatch reports whether op differs from the others in its name, and agrees on the shared arguments.
func canJoinBatch(op *node.Op, others []*node.Op) bool {
	for _, other := range others {
		if op.Keys[0].Lock == other.Keys[0].Lock || op.Guard != other.Guard {
			return false
		}
	}
	return true
}

// The columns of mutex/batch.lua.
var (
	acquireKeys = lookUp(keysByName, "mutex/batch", "counters, tombstone, reservations, copies, locks, queues, waiters")
	acquireArgs = lookUp(argsByName, "mutex/batch", "holder, clientMicros")
	releaseKeys = lookUp(keysByName, "mutex/batch", "locks, reservations, queues, waiters")
	releaseArgs = lookUp(argsByName, "mutex/batch", "holder")
)

// settings are the arguments that the acquires of a batch often share.
var settings = concat(lookUp(argsByName, "mutex/batch", "ttl, counterTTL, channel")...)

func haveSameSettings(a, b *node.Op) bool {
	return a.TTL == b.TTL && a.CounterTTL == b.CounterTTL && ticketOf(a).Channel == ticketOf(b).Channel
}

// addBatch appends the keys and arguments of mutex/batch.lua.
func (c *Command) addBatch(ops []*node.Op) {
	acquires, releases := make([]*node.Op, 0, maxBatch), make([]*node.Op, 0, maxBatch)
	for _, op := range ops {
		if op.Kind == node.Acquire {
			acquires = append(acquires, op)
		} else {
			releases = append(releases, op)
		}
	}
	guard := ops[0].Guard
	if len(acquires) > 0 && guard.Enabled() {
		c.add(guard.DetectedAt, guard.Record, guard.Horizon)
	}
	c.addColumns(acquireKeys, acquires)
	c.addColumns(releaseKeys, releases)
	c.endKeys()
	if n := len(acquires); n > 0 {
		withSettings := acquires
		if n > 1 && !slices.ContainsFunc(acquires, func(op *node.Op) bool { return !haveSameSettings(op, acquires[0]) }) {
			n, withSettings = -n, acquires[:1]
		}
		c.addInt(int64(n))
		c.add(guard.QuarantinePolicy())
		c.addColumns(acquireArgs, acquires)
		for _, op := range withSettings {
			settings(op, c)
		}
	}
	c.addColumns(releaseArgs, releases)
}

func (c *Command) addColumns(columns []encoder, ops []*node.Op) {
	for _, column := range columns {
		for _, op := range ops {
			column(op, c)
		}
	}
}

// ReplyError is an error reply of the server, to a command or to one operation of a batch.
type ReplyError string

func (e ReplyError) Error() string { return string(e) }

// RedisError makes go-redis recognize it as an error reply.
func (ReplyError) RedisError() {}

// DecodeBatch appends to votes one vote for each of ops, from the reply to their [Command]. failed returns the vote of
// an operation whose reply is an error.
func DecodeBatch(votes []node.Vote, ops []*node.Op, reply any, failed func(error) node.Vote) []node.Vote {
	if len(ops) == 1 {
		return append(votes, Decode(ops[0], reply))
	}
	var next [node.Release + 1]int // by kind: the index of the next reply
	for _, op := range ops {
		if op.Kind == node.Acquire {
			next[node.Release]++
		}
	}
	replies, _ := reply.([]any)
	for _, op := range ops {
		if len(replies) != len(ops) {
			votes = append(votes, unexpected(op, reply))
		} else if text, isError := replies[next[op.Kind]].(string); isError {
			votes = append(votes, failed(ReplyError(text)))
		} else {
			votes = append(votes, Decode(op, replies[next[op.Kind]]))
		}
		next[op.Kind]++
	}
	return votes
}
