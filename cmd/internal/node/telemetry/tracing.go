package telemetry

import (
	// A collector may want https, and an image of nothing but this binary has no certificates.
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	"go.uber.org/fx"
	_ "golang.org/x/crypto/x509roots/fallback"
	"golang.org/x/time/rate"

	"holon/modules"
)

// newTracing returns a provider that sends spans out in batches until it is shut down. Nothing is dialled yet.
func newTracing(ctx context.Context, n modules.Node, where string, v *variables) (*sdk.TracerProvider, error) {
	// What the libraries say of the variables repeats their values, and v has warned already.
	otel.SetLogger(logr.Discard())
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(error) {}))
	given, err := v.attributes()
	if err != nil {
		return nil, err
	}
	about, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithAttributes(
		attribute.String("service.name", "holon"), attribute.String("service.version", n.Version),
		attribute.String("service.instance.id", n.Name), attribute.String("holon.boot", n.Boot),
	), resource.WithAttributes(given...)) // the later ones win
	if err != nil {
		return nil, fmt.Errorf("describe the node for traces: %w", err)
	}
	exporter, err := otlptracehttp.New(ctx, v.exporting(where)...)
	if err != nil {
		return nil, fmt.Errorf("make the exporter of traces: %w", err)
	}
	v.checkPropagators()
	return sdk.NewTracerProvider(
		sdk.WithBatcher(exporter, v.batching()...), sdk.WithResource(about), sdk.WithSampler(v.sampler()), sdk.WithRawSpanLimits(v.spanLimits()),
	), nil
}

// quietly logs what becomes of traces, a line a minute: a collector that is away is no reason to fill the log.
func (t Traces) quietly() otel.ErrorHandler {
	now := rate.Sometimes{First: 1, Interval: time.Minute}
	return otel.ErrorHandlerFunc(func(err error) {
		now.Do(func() { t.log.Warn("traces not delivered", "err", t.hider.Replace(err.Error())) })
	})
}

// Traces is what a node has of tracing; the zero value is off.
type Traces struct {
	provider *sdk.TracerProvider
	log      *slog.Logger
	// Where they are sent.
	Where string
	hider *strings.Replacer
}

// TracesOf switches tracing on where the environment says so.
func TracesOf(ctx context.Context, n modules.Node, env []string, log *slog.Logger) Traces {
	v := &variables{env: env}
	defer func() {
		for _, w := range v.odd {
			log.Warn("check the settings of tracing", "warning", w)
		}
	}()
	where := v.collector()
	if where == "" {
		return Traces{}
	}
	provider, err := newTracing(ctx, n, where, v)
	if err != nil {
		v.warn("%v: no traces are sent", err)
		return Traces{}
	}
	t := Traces{provider: provider, log: log, Where: where, hider: headerHider(env)}
	otel.SetLogger(logr.FromSlogHandler(log.Handler()))
	otel.SetErrorHandler(t.quietly())
	return t
}

// Option gives the provider to the graph; without one, nothing there makes spans.
func (t Traces) Option() fx.Option {
	if t.provider == nil {
		return fx.Options()
	}
	return fx.Provide(func() trace.TracerProvider { return t.provider })
}

// Stop sends out what is left. A collector that is away is no reason to call a stop unclean.
func (t Traces) Stop(ctx context.Context) error {
	if t.provider == nil {
		return nil
	}
	if err := t.provider.Shutdown(ctx); err != nil {
		t.log.Warn("the last traces were not delivered", "err", t.hider.Replace(err.Error()))
	}
	return nil
}
