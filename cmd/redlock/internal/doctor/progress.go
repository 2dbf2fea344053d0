package doctor

import (
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
)

// progress is a line on a terminal that says what doctor is waiting for.
type progress struct {
	terminal io.Writer
	width    int // of the terminal, in columns; 0 if there is none
	shown    int // the length of the line
}

// newProgress returns a progress that writes nothing unless w is a terminal.
func newProgress(w io.Writer) *progress {
	p := &progress{terminal: w}
	if f, ok := w.(*os.File); ok {
		p.width, _, _ = term.GetSize(int(f.Fd()))
	}
	return p
}

// show replaces the line with a problem, or erases it if problem is nil.
func (p *progress) show(problem error) {
	if p.shown > 0 {
		fmt.Fprintf(p.terminal, "\r%s\r", strings.Repeat(" ", p.shown))
		p.shown = 0
	}
	if problem != nil && p.width > 0 {
		line := fmt.Sprintf("%.*s", p.width-1, "Waiting for a vote from "+cli.Escape(problem.Error())) // it must not wrap
		fmt.Fprint(p.terminal, line)
		p.shown = utf8.RuneCountInString(line)
	}
}
