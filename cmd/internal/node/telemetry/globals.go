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
	if definedIn(slog.Default().Handler(), "log/slog", "defaultHandler") && log.Writer() == os.Stderr { //nolint:forbidigo // it is about to be set
		slog.SetDefault(to)
		log.SetOutput(plainLog{to.Handler()})
	}
}

// definedIn reports whether a value points to a type of a package, whose name ends in this way. The libraries have no other way to ask
// whether a global is still the default.
func definedIn(v any, pkg, suffix string) bool {
	t := reflect.TypeOf(v)
	return t != nil && t.Kind() == reflect.Pointer && t.Elem().PkgPath() == pkg && strings.HasSuffix(t.Elem().Name(), suffix)
}

// plainLog takes the lines of package log. They have the level info, but the last words of log.Fatal and log.Panic are errors: no log
// level may hide why the process ended.
type plainLog struct{ to slog.Handler }

func (p plainLog) Write(line []byte) (int, error) {
	level := slog.LevelInfo
	var callers [4]uintptr
	for frames, more := runtime.CallersFrames(callers[:runtime.Callers(2, callers[:])]), true; more; {
		var f runtime.Frame
		f, more = frames.Next()
		if strings.HasPrefix(f.Function, "log.") && (strings.Contains(f.Function, ".Fatal") || strings.Contains(f.Function, ".Panic")) {
			level = slog.LevelError
		}
	}
	return slog.NewLogLogger(p.to, level).Writer().Write(line)
}

const otelDefaults = "go.opentelemetry.io/otel/internal/global"

// SetGlobals connects otel.Tracer to the node's traces, and has instrumented clients send the header traceparent. It leaves alone what the
// program has set.
func (t Traces) SetGlobals() {
	if definedIn(otel.GetTextMapPropagator(), otelDefaults, "") {
		otel.SetTextMapPropagator(propagation.TraceContext{})
	}
	if t.provider == nil {
		return
	}
	global.traces.Store(&t)
	if definedIn(otel.GetTracerProvider(), otelDefaults, "") {
		otel.SetTracerProvider(&global)
	}
}

// latest is the global provider. A node makes a new provider for each attempt to start, but otel binds the tracers in package variables
// to the first global one for good.
type latest struct {
	embedded.TracerProvider

	traces atomic.Pointer[Traces]
}

var global latest

func (l *latest) Tracer(name string, options ...trace.TracerOption) trace.Tracer {
	return &latestTracer{of: l, name: name, options: options}
}

type latestTracer struct {
	embedded.Tracer

	of      *latest
	name    string
	options []trace.TracerOption
}

func (t *latestTracer) Start(ctx context.Context, name string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	return t.of.traces.Load().provider.Tracer(t.name, t.options...).Start(ctx, name, options...)
}
