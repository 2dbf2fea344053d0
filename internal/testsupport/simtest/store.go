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
	guard    *fencing.MemoryGuard
	counters map[register]int
	changes  []porcupine.Operation
}

type register struct {
	name   string
	kind   node.Primitive // other kinds of locks can be held at the same time; this does not matter for a fenced register
	fenced bool
}

// change is a read and the write that follows.
type change struct {
	*stay
	reg register
	at  time.Duration
	saw int
}

// read begins to change a register. It returns false if the store refuses this.
func (h *History) read(s *stay, fenced bool) (change, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	c := change{stay: s, reg: register{name: s.lock.Names[0], fenced: fenced}, at: h.now()}
	if !fenced {
		c.reg.kind = family(s.lock.Kind)
	}
	c.saw = h.store.counters[c.reg]
	return c, h.admits(c)
}

// write ends the change, unless the store refuses this.
func (h *History) write(c change) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.admits(c) {
		return
	}
	h.store.counters[c.reg] = c.saw + 1
	h.store.changes = append(h.store.changes, porcupine.Operation{
		ClientId: c.client, Input: c.reg, Output: c.saw, Call: int64(c.at), Return: int64(h.now()),
	})
}

// admits asks the guard. If the register has none, it asks whether the lease is still valid. The caller holds mu.
func (h *History) admits(c change) bool {
	if c.reg.fenced {
		return h.store.guard.Check(context.Background(), c.reg.name, c.token) == nil
	}
	return c.lease.Validity() > 0 && !c.unprotected
}

// counting is the model of the registers: every change has read what the one before it wrote.
var counting = porcupine.Model{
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
	if !porcupine.CheckOperations(counting, h.store.changes) {
		h.wrong("a counter was changed by two holders at a time")
	}
}

// Visualize writes an HTML page with the changes of the store.
func (h *History) Visualize(w io.Writer) error {
	_, info := porcupine.CheckOperationsVerbose(counting, slices.Clone(h.store.changes), time.Second)
	return porcupine.Visualize(counting, info, w)
}
