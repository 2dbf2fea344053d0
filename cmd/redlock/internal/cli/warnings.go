package cli

import (
	"context"
	"io"
	"log/slog"
	"strings"

	"github.com/redquorum/locks/internal/dispatch"
)

// warningHandler is a [slog.Handler] that prints the library's warnings and errors.
type warningHandler struct {
	w     io.Writer
	quiet bool

	ttlFlag   string // stands for WithTTL
	longLocks bool   // the advice includes that on long locks
}

// NewWarningLogger returns a logger that prints to w. If quiet is set, it prints only dangers, as cron mails every
// line. It never prints outages: one that affects the command is reported as its error.
func NewWarningLogger(w io.Writer, quiet bool) *slog.Logger {
	return slog.New(warningHandler{w: w, quiet: quiet, ttlFlag: "--ttl", longLocks: true})
}

// NewLockLogger is NewWarningLogger for redlock lock, whose TTL is --for, and which gives its own advice on long locks.
func NewLockLogger(w io.Writer, quiet bool) *slog.Logger {
	return slog.New(warningHandler{w: w, quiet: quiet, ttlFlag: "--for"})
}

func (h warningHandler) Enabled(ctx context.Context, level slog.Level) bool {
	topic := dispatch.TopicOf(ctx)
	isAdvice := topic == dispatch.Advice || topic == dispatch.LongLock && h.longLocks
	return level >= slog.LevelWarn && (topic == dispatch.Danger || isAdvice && !h.quiet)
}

func (h warningHandler) Handle(_ context.Context, r slog.Record) error {
	flagNames := strings.NewReplacer("WithTTL", h.ttlFlag, "WithMaxTTL", "--max-ttl", "WithRestartGuard", "--restart-guard")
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
	PrintWarning(h.w, "%s", line)
	return nil
}

// The library passes all attributes with the record.
func (h warningHandler) WithAttrs([]slog.Attr) slog.Handler { return h }
func (h warningHandler) WithGroup(string) slog.Handler      { return h }
