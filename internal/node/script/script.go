// Package script has the rules of all kinds of locks: one Lua script for each step. It turns an operation into the keys
// and arguments of its script, and the reply into a vote. Package redisnode runs the scripts on Redis, package memnode
// in memory.
package script

import (
	"crypto/sha1" //nolint:gosec // by which Redis knows a script
	"embed"
	"encoding/hex"
	"strings"

	"github.com/redquorum/locks/internal/node"
)

// Each script is one file, behind the files that it shares with others. Its header lists the keys, the arguments with
// their units, and all replies.
//
//go:embed lua
var files embed.FS

// Script is one step of one kind of lock in Lua: the text for EVAL, the digest for EVALSHA, and how to add its keys and
// arguments to a command.
type Script struct {
	Text   string
	Digest string
	keys   func(op *node.Op, w *Writer) // appends them to the command
	args   func(op *node.Op, w *Writer)
}

// Of returns the script of an operation, or nil if there is none.
func Of(op *node.Op) *Script {
	switch op.Kind {
	case node.Check:
		return check
	case node.Probe:
		return probe
	case node.Renew:
		return renew
	case node.ListLong:
		return listLong
	case node.CopyLong:
		return copyLong
	default:
	}
	if int(op.Primitive) >= len(scripts) {
		return nil
	}
	switch {
	case isBatchable(op):
		return batch
	case op.Replaces != "" && op.Long:
		return resumeLong
	case op.Replaces != "":
		return resume
	case op.Long:
		return longScripts[op.Primitive][op.Kind]
	}
	return scripts[op.Primitive][op.Kind]
}

// A Check is the first command on a connection, and must then have at most ten words: if the password is missing, Redis
// answers a longer command with a protocol error instead of NOAUTH.
var check = newScript("clock quarantine horizon long/index node/check", func(op *node.Op, w *Writer) {
	w.add(op.Guard.Record, op.Guard.Horizon, op.Guard.DetectedAt, op.Guard.Index)
}, func(op *node.Op, w *Writer) {
	w.add(op.Guard.QuarantinePolicy(), op.Floor, flag(op.RestartQuarantine))
	if op.Expected != "" {
		w.add(string(op.Expected), op.TTL.Milliseconds())
	}
})

var probe = newScript("quarantine node/probe", func(op *node.Op, w *Writer) {
	w.add(op.Guard.Record, op.Guard.DetectedAt)
}, func(op *node.Op, w *Writer) {
	w.add(op.Guard.QuarantinePolicy(), op.Floor)
})

var renew = newScript("clock queue renew", rooms, func(op *node.Op, w *Writer) {
	modes := [...]any{node.Mutex: "F", node.Semaphore: op.Permits, node.Reader: "R", node.Writer: "W"}
	w.add(modes[op.Primitive], op.Tickets[0].Channel)
	for _, t := range op.Tickets {
		w.add(t.Number, t.Waiter)
	}
})

var resume = newScript("clock fence horizon copies quarantine token mutex/grant mutex/resume", all(memory, gone, fences, nexts, locks, rooms, copies, func(op *node.Op, w *Writer) {
	w.add(op.Keys[0].Tombstone(op.Replaces))
}), func(op *node.Op, w *Writer) {
	grant(op, w)
	w.add(op.Replaces, op.TombstoneTTL.Milliseconds())
})

