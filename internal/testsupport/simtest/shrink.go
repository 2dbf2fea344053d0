package simtest

import (
	"encoding/json"
	"slices"
)

// maxShrinkRuns bounds the number of candidates that Shrink tries.
const maxShrinkRuns = 1000

// Shrink greedily removes parts of p while fails reports true, and returns the smallest failing plan found.
func Shrink(p *Plan, fails func(p *Plan) bool) *Plan {
	tries := 0
	for smaller := true; smaller; {
		smaller = false
		for _, reduce := range reductions(p) {
			q := p.clone()
			if !reduce(q) {
				continue
			}
			tries++
			if tries > maxShrinkRuns {
				return p
			}
			if fails(q) {
				p, smaller = q, true
			}
		}
	}
	return p
}

// Reduce returns a copy of p with one reduction applied for each byte of choice.
func (p *Plan) Reduce(choice []byte) *Plan {
	p = p.clone()
	for _, c := range choice {
		all := reductions(p)
		all[int(c)%len(all)](p)
	}
	return p
}

// clone returns a deep copy of p.
func (p *Plan) clone() *Plan {
	var q Plan
	text, err := json.Marshal(p)
	if err == nil {
		err = json.Unmarshal(text, &q)
	}
	if err != nil {
		panic(err) // unreachable: a plan is plain data
	}
	return &q
}

// A reduction removes one part of a plan and reports whether it was present. Clients and callers keep their indexes, on
// which the random numbers depend.
type reduction func(p *Plan) bool

// reductions returns the reductions of p, largest first. Slice elements are removed back to front, so that the
// remaining indexes stay valid.
func reductions(p *Plan) (all []reduction) {
	for i := range slices.Backward(p.Clients) {
		all = append(all,
			func(p *Plan) bool { return reset(&p.Clients[i].Callers) })
	}
	for i := range slices.Backward(p.Faults) {
		all = append(all, func(p *Plan) bool { p.Faults = slices.Delete(p.Faults, i, i+1); return true })
	}
	all = append(all,
		func(p *Plan) bool { return reset(&p.Loss) },
		func(p *Plan) bool { return reset(&p.Roster) },
		func(p *Plan) bool { return reset(&p.Offsets) })
	for i, c := range p.Clients {
		for j, tasks := range c.Callers {
			all = append(all, func(p *Plan) bool { return j < len(p.Clients[i].Callers) && reset(&p.Clients[i].Callers[j]) })
			for k := range slices.Backward(tasks) {
				all = append(all, taskReductions(i, j, k, len(tasks[k].Actions))...)
			}
		}
		all = append(all,
			func(p *Plan) bool { return reset(&p.Clients[i].NoPubSub) },
			func(p *Plan) bool { return reset(&p.Clients[i].CloseAt) },
			func(p *Plan) bool { return reset(&p.Clients[i].Offset) },
			func(p *Plan) bool { return reset(&p.Clients[i].CloseTimeout) },
			func(p *Plan) bool { return reset(&p.Clients[i].OmitsLastNode) })
	}
	return all
}

// taskReductions returns the reductions of one task.
func taskReductions(client, caller, index, actions int) (all []reduction) {
	tasks := func(p *Plan) *Caller {
		if caller >= len(p.Clients[client].Callers) || index >= len(p.Clients[client].Callers[caller]) {
			return nil
		}
		return &p.Clients[client].Callers[caller]
	}
	of := func(change func(task *Task) bool) reduction {
		return func(p *Plan) bool {
			c := tasks(p)
			return c != nil && change(&(*c)[index])
		}
	}
	all = append(all, func(p *Plan) bool {
		c := tasks(p)
		if c != nil {
			*c = slices.Delete(*c, index, index+1)
		}
		return c != nil
	})
	for i := actions - 1; i >= 0; i-- {
		all = append(all, of(func(task *Task) bool {
			if i < len(task.Actions) {
				task.Actions = slices.Delete(task.Actions, i, i+1)
				return true
			}
			return false
		}))
	}
	return append(all,
		of(func(task *Task) bool { return reset(&task.Extend) }),
		of(func(task *Task) bool { return reset(&task.Abandon) }),
		of(func(task *Task) bool { return reset(&task.MinHold) }),
		of(func(task *Task) bool { return reset(&task.MaxHold) }),
		of(func(task *Task) bool { return reset(&task.Tries) }),
		of(func(task *Task) bool { return reset(&task.Do) }),
		of(func(task *Task) bool { return reset(&task.Force) }))
}

// reset zeroes a field and reports whether that changed it.
func reset[T any](field *T) bool {
	var zero T
	before, _ := json.Marshal(field)
	*field = zero
	after, _ := json.Marshal(field)
	return !slices.Equal(before, after)
}
