package script

import (
	"maps"

	"github.com/redquorum/locks/internal/node"
)

var listLong = newScript("clock long/list", func(op *node.Op, w *Writer) {
	w.add(op.Guard.Record, op.Guard.Index)
}, func(op *node.Op, w *Writer) {
	w.add(op.Page.Next)
})

var copyLong = newScript("clock long/index long/copy", func(op *node.Op, w *Writer) {
	w.add(op.Guard.Record, op.Guard.Index, op.Guard.Released, op.Guard.Copying)
	for _, e := range op.Page.Entries {
		w.add(e.Key)
	}
}, func(op *node.Op, w *Writer) {
	w.add(string(op.Expected))
	for _, e := range op.Page.Entries {
		w.add(e.Hold, e.Remaining.Milliseconds())
	}
})

// longScripts replaces scripts for long locks, so that other locks do not pay for the index.
var longScripts = func() (long [len(scripts)]map[node.Kind]*Script) {
	for p, steps := range scripts {
		long[p] = maps.Clone(steps)
		for _, kind := range []node.Kind{node.Acquire, node.Raise, node.Extend, node.Repair, node.Verify} {
			long[p][kind] = indexed(steps[kind], "long/update")
		}
		long[p][node.Release] = indexed(steps[node.Release], "long/release")
	}
	return long
}()

var resumeLong = indexed(resume, "long/update")

// indexed wraps step in the named file, which maintains the index: see long/step.lua.
func indexed(step *Script, name string) *Script {
	text := read("clock copies long/index long/step") + "local function step()\n" + step.Text + "end\n" + read(name)
	return fromText(text, all(step.keys, copies, func(op *node.Op, w *Writer) {
		w.add(op.Guard.Record, op.Guard.Index, op.Guard.Released)
	}), all(step.args, func(op *node.Op, w *Writer) {
		w.add(len(op.Keys), holdMode(op), max(op.TTL, op.MinHold).Milliseconds())
	}))
}

// holdMode returns the MODE argument of long/step.lua.
func holdMode(op *node.Op) any {
	switch {
	case op.Primitive == node.Reader:
		return "R"
	case op.Primitive != node.Semaphore:
		return "W"
	case op.Kind == node.Acquire:
		return -1
	default:
		return op.Slot
	}
}
