package dispatch

import (
	"context"
	"log/slog"
	"time"
)

// Logger writes log records in their order. The logger may take its time: only Shutdown waits for it.
type Logger struct{ records Queue[slog.Record] }

func NewLogger(current func() *slog.Logger) *Logger {
	return &Logger{records: Queue[slog.Record]{
		Handle: func(record slog.Record) {
			logger := current()
			if logger.Enabled(context.Background(), record.Level) { // here, as this may block too
				_ = logger.Handler().Handle(context.Background(), record)
			}
		},
		OnPanic: func(any) {}, // nobody can be told
	}}
}

func (l *Logger) Log(level slog.Level, message string, attrs ...slog.Attr) {
	record := slog.NewRecord(time.Now(), level, message, 0)
	record.AddAttrs(attrs...)
	l.records.Put(record)
}

// Flush waits until all records are written or ctx is done.
func (l *Logger) Flush(ctx context.Context) { l.records.Flush(ctx) }
