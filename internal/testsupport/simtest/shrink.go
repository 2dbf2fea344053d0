package simtest

import (
	"encoding/json"
	"slices"
)

// mostTries limits how many smaller plans are tried.
const mostTries = 1000

// Shrink removes everything from a plan that it does not need to fail.
func Shrink(p *Plan, fails func(p *Plan) bool) *Plan {
	tries := 0
	for smaller := true; smaller; {
		smaller = false
		for _, cut := range cuts(p) {
			q := p.clone()
			if !cut(q) {
				continue
			}
			tries++
			if tries > mostTries {
				return p
			}
			if fails(q) {
				p, smaller = q, true
			}
		}
	}
	return p
}

// Thin removes parts of a plan. Each byte of choice stands for one part.
func (p *Plan) Thin(choice []byte) *Plan {
	p = p.clone()
	for _, c := range choice {
		all := cuts(p)
		all[int(c)%len(all)](p)
	}
	return p
}

// clone returns a copy that shares nothing with p.
func (p *Plan) clone() *Plan {
	var q Plan
	text, err := json.Marshal(p)
	if err == nil {
		err = json.Unmarshal(text, &q)
	}
	if err != nil {
		panic(err) // cannot happen, as a plan is plain data
	}
	return &q
}

// cut removes a part of a plan. It returns false if this part is not there. Clients and callers keep their numbers, as
// the plan's random numbers depend on these.
type cut func(p *Plan) bool

// cuts returns all parts that could be removed. Large parts come first. Within each kind, the last part comes first, so
// that the others keep their places.
func cuts(p *Plan) (cuts []cut) {
	for i := range slices.Backward(p.Clients) {
		cuts = append(cuts, func(p *Plan) bool { return reset(&p.Clients[i].Callers) })
	}
	for i := range slices.Backward(p.Faults) {
		cuts = append(cuts, func(p *Plan) bool { p.Faults = slices.Delete(p.Faults, i, i+1); return true })
	}
	cuts = append(cuts, func(p *Plan) bool { return reset(&p.Loss) }, func(p *Plan) bool { return reset(&p.Ahead) })
	for i, c := range p.Clients {
		for j, visits := range c.Callers {
			cuts = append(cuts, func(p *Plan) bool { return j < len(p.Clients[i].Callers) && reset(&p.Clients[i].Callers[j]) })
			for k := range slices.Backward(visits) {
				cuts = append(cuts, visitCuts(i, j, k, len(visits[k].Acts))...)
			}
		}
		cuts = append(cuts, func(p *Plan) bool { return reset(&p.Clients[i].Deaf) }, func(p *Plan) bool { return reset(&p.Clients[i].Closes) },
			func(p *Plan) bool { return reset(&p.Clients[i].Ahead) }, func(p *Plan) bool { return reset(&p.Clients[i].Hurry) },
			func(p *Plan) bool { return reset(&p.Clients[i].Fewer) })
	}
	return cuts
}

// visitCuts returns the parts of one visit.
func visitCuts(client, caller, visit, acts int) (cuts []cut) {
	visits := func(p *Plan) *Caller {
		if caller >= len(p.Clients[client].Callers) || visit >= len(p.Clients[client].Callers[caller]) {
			return nil
		}
		return &p.Clients[client].Callers[caller]
	}
	of := func(change func(v *Visit) bool) cut {
		return func(p *Plan) bool {
			c := visits(p)
			return c != nil && change(&(*c)[visit])
		}
	}
	cuts = append(cuts, func(p *Plan) bool {
		c := visits(p)
		if c != nil {
			*c = slices.Delete(*c, visit, visit+1)
		}
		return c != nil
	})
	for i := acts - 1; i >= 0; i-- {
		cuts = append(cuts, of(func(v *Visit) bool {
			if i < len(v.Acts) {
				v.Acts = slices.Delete(v.Acts, i, i+1)
				return true
			}
			return false
		}))
	}
	return append(cuts, of(func(v *Visit) bool { return reset(&v.Extend) }), of(func(v *Visit) bool { return reset(&v.Forget) }),
		of(func(v *Visit) bool { return reset(&v.Least) }), of(func(v *Visit) bool { return reset(&v.Most) }),
		of(func(v *Visit) bool { return reset(&v.Tries) }), of(func(v *Visit) bool { return reset(&v.Do) }),
		of(func(v *Visit) bool { return reset(&v.Force) }))
}

// reset sets a field to its zero value. It returns false if the field had this value already.
func reset[T any](field *T) bool {
	var zero T
	before, _ := json.Marshal(field)
	*field = zero
	after, _ := json.Marshal(field)
	return !slices.Equal(before, after)
}
