package cli

import (
	"fmt"
	"io"
	"strings"
)

// PrintError prints err on a single line, unless it is nil or its message is empty.
func PrintError(w io.Writer, err error) {
	if err == nil || err.Error() == "" {
		return
	}
	line := strings.TrimPrefix(err.Error(), "redlock: ") // library errors already have the prefix
	fmt.Fprintf(w, "redlock: %s\n", Escape(strings.ReplaceAll(line, "\n", "; ")))
}

// PrintWarning prints a warning on a single line.
func PrintWarning(w io.Writer, format string, args ...any) {
	PrintError(w, fmt.Errorf("warning: "+format, args...))
}
