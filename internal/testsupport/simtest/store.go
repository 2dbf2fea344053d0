package simtest

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/redquorum/locks/fencing"
	"github.com/redquorum/locks/internal/node"
)

// A store is the resource that the locks protect. Each name has two counters, which holders increment non-atomically.
// One is guarded by fencing tokens; for the other, holders only check that their lease is valid.
type store struct {
	guard      *fencing.MemoryGuard
	counters   map[register]int
	increments []porcupine.Operation
}

type register struct {
	name   string
	kind   node.Primitive // unfenced only, since locks of different kinds do not exclude each other
	fenced bool
}

// An increment is a read-modify-write of a register.
type increment struct {
	*acquisition
	reg   register
	at    time.Duration
	value int
}

// beginIncrement reads a register and reports whether the store admitted the read.
func (h *History) beginIncrement(a *acquisition, fenced bool) (increment, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	inc := increment{acquisition: a, reg: register{name: a.lock.Names[0], fenced: fenced}, at: h.now()}
	if !fenced {
		inc.reg.kind = keyFamily(a.lock.Kind)
	}
	inc.value = h.store.counters[inc.reg]
	return inc, h.admits(inc)
}

// commitIncrement writes the incremented value if the store still admits the holder.
func (h *History) commitIncrement(inc increment) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.admits(inc) {
		return
	}
	h.store.counters[inc.reg] = inc.value + 1
	h.store.increments = append(h.store.increments, porcupine.Operation{
		ClientId: inc.client, Input: inc.reg, Output: inc.value, Call: int64(inc.at), Return: int64(h.now()),
	})
}

// admits checks the fencing token or, for an unfenced register, the validity of the lease. The caller holds mu.
func (h *History) admits(inc increment) bool {
	if inc.reg.fenced {
		return h.store.guard.Check(context.Background(), inc.reg.name, inc.token) == nil
	}
	return inc.lease.Validity() > 0 && !inc.unprotected
}

// counterModel specifies a register: each increment reads what the previous one wrote.
var counterModel = porcupine.Model{
	Partition: func(history []porcupine.Operation) (parts [][]porcupine.Operation) {
		by := map[register]int{}
		for _, o := range history {
			reg, _ := o.Input.(register)
			i, ok := by[reg]
			if !ok {
				i = len(parts)
				by[reg], parts = i, append(parts, nil)
			}
			parts[i] = append(parts[i], o)
		}
		return parts
	},
	Init: func() any { return 0 },
	Step: func(state, _, output any) (bool, any) {
		n, _ := state.(int)
		return output == state, n + 1
	},
}

// checkStore checks that the increments of each register are linearizable.
func (h *History) checkStore() {
	if !porcupine.CheckOperations(counterModel, h.store.increments) {
		h.violatef("a counter was changed by two holders at a time")
	}
}

// Visualize writes an HTML page that shows the linearization of the store's increments.
func (h *History) Visualize(w io.Writer) error {
	_, info := porcupine.CheckOperationsVerbose(counterModel, slices.Clone(h.store.increments), time.Second)
	return porcupine.Visualize(counterModel, info, w)
}
