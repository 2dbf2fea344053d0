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
	w.add(string(op.Expected), len(op.Page.Entries))
	for _, e := range op.Page.Entries {
		w.add(e.Hold, e.Remaining.Milliseconds())
	}
})

// longScripts replaces scripts for long locks, so that other locks do not pay for the index.
var longScripts = func() (long [len(scripts)]map[node.Kind]*Script) {
	for p, steps := range scripts {
		long[p] = maps.Clone(steps)
		for _, kind := range []node.Kind{node.Acquire, node.Raise, node.Extend, node.Repair, node.Verify} {
			long[p][kind] = withIndex(steps[kind], "long/update")
		}
		long[p][node.Release] = withIndex(steps[node.Release], "long/release")
	}
	return long
}()

var resumeLong = withIndex(resume, "long/update")

// withIndex wraps step in the named file, which maintains the index: see long/step.lua.
func withIndex(step *Script, name string) *Script {
	text := "local step = " + asFunction(step) + source("clock copies long/index long/step "+name)
	return fromText(text, concat(step.keys, indexKeys, copyKeys), concat(indexArgs, step.args))
}

// numIndexKeys is the number of keys that indexKeys appends.
const numIndexKeys = 3

func indexKeys(op *node.Op, w *Writer) { w.add(op.Guard.Record, op.Guard.Index, op.Guard.Released) }

func indexArgs(op *node.Op, w *Writer) {
	keys, _ := Split(w.args)
	stepKeys := len(keys) - numIndexKeys - len(op.Keys)
	w.add(stepKeys, len(op.Keys), holdMode(op), max(op.TTL, op.MinHold).Milliseconds())
}

// holdMode returns the mode argument of long/step.lua.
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