var scripts = [...]map[node.Kind]*Script{
	node.Mutex: {
		node.Acquire: newScript("clock fence horizon copies quarantine queue mutex/queue token mutex/grant mutex/acquire", all(memory, gone, fences, nexts, locks, rooms, copies), func(op *node.Op, w *Writer) {
			grant(op, w)
			w.add(mutexMode(op))
			ticketOrNone(op, w)
		}),
		node.Raise: newScript("fence mutex/raise", all(locks, fences), func(op *node.Op, w *Writer) {
			w.add(op.Holder, op.Token, op.CounterTTL.Milliseconds())
		}),
		node.Extend: newScript("clock fence horizon mutex/extend", all(locks, fences, last), lengthen),
		node.Repair: newScript("clock fence horizon mutex/repair", all(gone, locks, fences, last), lengthen),
		node.Release: newScript("clock queue mutex/queue mutex/release", all(locks, nexts, rooms, markIfAny), func(op *node.Op, w *Writer) {
			w.add(op.Holder, len(op.Keys), op.MinHold.Milliseconds(), flag(op.Rollback), op.TombstoneTTL.Milliseconds(), flag(op.ForceTombstone))
			if t := op.Ticket; t != nil {
				w.add(t.Waiter, mutexMode(op), t.Number, t.Channel)
			}
		}),
		node.Verify: newScript("mutex/verify", locks, func(op *node.Op, w *Writer) { w.add(op.Holder) }),
		node.Enqueue: newScript("clock queue copies mutex/queue mutex/enqueue", all(nexts, locks, rooms, copies), func(op *node.Op, w *Writer) {
			t := op.Ticket
			w.add(t.Waiter, mutexMode(op), state(t), t.Number, t.Channel)
		}),
		node.Inspect: newScript("clock copies mutex/inspect", all(locks, fences, rooms, copies), func(*node.Op, *Writer) {}),
		node.Dequeue: newScript("clock queue mutex/queue mutex/dequeue", all(nexts, locks, rooms), func(op *node.Op, w *Writer) { w.add(op.Ticket.Waiter) }),
	},
	node.Semaphore: single("shared/semaphore"),
	node.Reader:    single("shared/rw shared/reader"),
	node.Writer:    single("shared/rw shared/writer"),
}

// single returns the scripts of a lock that is no mutex, and so has only one name. The files in front define its holds.
func single(front string) map[node.Kind]*Script {
	steps := map[node.Kind]func(op *node.Op, w *Writer){
		node.Acquire: func(op *node.Op, w *Writer) {
			w.add(op.TTL.Milliseconds(), op.Floor, op.CounterTTL.Milliseconds())
			ticketOrNone(op, w)
			termsIfAny(op, w)
		},
		node.Raise:  func(op *node.Op, w *Writer) { w.add(op.Token, op.CounterTTL.Milliseconds()) },
		node.Extend: prolong,
		node.Repair: prolong,
		node.Release: func(op *node.Op, w *Writer) {
			w.add(op.TombstoneTTL.Milliseconds(), flag(op.ForceTombstone))
			if t := op.Ticket; t != nil {
				w.add(t.Waiter, t.Number, t.Channel)
			}
		},
		node.Verify:  func(*node.Op, *Writer) {},
		node.Inspect: func(*node.Op, *Writer) {},
		node.Enqueue: ticketOrNone,
		node.Dequeue: func(op *node.Op, w *Writer) { w.add(op.Ticket.Waiter) },
	}
	of := map[node.Kind]*Script{}
	for kind, step := range steps {
		parts, keys := "clock fence queue copies "+front, all(gone, fences, rooms, holds, copies, issued)
		switch kind {
		case node.Acquire:
			parts, keys = "quarantine horizon "+parts+" shared/issued", all(keys, memory)
		case node.Raise:
			parts, keys = parts+" shared/issued", all(keys, memory)
		case node.Extend, node.Repair:
			parts, keys = "horizon "+parts+" shared/issued", all(keys, last)
		default:
		}
		of[kind] = newScript(parts+" shared/"+strings.NewReplacer("join", "enqueue", "leave", "dequeue").Replace(kind.String()), keys, func(op *node.Op, w *Writer) {
			w.add(op.Holder, op.Permits, op.Slot, slotChoice(op))
			step(op, w)
		})
	}
	return of
}

// grant appends the arguments of mutex/grant.lua.
func grant(op *node.Op, w *Writer) {
	w.add(op.Holder, len(op.Keys), op.TTL.Milliseconds(), op.Floor, op.CounterTTL.Milliseconds(), terms(op), op.Lifetime.Milliseconds())
}

// terms returns the terms of the restart guard, or "" if it is off.
func terms(op *node.Op) string {
	if !op.Guard.Enabled() {
		return ""
	}
	return op.Guard.QuarantinePolicy()
}

// lengthen appends the arguments of Extend and Repair: the holder, then those of prolong.
func lengthen(op *node.Op, w *Writer) {
	w.add(op.Holder)
	prolong(op, w)
}

func prolong(op *node.Op, w *Writer) {
	w.add(op.TTL.Milliseconds(), op.Token, op.CounterTTL.Milliseconds())
	if op.Guard.Enabled() {
		w.add(op.Lifetime.Milliseconds())
	}
}

