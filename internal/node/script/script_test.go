package script

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	lua "github.com/yuin/gopher-lua"

	"github.com/redquorum/locks/internal/node"
)

// Lua reports a misspelled name or a missing helper only when the line runs.
func TestScripts_UseNoUndefinedGlobals(t *testing.T) {
	all := map[string]*Script{
		"batch": batch, "check": check, "probe": probe, "renew": renew, "resume": resume,
		"long resume": resumeLong, "list": listLong, "copy": copyLong,
	}
	for p := node.Mutex; p <= node.Writer; p++ {
		for kind, s := range scripts[p] {
			all[fmt.Sprintf("%v %v", p, kind)] = s
			all[fmt.Sprintf("long %v %v", p, kind)] = longScripts[p][kind]
		}
	}
	defined := strings.Fields("KEYS ARGV redis math string ipairs pairs pcall select tonumber type unpack")
	state := lua.NewState()
	defer state.Close()
	for name, s := range all {
		f, err := state.LoadString(s.Text)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for _, global := range globalsOf(f.Proto) {
			if !slices.Contains(defined, global) {
				t.Errorf("%s uses the undefined global %s", name, global)
			}
		}
	}
}

// globalsOf returns the globals that f and its nested functions read or write.
func globalsOf(f *lua.FunctionProto) (names []string) {
	const opcodeShift, operandMask = 26, 1<<18 - 1 // gopher-lua's instruction format
	for _, instruction := range f.Code {
		if op := int(instruction >> opcodeShift); op == lua.OP_GETGLOBAL || op == lua.OP_SETGLOBAL {
			names = append(names, f.Constants[instruction&operandMask].String())
		}
	}
	for _, nested := range f.FunctionPrototypes {
		names = append(names, globalsOf(nested)...)
	}
	return names
}

func TestCheck_FitsUnauthenticatedLimit(t *testing.T) {
	op := &node.Op{Kind: node.Check, Guard: node.NewRestartGuard("", time.Minute, 0)}
	if n := len(new(Writer).Command(op, true)); n > 10 {
		t.Errorf("the command has %d words, want at most 10", n)
	}
}
