package wiring

import (
	"context"
	"log/slog"

	"go.uber.org/fx"
	"go.uber.org/fx/fxevent"
)

// DebugLogger has an app log at debug level.
func DebugLogger(log *slog.Logger) fx.Option {
	// A graph with a cycle cannot make its logger. Fx then prints all its events, by default to stderr.
	fallback := fx.Logger(slog.NewLogLogger(log.Handler(), slog.LevelDebug))
	if !log.Enabled(context.Background(), slog.LevelDebug) {
		return fx.Options(fallback, fx.NopLogger)
	}
	// Errors are logged at debug level too, because Start and Stop return them and the caller reports them.
	l := &fxevent.SlogLogger{Logger: slog.New(stacklessHandler{log.Handler()})}
	l.UseLogLevel(slog.LevelDebug)
	l.UseErrorLevel(slog.LevelDebug)
	return fx.Options(fallback, fx.WithLogger(func() fxevent.Logger { return l }))
}

// stacklessHandler leaves out the stack that fx adds to every line: what is wired where is in the code.
type stacklessHandler struct{ slog.Handler }

func (h stacklessHandler) Handle(ctx context.Context, r slog.Record) error {
	short := slog.NewRecord(r.Time, r.Level, "fx "+r.Message, r.PC)
	r.Attrs(func(a slog.Attr) bool {
		if a.Key != "stacktrace" && a.Key != "moduletrace" {
			short.AddAttrs(a)
		}
		return true
	})
	return h.Handler.Handle(ctx, short)
}
