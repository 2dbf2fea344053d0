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

// store is what the locks protect: counters, which holders read, and later write back one higher. Each name has two of
// them. One is guarded by fencing tokens. The other is not, and its holders only check that their lease is still valid.
type store struct {
	guard      *fencing.MemoryGuard
	counters   map[register]int
	increments []porcupine.Operation
}

type register struct {
	name   string
	kind   node.Primitive // other kinds of locks can be held at the same time; this does not matter for a fenced register
	fenced bool
}

// increment is a read and the write that follows.
type increment struct {
	*acquisition
	reg   register
	at    time.Duration
	value int
}

// beginIncrement begins to change a register. It returns false if the store refuses this.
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

// commitIncrement ends the change, unless the store refuses this.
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

// admits asks the guard. If the register has none, it asks whether the lease is still valid. The caller holds mu.
func (h *History) admits(inc increment) bool {
	if inc.reg.fenced {
		return h.store.guard.Check(context.Background(), inc.reg.name, inc.token) == nil
	}
	return inc.lease.Validity() > 0 && !inc.unprotected
}

// counterModel is the model of the registers: every change has read what the one before it wrote.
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

// checkStore checks that the changes of each register could have been made one after the other.
func (h *History) checkStore() {
	if !porcupine.CheckOperations(counterModel, h.store.increments) {
		h.violatef("a counter was changed by two holders at a time")
	}
}

// Visualize writes an HTML page with the changes of the store.
func (h *History) Visualize(w io.Writer) error {
	_, info := porcupine.CheckOperationsVerbose(counterModel, slices.Clone(h.store.increments), time.Second)
	return porcupine.Visualize(counterModel, info, w)
}