// termsIfAny appends what an Acquire needs for the restart guard.
func termsIfAny(op *node.Op, w *Writer) {
	if op.Guard.Enabled() {
		w.add(op.Guard.QuarantinePolicy(), op.Lifetime.Milliseconds())
	}
}

func ticketOrNone(op *node.Op, w *Writer) {
	t := op.Ticket
	if t == nil {
		w.add("", "new", 0, "")
		return
	}
	w.add(t.Waiter, state(t), t.Number, t.Channel)
}

func state(t *node.Ticket) string {
	switch {
	case t.New:
		return "new"
	case t.Settled:
		return "settled"
	default:
		return "drawn"
	}
}

// slotChoice returns ARGV[4] of semaphore.lua.
func slotChoice(op *node.Op) int {
	if op.Ranked {
		return 2
	}
	return flag(op.Exact)
}

func mutexMode(op *node.Op) string {
	if op.Fair || op.Ticket != nil && op.Ticket.Fair {
		return "F"
	}
	return "U"
}

func flag(set bool) int {
	if set {
		return 1
	}
	return 0
}

// all appends what each of the parts appends.
func all(parts ...func(op *node.Op, w *Writer)) func(op *node.Op, w *Writer) {
	return func(op *node.Op, w *Writer) {
		for _, part := range parts {
			part(op, w)
		}
	}
}

// each appends one key for each name.
func each(key func(k *node.Keys) string) func(op *node.Op, w *Writer) {
	return func(op *node.Op, w *Writer) {
		for i := range op.Keys {
			w.add(key(&op.Keys[i]))
		}
	}
}

var (
	locks  = each(func(k *node.Keys) string { return k.Lock })
	fences = each(func(k *node.Keys) string { return k.Fence })
	issued = each(func(k *node.Keys) string { return k.Issued })
	nexts  = each(func(k *node.Keys) string { return k.Reservation })
	copies = each(func(k *node.Keys) string { return k.Copies })
	rooms  = all(each(func(k *node.Keys) string { return k.Queue }), each(func(k *node.Keys) string { return k.Waiters }))
)

// holds appends the keys of the holders, for a lock that is no mutex.
func holds(op *node.Op, w *Writer) {
	k := &op.Keys[0]
	if op.Primitive == node.Semaphore {
		w.add(k.Slots, k.Expiries)
		return
	}
	w.add(k.Readers, k.Writer)
}

// last appends the key that says when the last lock on the node ends, if the client has the restart guard. Clusters
// have no guard, as all keys of a script must be in one slot.
func last(op *node.Op, w *Writer) {
	if op.Guard.Enabled() {
		w.add(op.Guard.Horizon)
	}
}

// memory appends the keys of record.lua, if the client has the restart guard.
func memory(op *node.Op, w *Writer) {
	if op.Guard.Enabled() {
		w.addInterned(op.Guard.Record, op.Guard.Horizon, op.Guard.DetectedAt)
	}
}

// gone appends the key of the holder's mark, one for all names.
func gone(op *node.Op, w *Writer) { w.add(op.Keys[0].Tombstone(op.Holder)) }

// markIfAny appends the same key if a Release may have to leave the mark.
func markIfAny(op *node.Op, w *Writer) {
	if op.TombstoneTTL > 0 {
		gone(op, w)
	}
}

// newScript joins the named files to one script.
func newScript(names string, keys, args func(op *node.Op, w *Writer)) *Script {
	return fromText(read(names), keys, args)
}

func fromText(text string, keys, args func(op *node.Op, w *Writer)) *Script {
	sum := sha1.Sum([]byte(text)) //nolint:gosec // as above
	return &Script{Text: text, Digest: hex.EncodeToString(sum[:]), keys: keys, args: args}
}

// read concatenates the named files without their comment lines, as a server that lacks a script may be sent many copies.
func read(names string) string {
	var text strings.Builder
	for name := range strings.FieldsSeq(names) {
		part, err := files.ReadFile("lua/" + name + ".lua")
		if err != nil {
			panic(err) //nolint:forbidigo // at start only: the file is embedded, or the name above is wrong
		}
		for line := range strings.Lines(string(part)) {
			if !strings.HasPrefix(line, "--") {
				text.WriteString(line)
			}
		}
	}
	return text.String()
}
