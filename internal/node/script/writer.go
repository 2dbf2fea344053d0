package script

import "github.com/redquorum/locks/internal/node"

// Writer turns operations into commands, reusing one buffer for all of them. Names and holders are arguments,
// never part of a script's text. A Writer is not safe for concurrent use.
type Writer struct {
	args  []any
	boxed map[string]any // see addInterned
}

// Command returns the command that runs the operation's script. It is EVALSHA or, if withText is set, EVAL for a
// server that has not cached the script. The command is valid until the next call.
func (w *Writer) Command(op *node.Op, withText bool) []any { return w.Batch([]*node.Op{op}, withText) }

// Batch is like [Writer.Command] for a result of [NextBatch].
func (w *Writer) Batch(ops []*node.Op, withText bool) []any {
	s := Of(ops[0])
	w.args = w.args[:0]
	if withText {
		w.add("eval", s.Text)
	} else {
		w.addInterned("evalsha", s.Digest)
	}
	w.add(nil) // for endKeys
	if s == batch {
		w.addBatch(ops)
	} else {
		s.keys(ops[0], w)
		w.endKeys()
		s.args(ops[0], w)
	}
	return w.args
}

// endKeys declares everything that follows the script so far as its keys.
func (w *Writer) endKeys() { w.args[2] = len(w.args) - 3 }

// addInterned is add for the few strings that recur in a client's commands. It allocates their interface values once.
func (w *Writer) addInterned(values ...string) {
	if w.boxed == nil {
		w.boxed = map[string]any{}
	}
	for _, s := range values {
		arg, ok := w.boxed[s]
		if !ok {
			arg = s
			w.boxed[s] = arg
		}
		w.add(arg)
	}
}

func (w *Writer) add(args ...any) { w.args = append(w.args, args...) }

// dropIfEmpty removes the last argument if it is an empty string, and reports whether it was.
func (w *Writer) dropIfEmpty() bool {
	last := len(w.args) - 1
	if w.args[last] != "" {
		return false
	}
	w.args = w.args[:last]
	return true
}

// Split returns the keys and arguments that a command gives to its script.
func Split(command []any) (keys, args []any) {
	n, _ := command[2].(int) // set by endKeys
	return command[3 : 3+n], command[3+n:]
}
