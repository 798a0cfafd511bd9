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

// newTracerProvider returns a provider that sends spans out in batches until it is shut down. Nothing is dialled yet.
func newTracerProvider(ctx context.Context, n modules.Node, endpointURL string, v *otelEnv) (*sdk.TracerProvider, error) {
	// What the libraries say of the variables repeats their values, and v has warned already.
	otel.SetLogger(logr.Discard())
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(error) {}))
	attrs, err := v.resourceAttributes()
	if err != nil {
		return nil, err
	}
	res, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithAttributes(
		attribute.String("service.name", "holon"), attribute.String("service.version", n.Version),
		attribute.String("service.instance.id", n.Name), attribute.String("holon.boot", n.Boot),
	), resource.WithAttributes(attrs...)) // the later ones win
	if err != nil {
		return nil, fmt.Errorf("cannot build the resource attributes for traces: %w", err)
	}
	exporter, err := otlptracehttp.New(ctx, v.exporterOptions(endpointURL)...)
	if err != nil {
		return nil, fmt.Errorf("cannot create the trace exporter: %w", err)
	}
	v.checkPropagators()
	return sdk.NewTracerProvider(
		sdk.WithBatcher(exporter, v.batchOptions()...), sdk.WithResource(res), sdk.WithSampler(v.sampler()), sdk.WithRawSpanLimits(v.spanLimits()),
	), nil
}

// throttledErrorHandler logs what becomes of traces, a line a minute: a collector that is away is no reason to fill the log.
func (t Traces) throttledErrorHandler() otel.ErrorHandler {
	throttle := rate.Sometimes{First: 1, Interval: time.Minute}
	return otel.ErrorHandlerFunc(func(err error) {
		throttle.Do(func() { t.log.Warn("traces not delivered", "err", t.redactor.Replace(err.Error())) })
	})
}

// Traces is what a node has of tracing; the zero value is off.
type Traces struct {
	provider *sdk.TracerProvider
	log      *slog.Logger
	// Endpoint they are sent.
	Endpoint string
	redactor *strings.Replacer
}

// NewTraces switches tracing on where the environment says so.
func NewTraces(ctx context.Context, n modules.Node, env []string, log *slog.Logger) Traces {
	v := &otelEnv{env: env}
	defer func() {
		for _, w := range v.warnings {
			log.Warn("check the settings of tracing", "warning", w)
		}
	}()
	endpointURL := v.collectorURL()
	if endpointURL == "" {
		return Traces{}
	}
	provider, err := newTracerProvider(ctx, n, endpointURL, v)
	if err != nil {
		v.warn("%v: no traces are sent", err)
		return Traces{}
	}
	t := Traces{provider: provider, log: log, Endpoint: endpointURL, redactor: newHeaderRedactor(env)}
	otel.SetLogger(logr.FromSlogHandler(log.Handler()))
	otel.SetErrorHandler(t.throttledErrorHandler())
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
		t.log.Warn("the last traces were not delivered", "err", t.redactor.Replace(err.Error()))
	}
	return nil
}
