package script

import "github.com/redquorum/locks/internal/node"

// Script is the Lua program for one kind of operation on one primitive.
type Script struct {
	Text   string // for EVAL
	Digest string // for EVALSHA

	keys, args encoder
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
		w.add(string(op.Expected), op.TTL.Milliseconds(), op.Lifetime.Milliseconds())
	}
})

var probe = newScript("quarantine node/probe", func(op *node.Op, w *Writer) {
	w.add(op.Guard.Record, op.Guard.Horizon, op.Guard.DetectedAt)
}, func(op *node.Op, w *Writer) {
	w.add(op.Guard.QuarantinePolicy(), op.Floor)
})

var renew = newScript("clock queue renew", queueKeys, func(op *node.Op, w *Writer) {
	modes := [...]any{node.Mutex: "F", node.Semaphore: op.Permits, node.Reader: "R", node.Writer: "W"}
	w.add(len(op.Keys), modes[op.Primitive], op.Tickets[0].Channel)
	for _, t := range op.Tickets {
		w.add(t.Number, t.Waiter)
	}
})

// scripts holds the steps of each primitive.
var scripts = [...]map[node.Kind]*Script{
	node.Mutex:     mutexScripts,
	node.Semaphore: sharedScripts("shared/semaphore"),
	node.Reader:    sharedScripts("shared/rw shared/reader"),
	node.Writer:    sharedScripts("shared/rw shared/writer"),
}
