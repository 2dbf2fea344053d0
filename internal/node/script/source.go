package script

import (
	"crypto/sha1" //nolint:gosec // Redis identifies scripts by SHA-1
	"embed"
	"encoding/hex"
	"strings"
)

//go:embed lua
var files embed.FS

// newScript builds a script from a space-separated list of files.
func newScript(names string, keys, args encoder) *Script {
	return fromText(source(names), keys, args)
}

func fromText(text string, keys, args encoder) *Script {
	sum := sha1.Sum([]byte(text)) //nolint:gosec // Redis identifies scripts by SHA-1
	return &Script{Text: text, Digest: hex.EncodeToString(sum[:]), keys: keys, args: args}
}

// source concatenates the named files and inlines their constants. It drops comment lines, because every connection
// sends the text of each script that it uses.
func source(names string) string {
	var text strings.Builder
	for name := range strings.FieldsSeq(names) {
		part, err := files.ReadFile("lua/" + name + ".lua")
		if err != nil {
			panic(err) //nolint:forbidigo // only during initialization, if the name of an embedded file is misspelled
		}
		for line := range strings.Lines(string(part)) {
			if !strings.HasPrefix(strings.TrimSpace(line), "--") {
				text.WriteString(line)
			}
		}
	}
	return inliner.Replace(text.String())
}

// asFunction turns a script into a Lua function of its keys and arguments.
func asFunction(s *Script) string { return "function(KEYS, ARGV)\n" + s.Text + "end\n" }
