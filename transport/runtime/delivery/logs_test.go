package delivery_test

import (
	"context"
	"log/slog"
	"slices"
	"sync"

	"go.opentelemetry.io/otel/trace"
)

// logRecorder is a slog.Handler that keeps the records in memory.
type logRecorder struct {
	mu  sync.Mutex
	all []logRecord
}

// logRecord is one record, with the trace id from its context.
type logRecord struct {
	level slog.Level
	msg   string
	attrs map[string]any
	trace string
}

func (l *logRecorder) Enabled(context.Context, slog.Level) bool { return true }

func (l *logRecorder) Handle(ctx context.Context, r slog.Record) error {
	attrs := make(map[string]any, r.NumAttrs())
	r.Attrs(func(a slog.Attr) bool {
		attrs[a.Key] = a.Value.Any()
		return true
	})
	entry := logRecord{level: r.Level, msg: r.Message, attrs: attrs}
	if s := trace.SpanContextFromContext(ctx); s.IsValid() {
		entry.trace = s.TraceID().String()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, entry)
	return nil
}

func (l *logRecorder) WithAttrs([]slog.Attr) slog.Handler { return l }
func (l *logRecorder) WithGroup(string) slog.Handler      { return l }

// of returns the records with a message.
func (l *logRecorder) of(msg string) []logRecord {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(l.all), func(entry logRecord) bool { return entry.msg != msg })
}
