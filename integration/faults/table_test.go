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
to acquire a new one. Under a minority fault, two clients also compete for a free lock, and exactly one must get it.
"2 of 5" means that two of five masters are affected. Locking resumes after the fault ends and any quarantine expires.

`

// write writes the table. Kinds of locks with the same row share it.
func (tb *table) write(t *testing.T, file string) {
	t.Helper()
	if t.Failed() {
		return
	}
	var text strings.Builder
	text.WriteString(preface + "| a master … | |")
	for _, s := range spreads {
		fmt.Fprintf(&text, " %s |", s)
	}
	text.WriteString("\n" + strings.Repeat("|---", 2+len(spreads)) + "|\n")
	for _, f := range faults {
		rows := map[string][]string{}
		var order []string
		for _, p := range primitives {
			row := ""
			for _, s := range spreads {
				row += fmt.Sprintf(" %s |", tb.cells[f.name+p.name+s.String()])
			}
			if rows[row] == nil {
				order = append(order, row)
			}
			rows[row] = append(rows[row], p.name)
		}
		for _, row := range order {
			who := strings.Join(rows[row], ", ")
			if len(order) == 1 {
				who = "every kind of lock"
			}
			fmt.Fprintf(&text, "| %s | %s |%s\n", f.name, who, row)
		}
	}
	if err := os.WriteFile(file, []byte(text.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}
