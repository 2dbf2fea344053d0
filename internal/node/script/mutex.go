package script

import "github.com/redquorum/locks/internal/node"

var mutexScripts = map[node.Kind]*Script{
	node.Acquire: newScript("clock fence horizon copies quarantine queue mutex/queue token mutex/grant mutex/acquire",
		grantKeys, concat(grantArgs, modeArg, ticketArgs)),
	node.Raise: newScript("fence raise mutex/raise",
		concat(lockKeys, fenceKeys, guardKeys), concat(holderArg, namesArg, raiseArgs)),
	node.Extend: newScript("clock fence horizon quarantine extend mutex/extend",
		concat(lockKeys, fenceKeys, guardKeys), concat(holderArg, namesArg, extendArgs)),
	node.Repair: newScript("clock fence horizon quarantine mutex/repair",
		concat(tombstoneKey, lockKeys, fenceKeys, guardKeys), concat(holderArg, namesArg, extendArgs)),
	node.Release: newScript("clock queue mutex/queue mutex/release",
		concat(lockKeys, reservationKeys, queueKeys, optionalTombstoneKey), mutexReleaseArgs),
	node.Verify: newScript("mutex/verify",
		lockKeys, concat(holderArg, namesArg)),
	node.Enqueue: newScript("clock queue copies mutex/queue mutex/enqueue",
		concat(reservationKeys, lockKeys, queueKeys, copyKeys), concat(namesArg, modeArg, ticketArgs)),
	node.Dequeue: newScript("clock queue mutex/queue mutex/dequeue",
		concat(reservationKeys, lockKeys, queueKeys), concat(namesArg, waiterArg)),
	node.Inspect: newScript("clock copies mutex/inspect",
		concat(lockKeys, fenceKeys, queueKeys, copyKeys), namesArg),
}

var resume = newScript("clock fence horizon copies quarantine token long/index mutex/grant mutex/resume",
	concat(grantKeys, detachedKeys),
	concat(grantArgs, func(op *node.Op, w *Writer) { w.add(op.Replaces, op.TombstoneTTL.Milliseconds()) }))

// detachedKeys appends the keys that mutex/resume.lua needs besides those of a grant.
func detachedKeys(op *node.Op, w *Writer) {
	w.add(op.Keys[0].Tombstone(op.Replaces))
	if op.Guard.Enabled() {
		w.add(op.Guard.Index)
	}
}

// grantKeys appends the keys of mutex/grant.lua.
var grantKeys = concat(guardKeys, tombstoneKey, fenceKeys, reservationKeys, lockKeys, queueKeys, copyKeys)

// grantArgs appends the arguments of mutex/grant.lua.
func grantArgs(op *node.Op, w *Writer) {
	w.add(op.Holder, len(op.Keys), op.TTL.Milliseconds(), op.Floor, op.CounterTTL.Milliseconds())
	w.add(op.Guard.QuarantinePolicy(), op.Lifetime.Milliseconds())
}

func mutexReleaseArgs(op *node.Op, w *Writer) {
	w.add(op.Holder, len(op.Keys), op.MinHold.Milliseconds(), flag(op.Rollback))
	w.add(op.TombstoneTTL.Milliseconds(), flag(op.ForceTombstone))
	if t := op.Ticket; t != nil {
		w.add(t.Waiter, mutexMode(op), t.Number, t.Channel)
	}
}

func holderArg(op *node.Op, w *Writer) { w.add(op.Holder) }
func namesArg(op *node.Op, w *Writer)  { w.add(len(op.Keys)) }
func modeArg(op *node.Op, w *Writer)   { w.add(mutexMode(op)) }

func mutexMode(op *node.Op) string {
	if op.Fair || op.Ticket != nil && op.Ticket.Fair {
		return "F"
	}
	return "U"
}
