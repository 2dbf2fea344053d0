package script

import "github.com/redquorum/locks/internal/node"

// sharedScripts returns the steps of the semaphore, reader or writer that the named files implement: see
// shared/layout.lua.
func sharedScripts(primitive string) map[node.Kind]*Script {
	step := func(names string, keys, args encoder) *Script {
		return newScript("clock fence queue copies shared/layout "+primitive+" "+names,
			concat(tombstoneKey, fenceKeys, queueKeys, holderKeys, copyKeys, issuedKeys, keys), concat(sharedArgs, args))
	}
	none := concat()
	return map[node.Kind]*Script{
		node.Acquire: step("quarantine horizon token shared/issued shared/acquire", guardKeys, sharedAcquireArgs),
		node.Raise:   step("raise shared/issued shared/raise", guardKeys, raiseArgs),
		node.Extend:  step("horizon quarantine extend shared/issued shared/extend", guardKeys, extendArgs),
		node.Repair:  step("horizon quarantine shared/issued shared/repair", guardKeys, extendArgs),
		node.Release: step("shared/release", none, sharedReleaseArgs),
		node.Verify:  step("shared/verify", none, none),
		node.Enqueue: step("shared/enqueue", none, ticketArgs),
		node.Dequeue: step("shared/dequeue", none, waiterArg),
		node.Inspect: step("shared/inspect", none, none),
	}
}

func holderKeys(op *node.Op, w *Writer) {
	k := &op.Keys[0]
	if op.Primitive == node.Semaphore {
		w.add(k.Slots, k.Expiries)
		return
	}
	w.add(k.Readers, k.Writer)
}

func sharedArgs(op *node.Op, w *Writer) { w.add(op.Holder, op.Permits, op.Slot, slotChoice(op)) }

func sharedAcquireArgs(op *node.Op, w *Writer) {
	w.add(op.TTL.Milliseconds(), op.Floor, op.CounterTTL.Milliseconds())
	ticketArgs(op, w)
	if op.Guard.Enabled() {
		w.add(op.Guard.QuarantinePolicy(), op.Lifetime.Milliseconds())
	}
}

func sharedReleaseArgs(op *node.Op, w *Writer) {
	w.add(op.TombstoneTTL.Milliseconds(), flag(op.ForceTombstone))
	if t := op.Ticket; t != nil {
		w.add(t.Waiter, t.Number, t.Channel)
	}
}

func slotChoice(op *node.Op) int {
	switch {
	case op.Ranked:
		return slotRanked
	case op.Exact:
		return slotExact
	default:
		return slotNextFree
	}
}
