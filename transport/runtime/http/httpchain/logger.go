package httpchain

import (
	"context"
	"log/slog"
)

type loggerKey struct{}

// WithLogger returns a context that tells httpapi.WriteProblem where to log the cause of an internal error.
func WithLogger(ctx context.Context, log *slog.Logger) context.Context {
	return context.WithValue(ctx, loggerKey{}, log)
}

// LoggerOf returns the logger from WithLogger, or nil.
func LoggerOf(ctx context.Context) *slog.Logger {
	log, _ := ctx.Value(loggerKey{}).(*slog.Logger)
	return log
}
