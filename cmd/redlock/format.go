package main

import (
	"cmp"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/redquorum/locks/redlock"
)

// formatState shows StateFull as "held", because "full" would suggest that a semaphore has no permits left.
func formatState(s redlock.State) string {
	if s == redlock.StateFull {
		return "held"
	}
	return string(s)
}

func formatHolder(h redlock.Holder) string {
	name := cmp.Or(h.Label, "without a label")
	switch {
	case h.Released:
		name += ", released"
	case h.Writes:
		name += ", writing"
	}
	return name
}

func formatAge(since time.Time) string {
	if since.IsZero() {
		return "-"
	}
	return formatDuration(max(0, time.Since(since)))
}

func formatTTL(ttl time.Duration) string {
	if ttl < 0 {
		return "never"
	}
	return formatDuration(ttl)
}

// formatDuration rounds d to a precision that suits its magnitude.
func formatDuration(d time.Duration) string {
	switch {
	case d < time.Millisecond:
		return d.Round(10 * time.Microsecond).String()
	case d < time.Second:
		return d.Round(time.Millisecond).String()
	default:
		return d.Round(100 * time.Millisecond).String()
	}
}

// formatVoting describes whether a master votes, and if not, why.
func formatVoting(h redlock.NodeHealth) string {
	switch {
	case h.Err != nil:
		return "no: " + h.Err.Error()
	case h.Silent > 0:
		return "in " + formatDuration(h.Silent)
	case !h.Votes():
		return "no: it is a replica"
	default:
		return "yes"
	}
}

func writeTable(out io.Writer, rows [][]string) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	for _, row := range rows {
		cells := make([]string, len(row))
		for i, cell := range row {
			cells[i] = escape(cell)
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	return w.Flush()
}
