package telemetry

import (
	"context"
	"log"
	"log/slog"
	"os"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/embedded"
)

// SetDefaultLogger sends slog's default logger and package log to the node's log. It does nothing if the program has given either of
// them a place: by default one writes through the other.
func SetDefaultLogger(to *slog.Logger) {
	if hasLibraryType(slog.Default().Handler(), "log/slog", "defaultHandler") && log.Writer() == os.Stderr { //nolint:forbidigo // it is about to be set
		slog.SetDefault(to)
		log.SetOutput(stdLogWriter{to.Handler()})
	}
}

// hasLibraryType reports whether a value points to a type of a package, whose name ends in this way. The libraries have no other way to ask
// whether a global is still the default.
func hasLibraryType(v any, pkg, suffix string) bool {
	t := reflect.TypeOf(v)
	return t != nil && t.Kind() == reflect.Pointer && t.Elem().PkgPath() == pkg && strings.HasSuffix(t.Elem().Name(), suffix)
}

// stdLogWriter takes the lines of package log. They have the level info, but the last words of log.Fatal and log.Panic are errors: no log
// level may hide why the process ended.
type stdLogWriter struct{ handler slog.Handler }

func (w stdLogWriter) Write(message []byte) (int, error) {
	level := slog.LevelInfo
	var callers [4]uintptr
	for frames, more := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])]), true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if strings.HasPrefix(f.Function, "log.") && (strings.Contains(f.Function, ".Fatal") || strings.Contains(f.Function, ".Panic")) {
			level = slog.LevelError
		}
	}
	return slog.NewLogLogger(w.handler, level).Writer().Write(message)
}

const otelGlobalPackage = "go.opentelemetry.io/otel/internal/global"

// SetGlobals connects otel.Tracer to the node's traces, and has instrumented clients send the header traceparent. It leaves alone what the
// program has set.
func (t Traces) SetGlobals() {
	if hasLibraryType(otel.GetTextMapPropagator(), otelGlobalPackage, "") {
		otel.SetTextMapPropagator(propagation.TraceContext{})
	}
	if t.provider == nil {
		return
	}
	globalProvider.traces.Store(&t)
	if hasLibraryType(otel.GetTracerProvider(), otelGlobalPackage, "") {
		otel.SetTracerProvider(&globalProvider)
	}
}

// delegatingProvider is the global provider. A node makes a new provider for each attempt to start, but otel binds the tracers in package variables
// to the first global one for good.
type delegatingProvider struct {
	embedded.TracerProvider

	traces atomic.Pointer[Traces]
}

var globalProvider delegatingProvider

func (p *delegatingProvider) Tracer(name string, options ...trace.TracerOption) trace.Tracer {
	return &delegatingTracer{provider: p, name: name, options: options}
}

type delegatingTracer struct {
	embedded.Tracer

	provider *delegatingProvider
	name     string
	options  []trace.TracerOption
}

func (t *delegatingTracer) Start(ctx context.Context, name string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	return t.provider.traces.Load().provider.Tracer(t.name, t.options...).Start(ctx, name, options...)
}
