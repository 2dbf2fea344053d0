package dispatch

import (
	"context"
	"log/slog"
	"time"
)

// Logger writes log records asynchronously and in order. It is safe for concurrent use.
type Logger struct{ records Queue[slog.Record] }

// NewLogger returns a Logger that calls current for the destination of each record.
func NewLogger(current func() *slog.Logger) *Logger {
	return &Logger{records: Queue[slog.Record]{
		Handle: func(record slog.Record) {
			logger := current()
			if logger.Enabled(context.Background(), record.Level) { // not in Log: Enabled may block too
				_ = logger.Handler().Handle(context.Background(), record)
			}
		},
		OnPanic: func(any) {}, // there is nowhere left to report it
	}}
}

// Log queues a record without blocking. The record is dropped if the queue is full.
func (l *Logger) Log(level slog.Level, message string, attrs ...slog.Attr) {
	record := slog.NewRecord(time.Now(), level, message, 0)
	record.AddAttrs(attrs...)
	l.records.Put(record)
}

// Flush waits until all records are written or ctx is done.
func (l *Logger) Flush(ctx context.Context) { l.records.Flush(ctx) }
