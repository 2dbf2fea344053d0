package script

import (
	"cmp"
	"embed"
	"io/fs"
	"regexp"
	"strings"
)

//go:embed lua
var embedded embed.FS

// files has the Lua files by name, such as "mutex/acquire".
var files = func() map[string]*file {
	all := map[string]*file{}
	top, _ := fs.Glob(embedded, "lua/*.lua") // the patterns are valid, and every match can be read
	nested, _ := fs.Glob(embedded, "lua/*/*.lua")
	for _, path := range append(top, nested...) {
		text, _ := embedded.ReadFile(path)
		name := strings.TrimSuffix(strings.TrimPrefix(path, "lua/"), ".lua")
		all[name] = parseFile(name, string(text))
	}
	return all
}()

// file is a Lua file, with the inputs that it declares: see the package comment.
type file struct {
	code       string // with constants inlined, and without comment lines, as it is sent on every new connection
	uses       []use
	keys, args []encoder
	firstArg   string // the position in ARGV of its first argument; empty if it has none
}

// use lists the names that a file takes from another.
type use struct {
	file  string
	names []string
}

// argsLine matches the names of arguments, the position of the first, and that of the last unless they are optional.
var argsLine = regexp.MustCompile(`^local (.+) = unpack\(ARGV, (\d+)(, \d+)?\)`)

func parseFile(name, text string) *file {
	var f file
	var code strings.Builder
	var lists []encoder
	for line := range strings.Lines(text) {
		if !strings.HasPrefix(strings.TrimSpace(line), "--") {
			code.WriteString(line)
		}
		line = strings.TrimRight(line, "\r\n")
		if rest, ok := strings.CutPrefix(line, "-- Uses     "); ok {
			used, names, _ := strings.Cut(rest, ": ")
			f.uses = append(f.uses, use{used, strings.Split(names, ", ")})
		} else if rest, ok := strings.CutPrefix(line, "-- KEYS     "); ok {
			f.keys = lookUp(keysByName, name, rest)
		} else if rest, ok := strings.CutPrefix(line, "-- ARGV     ..., "); ok {
			lists = lookUp(argsByName, name, rest)
		} else if match := argsLine.FindStringSubmatch(line); match != nil {
			args := lookUp(argsByName, name, match[1])
			if match[3] == "" {
				args = []encoder{optional(args)}
			}
			f.args, f.firstArg = append(f.args, args...), cmp.Or(f.firstArg, match[2])
		}
	}
	f.code, f.args = inliner.Replace(code.String()), append(f.args, lists...)
	return &f
}

// lookUp returns the encoders for a list of keys or arguments in the named file.
func lookUp(byName map[string]encoder, file, list string) (found []encoder) {
	for name := range strings.SplitSeq(list, ", ") {
		if byName[name] == nil {
			mustFix(file, "encode.go does not define "+name)
		}
		found = append(found, byName[name])
	}
	return found
}

// mustFix reports a mistake in an embedded file. No input can cause one, and every test would show it.
func mustFix(file, problem string) {
	panic("script: " + file + ".lua: " + problem) //nolint:forbidigo // only during initialization
}
