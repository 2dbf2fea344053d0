package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
)

// availabilityWarnings are fragments of the library's log messages about outages. They are never printed: an outage
// that affects the command is reported as its error.
var availabilityWarnings = []string{
	"a master gives no usable answer", "a master does not vote", "a master sends no messages", "no quorum", "lease lost",
}

// warningHandler is a [slog.Handler] that prints the library's warnings and errors. It lists what to omit rather than
// what to print, so that a new warning about safety cannot go unreported.
type warningHandler struct {
	w    io.Writer
	omit []string // fragments of messages
}

// newWarningLogger returns a logger that prints to w. If quiet is set, it also omits the warnings about settings that
// may be deliberate, which cron would otherwise mail on every run.
func (c *clientConfig) newWarningLogger(w io.Writer, quiet bool) *slog.Logger {
	omit := slices.Clone(availabilityWarnings)
	if quiet {
		omit = append(omit, "the number of masters is even", "ends in a colon")
		if len(c.URLs) > 1 { // a restarted master copies a long lock from the others
			omit = append(omit, "a lock lasts longer than")
		}
	}
	return slog.New(warningHandler{w, omit})
}

func (warningHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn
}

func (h warningHandler) Handle(_ context.Context, r slog.Record) error {
	if slices.ContainsFunc(h.omit, func(fragment string) bool { return strings.Contains(r.Message, fragment) }) {
		return nil
	}
	line := flagNames.Replace(strings.TrimPrefix(r.Message, "redlock: "))
	var details, sentences []string
	for a := range r.Attrs {
		if a.Key == "consequence" || a.Key == "advice" {
			sentences = append(sentences, flagNames.Replace(a.Value.String()))
		} else {
			details = append(details, a.String())
		}
	}
	if len(details) > 0 {
		line += " (" + strings.Join(details, ", ") + ")"
	}
	if len(sentences) > 0 {
		line += ". " + strings.Join(sentences, " ")
	}
	printWarning(h.w, "%s", line)
	return nil
}

// The library passes all attributes with the record.
func (h warningHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h warningHandler) WithGroup(string) slog.Handler      { return h }

// flagNames replaces the library's options with the corresponding flags.
var flagNames = strings.NewReplacer("WithMaxTTL", "--max-ttl", "WithRestartGuard", "--restart-guard")

func printWarning(w io.Writer, format string, args ...any) {
	printError(w, fmt.Errorf("warning: "+format, args...))
}
