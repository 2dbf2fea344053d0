package script

import (
	"slices"
	"strings"
	"time"

	"github.com/redquorum/locks/internal/node"
)

// maxBatch bounds the operations of a batch, so that it blocks a master for about a millisecond if all are contended.
const maxBatch = 32

// The number of keys at the start of a row.
const (
	acquireKeys = 7
	releaseKeys = 4
)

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

// rowOf returns the keys and arguments of op, in the order of the columns of mutex/batch.lua.
func rowOf(op *node.Op) []any {
	k := &op.Keys[0]
	if op.Kind == node.Release {
		return []any{k.Lock, k.Reservation, k.Queue, k.Waiters, op.Holder}
	}
	return []any{
		k.Fence, k.Tombstone(op.Holder), k.Reservation, k.Copies, k.Lock, k.Queue, k.Waiters, op.Holder, op.Floor,
	}
}

// settings are the arguments that the acquires of a batch often share.
type settings struct {
	ttl, counterTTL time.Duration
	channel         string
}

func settingsOf(op *node.Op) settings {
	s := settings{ttl: op.TTL, counterTTL: op.CounterTTL}
	if op.Ticket != nil {
		s.channel = op.Ticket.Channel
	}
	return s
}

// addBatch appends the keys and arguments of mutex/batch.lua.
func (w *Writer) addBatch(ops []*node.Op) {
	acquires, releases, all := make([][]any, 0, maxBatch), make([][]any, 0, maxBatch), make([]settings, 0, maxBatch)
	for _, op := range ops {
		if row := op.Args(rowOf); op.Kind == node.Acquire {
			acquires, all = append(acquires, row), append(all, settingsOf(op))
		} else {
			releases = append(releases, row)
		}
	}
	if g := ops[0].Guard; len(acquires) > 0 && g.Enabled() {
		w.addInterned(g.DetectedAt, g.Record, g.Horizon)
	}
	w.addColumns(acquires, 0, acquireKeys)
	w.addColumns(releases, 0, releaseKeys)
	w.endKeys()
	if len(all) > 1 && !slices.ContainsFunc(all, func(s settings) bool { return s != all[0] }) {
		w.add(-len(all))
		all = all[:1]
	} else if len(all) > 0 {
		w.add(len(all))
	}
	if len(acquires) > 0 {
		w.addInterned(ops[0].Guard.QuarantinePolicy())
		w.addColumns(acquires, acquireKeys, len(acquires[0]))
	}
	for _, s := range all {
		w.add(s.ttl.Milliseconds(), s.counterTTL.Milliseconds())
		w.addInterned(s.channel)
	}
	w.addColumns(releases, releaseKeys, releaseKeys+1)
}

func (w *Writer) addColumns(rows [][]any, from, to int) {
	for column := from; column < to; column++ {
		for _, row := range rows {
			w.args = append(w.args, row[column])
		}
	}
}

// ReplyError is an error reply of the server, to a command or to one operation of a batch.
type ReplyError string

func (e ReplyError) Error() string { return string(e) }

// RedisError makes go-redis recognize it as an error reply.
func (ReplyError) RedisError() {}

// DecodeBatch appends to votes one vote for each of ops, from the reply to [Writer.Batch]. failed returns the vote of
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
