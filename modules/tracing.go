package modules

import (
	"slices"

	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"
	"go.uber.org/fx"

	"holon/modules/internal/wiring"
)

// idleTracing provides a trace.TracerProvider that records nothing, unless the node or a module provides one. So a constructor can take
// one whether tracing is on or off.
func (l *layout) idleTracing(node wiring.Usage) fx.Option {
	if k := wiring.KeyOf[trace.TracerProvider](); slices.Contains(node.Public, k) || len(l.exporters(k)) > 0 {
		return fx.Options()
	}
	return fx.Provide(func() trace.TracerProvider { return noop.NewTracerProvider() })
}

// recording returns nil for that provider: with nil, calls and events skip the work of making spans.
func recording(p trace.TracerProvider) trace.TracerProvider {
	if _, idle := p.(noop.TracerProvider); idle {
		return nil
	}
	return p
}
