package node

import "sync"

// ArgCache holds the script arguments of one [Op], so that they are built once for all nodes. It is safe for concurrent
// use.
type ArgCache struct {
	once sync.Once
	args []any
}

// Args returns build(op), from op.Cache if there is one. The caller must not modify the result.
func (op *Op) Args(build func(*Op) []any) []any {
	c := op.Cache
	if c == nil {
		return build(op)
	}
	c.once.Do(func() { c.args = build(op) })
	return c.args
}
