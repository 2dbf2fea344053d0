package redlock

import (
	"context"
	"log/slog"
	"time"
)

// journal writes log lines in their order. The logger may take its time: only Shutdown waits for it.
type journal struct{ lines mailbox[slog.Record] }

func newJournal(log func() *slog.Logger) *journal {
	return &journal{lines: mailbox[slog.Record]{
		Handle: func(line slog.Record) {
			logger := log()
			if logger.Enabled(context.Background(), line.Level) { // here, as this may block too
				_ = logger.Handler().Handle(context.Background(), line)
			}
		},
		OnPanic: func(any) {}, // nobody can be told
	}}
}

func (j *journal) Log(level slog.Level, message string, attrs ...slog.Attr) {
	line := slog.NewRecord(time.Now(), level, message, 0)
	line.AddAttrs(attrs...)
	j.lines.Put(line)
}
