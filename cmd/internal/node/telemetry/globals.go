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

// SetDefaultLogger sends the output of slog's default logger and of the standard log package to the given logger. If the program has
// configured either of the two, both are left alone, because slog writes through package log by default.
func SetDefaultLogger(to *slog.Logger) {
	if hasTypeFromPackage(slog.Default().Handler(), "log/slog", "defaultHandler") && log.Writer() == os.Stderr { //nolint:forbidigo // it is about to be set
		slog.SetDefault(to)
		log.SetOutput(stdLogWriter{to.Handler()})
	}
}

// hasTypeFromPackage reports whether v points to a type from package pkg whose name ends in suffix. The libraries offer no other way to
// check whether a global still has its default value.
func hasTypeFromPackage(v any, pkg, suffix string) bool {
	t := reflect.TypeOf(v)
	return t != nil && t.Kind() == reflect.Pointer && t.Elem().PkgPath() == pkg && strings.HasSuffix(t.Elem().Name(), suffix)
}

// stdLogWriter passes the output of package log to a slog handler, at level info. Output of log.Fatal and log.Panic gets level error,
// so that no log level hides why the process ended.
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

// otelGlobalPackage is the import path of the package that implements OpenTelemetry's default tracer provider and propagator.
const otelGlobalPackage = "go.opentelemetry.io/otel/internal/global"

// SetOtelPropagator makes instrumented clients send the traceparent header, unless the program has set a propagator.
func SetOtelPropagator() {
	if hasTypeFromPackage(otel.GetTextMapPropagator(), otelGlobalPackage, "") {
		otel.SetTextMapPropagator(propagation.TraceContext{})
	}
}

// SetOtelProvider connects otel.Tracer to the node's traces, unless the program has set a provider. It may be called again.
func (t TraceExporter) SetOtelProvider() {
	if t.provider == nil {
		return
	}
	globalProvider.traces.Store(&t)
	if hasTypeFromPackage(otel.GetTracerProvider(), otelGlobalPackage, "") {
		otel.SetTracerProvider(&globalProvider)
	}
}

// delegatingProvider is a tracer provider that forwards to the running node's provider. It is installed as OpenTelemetry's global
// provider.
//
// Each attempt to start the node creates a new provider. Without this indirection, a tracer in a package variable would stay bound to
// the first attempt's provider.
type delegatingProvider struct {
	embedded.TracerProvider

	traces atomic.Pointer[TraceExporter]
}

var globalProvider delegatingProvider

func (p *delegatingProvider) Tracer(name string, options ...trace.TracerOption) trace.Tracer {
	return &delegatingTracer{provider: p, name: name, options: options}
}

// delegatingTracer looks up the current provider for each span.
type delegatingTracer struct {
	embedded.Tracer

	provider *delegatingProvider
	name     string
	options  []trace.TracerOption
}

func (t *delegatingTracer) Start(ctx context.Context, name string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	return t.provider.traces.Load().provider.Tracer(t.name, t.options...).Start(ctx, name, options...)
}
