package faults_test

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"testing"
)

// table is what happened, in the order of faults, kinds of locks and spreads.
type table struct {
	mu    sync.Mutex
	cells map[string]promise
}

func (tb *table) add(fault, primitive string, s spread, p promise) {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	if tb.cells == nil {
		tb.cells = map[string]promise{}
	}
	tb.cells[fault+primitive+s.String()] = p
}

const preface = `# Fault matrix

` + "`make soak`" + ` generates this page. It injects each fault into real masters while a lock of every kind is held, then tries
to acquire a new one. "2 of 5" means that two of five masters are affected. Locking resumes after the fault ends and any
quarantine expires.

- **works:** nobody notices. Under a minority fault, exactly one of two competing clients gets a free lock.
- **held only:** held locks go on, but no new ones are granted.
- **stops:** held locks are lost, and no new ones are granted.

`

const footnote = `
† The other columns have the restart guard. Without it, a holder must [reclaim](guarantees.md#restarts-without-the-restart-guard)
its lock in time, or a rival can get it too.
`

// write writes the table. Kinds of locks with the same row share it.
func (tb *table) write(t *testing.T, file string) {
	t.Helper()
	if t.Failed() {
		return
	}
	var text strings.Builder
	text.WriteString(preface + "| a master … |")
	for _, s := range spreads {
		fmt.Fprintf(&text, " %s |", s)
	}
	text.WriteString("\n" + strings.Repeat("|---", 1+len(spreads)) + "|\n")
	for _, f := range faults {
		rows := map[string][]string{}
		var order []string
		for _, p := range primitives {
			row := ""
			for _, s := range spreads {
				cell := tb.cells[f.name+p.name+s.String()]
				if f.forgets && !s.guarded {
					cell += " †"
				}
				row += fmt.Sprintf(" %s |", cell)
			}
			if rows[row] == nil {
				order = append(order, row)
			}
			rows[row] = append(rows[row], p.name)
		}
		fmt.Fprintf(&text, "| %s |%s\n", f.name, order[0])
		for _, row := range order[1:] {
			fmt.Fprintf(&text, "| %s (%s) |%s\n", f.name, strings.Join(rows[row], " and "), row)
		}
	}
	if err := os.WriteFile(file, []byte(text.String()+footnote), 0o644); err != nil {
		t.Fatal(err)
	}
}
