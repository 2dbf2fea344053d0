package inspect

import (
	"cmp"
	"time"

	"github.com/redquorum/locks/cmd/redlock/internal/cli"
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
	return cli.FormatDuration(max(0, time.Since(since)))
}

func formatTTL(ttl time.Duration) string {
	if ttl < 0 {
		return "never"
	}
	return cli.FormatDuration(ttl)
}
