package wiring

import (
	"context"
	"log/slog"

	"go.uber.org/fx"
	"go.uber.org/fx/fxevent"
)

// DebugLogger returns an option that sends an fx app's own events to log, at debug level.
func DebugLogger(log *slog.Logger) fx.Option {
	// Redirect fx's fallback logger too, which writes to stderr by default. Fx uses the fallback if a dependency cycle keeps it from
	// constructing the normal logger.
	fallback := fx.Logger(slog.NewLogLogger(log.Handler(), slog.LevelDebug))
	if !log.Enabled(context.Background(), slog.LevelDebug) {
		return fx.Options(fallback, fx.NopLogger)
	}
	// Errors are logged at debug level too, because Start and Stop return them and the caller reports them.
	l := &fxevent.SlogLogger{Logger: slog.New(noStackTraceHandler{log.Handler()})}
	l.UseLogLevel(slog.LevelDebug)
	l.UseErrorLevel(slog.LevelDebug)
	return fx.Options(fallback, fx.WithLogger(func() fxevent.Logger { return l }))
}

// noStackTraceHandler removes the stack traces that fx adds to every log record, and prefixes the message with "fx". The source code
// already shows where each option comes from.
type noStackTraceHandler struct{ slog.Handler }

func (h noStackTraceHandler) Handle(ctx context.Context, r slog.Record) error {
	short := slog.NewRecord(r.Time, r.Level, "fx "+r.Message, r.PC)
	r.Attrs(func(a slog.Attr) bool {
		if a.Key != "stacktrace" && a.Key != "moduletrace" {
			short.AddAttrs(a)
		}
		return true
	})
	return h.Handler.Handle(ctx, short)
}
