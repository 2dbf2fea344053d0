package script

import "github.com/redquorum/locks/internal/node"

// An encoder appends some of an operation's keys or arguments to a command.
type encoder func(op *node.Op, w *Writer)

// concat returns an encoder that runs parts in order.
func concat(parts ...encoder) encoder {
	return func(op *node.Op, w *Writer) {
		for _, part := range parts {
			part(op, w)
		}
	}
}

// perName returns an encoder that appends one key for each name.
func perName(key func(k *node.Keys) string) encoder {
	return func(op *node.Op, w *Writer) {
		for i := range op.Keys {
			w.add(key(&op.Keys[i]))
		}
	}
}

var (
	lockKeys        = perName(func(k *node.Keys) string { return k.Lock })
	fenceKeys       = perName(func(k *node.Keys) string { return k.Fence })
	issuedKeys      = perName(func(k *node.Keys) string { return k.Issued })
	reservationKeys = perName(func(k *node.Keys) string { return k.Reservation })
	copyKeys        = perName(func(k *node.Keys) string { return k.Copies })
	queueKeys       = concat(
		perName(func(k *node.Keys) string { return k.Queue }),
		perName(func(k *node.Keys) string { return k.Waiters }),
	)
)

// guardKeys appends the keys of quarantine.lua, if the client has the restart guard. Clusters have no guard, as all
// keys of a script must be in one slot.
func guardKeys(op *node.Op, w *Writer) {
	if op.Guard.Enabled() {
		w.addInterned(op.Guard.Record, op.Guard.Horizon, op.Guard.DetectedAt)
	}
}

// tombstoneKey appends the key of the holder's tombstone, which covers all names.
func tombstoneKey(op *node.Op, w *Writer) { w.add(op.Keys[0].Tombstone(op.Holder)) }

// optionalTombstoneKey appends that key if a release may have to leave a tombstone.
func optionalTombstoneKey(op *node.Op, w *Writer) {
	if op.TombstoneTTL > 0 {
		tombstoneKey(op, w)
	}
}

func waiterArg(op *node.Op, w *Writer) { w.add(op.Ticket.Waiter) }

func raiseArgs(op *node.Op, w *Writer) {
	w.add(op.Token, op.CounterTTL.Milliseconds(), flag(op.Guard.Enabled()))
}

// extendArgs appends the arguments of an extension or a repair.
func extendArgs(op *node.Op, w *Writer) {
	w.add(op.TTL.Milliseconds(), op.Token, op.CounterTTL.Milliseconds())
	if op.Guard.Enabled() {
		w.addInterned(op.Guard.QuarantinePolicy())
		w.add(op.Lifetime.Milliseconds(), op.Floor)
	}
}

func ticketArgs(op *node.Op, w *Writer) {
	t := op.Ticket
	if t == nil {
		w.add("", "new", 0, "")
		return
	}
	w.add(t.Waiter, ticketState(t), t.Number, t.Channel)
}

func ticketState(t *node.Ticket) string {
	switch {
	case t.New:
		return "new"
	case t.Settled:
		return "settled"
	default:
		return "drawn"
	}
}

func flag(set bool) int {
	if set {
		return 1
	}
	return 0
}
