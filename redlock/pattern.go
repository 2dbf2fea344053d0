package redlock

import (
	"path"
	"strings"
)

// namePattern is a pattern for lock names, as documented at [Client.List].
type namePattern string

func (p namePattern) isValid() bool {
	_, err := path.Match(string(p), "")
	return err == nil
}

func (p namePattern) matches(name string) bool {
	// Wildcards in path.Match stop at slashes, so replace those with a code point that Unicode reserves for internal use.
	const slash = "\uFDD0"
	ok, _ := path.Match(strings.ReplaceAll(string(p), "/", slash), strings.ReplaceAll(name, "/", slash))
	return ok
}

// literalPrefix returns a prefix of every name that matches.
func (p namePattern) literalPrefix() string {
	if i := strings.IndexAny(string(p), `*?[\`); i >= 0 {
		return string(p[:i])
	}
	return string(p)
}
