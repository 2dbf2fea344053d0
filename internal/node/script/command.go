package script

import (
	"strconv"

	"github.com/redquorum/locks/internal/node"
)

// Command is the EVAL or EVALSHA command that runs operations. Names and holders are arguments, never part of a script's
// text. A Command reuses its buffers, so encoding allocates nothing. It is not safe for concurrent use.
type Command struct {
	name, script string // "eval" and the text, or "evalsha" and the digest
	text         []byte // the keys and arguments, concatenated
	ends         []int  // where each of them ends in text
	keys         int    // how many of them are keys
}

// Set makes c the command for ops, which are one operation or a result of [NextBatch], and returns c. withText is for a
// server that may not have cached the script.
func (c *Command) Set(withText bool, ops ...*node.Op) *Command {
	s := Of(ops[0])
	*c = Command{name: "evalsha", script: s.Digest, text: c.text[:0], ends: c.ends[:0]}
	if withText {
		c.name, c.script = "eval", s.Text
	}
	if s == batch {
		c.addBatch(ops)
	} else {
		s.keys(ops[0], c)
		c.endKeys()
		s.args(ops[0], c)
	}
	return c
}

// AppendRESP appends the command to b in the Redis protocol.
func (c *Command) AppendRESP(b []byte) []byte {
	var digits [20]byte
	b = appendHeader(b, '*', 3+len(c.ends))
	b = appendBulk(b, c.name)
	b = appendBulk(b, c.script)
	b = appendBulk(b, strconv.AppendInt(digits[:0], int64(c.keys), 10))
	from := 0
	for _, to := range c.ends {
		b, from = appendBulk(b, c.text[from:to]), to
	}
	return b
}

func appendBulk[Text string | []byte](b []byte, text Text) []byte {
	return append(append(appendHeader(b, '$', len(text)), text...), "\r\n"...)
}

func appendHeader(b []byte, kind byte, length int) []byte {
	return append(strconv.AppendInt(append(b, kind), int64(length), 10), "\r\n"...)
}

// Inputs returns a copy of the script's keys and arguments.
func (c *Command) Inputs() (keys, args []string) {
	text, all, from := string(c.text), make([]string, len(c.ends)), 0
	for i, to := range c.ends {
		all[i], from = text[from:to], to
	}
	return all[:c.keys:c.keys], all[c.keys:]
}

// Words returns a copy of the command in the form that go-redis takes.
func (c *Command) Words() []any {
	keys, args := c.Inputs()
	words := append(make([]any, 0, 3+len(c.ends)), c.name, c.script, c.keys)
	for _, inputs := range [][]string{keys, args} {
		for _, input := range inputs {
			words = append(words, input)
		}
	}
	return words
}

func (c *Command) add(words ...string) {
	for _, word := range words {
		c.endWord(append(c.text, word...))
	}
}

func (c *Command) addInt(n int64) { c.endWord(strconv.AppendInt(c.text, n, 10)) }

// endWord takes c.text with one more word appended.
func (c *Command) endWord(text []byte) { c.text, c.ends = text, append(c.ends, len(text)) }

// endKeys declares all words so far as keys.
func (c *Command) endKeys() { c.keys = len(c.ends) }
