package telemetry

import (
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
	_ "golang.org/x/crypto/x509roots/fallback" // root certificates for an HTTPS collector, in images that have none
	"golang.org/x/time/rate"

	"holon/cmd/internal/program"
	"holon/modules"
)

// newTracerProvider returns a provider that exports spans in batches until it is shut down. It opens no connection yet.
func newTracerProvider(ctx context.Context, n modules.Node, endpointURL string, v *otelEnv) (*sdk.TracerProvider, error) {
	attrs, err := v.resourceAttributes()
	if err != nil {
		return nil, err
	}
	res, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithAttributes(
		attribute.String("service.name", "holon"), attribute.String("service.version", n.Version),
		attribute.String("service.instance.id", n.Name), attribute.String("holon.boot", n.Boot),
	), resource.WithAttributes(attrs...)) // later attributes override earlier ones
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

// throttledErrorHandler logs export errors at most once a minute, so that an unreachable collector does not flood the log.
func (t TraceExporter) throttledErrorHandler() otel.ErrorHandler {
	throttle := rate.Sometimes{First: 1, Interval: time.Minute}
	return otel.ErrorHandlerFunc(func(err error) {
		throttle.Do(func() { t.log.Warn("traces not delivered", "err", t.redactor.Replace(err.Error())) })
	})
}

// TraceExporter exports a node's spans to an OpenTelemetry collector. In the zero value, tracing is off.
type TraceExporter struct {
	provider *sdk.TracerProvider
	log      *slog.Logger
	// Endpoint is the collector's URL, without credentials.
	Endpoint string
	// redactor removes the values of the export headers from error messages.
	redactor *strings.Replacer
}

// NewTraceExporter enables tracing if the OTEL variables in e name a collector. An invalid variable causes a warning, never an error.
func NewTraceExporter(ctx context.Context, n modules.Node, e program.CommandEnvironment, log *slog.Logger) TraceExporter {
	v := &otelEnv{env: e.Env}
	defer func() {
		for _, w := range v.warnings {
			log.Warn("check the settings of tracing", "warning", w)
		}
	}()
	endpointURL := v.collectorURL()
	if endpointURL == "" {
		return TraceExporter{}
	}
	reportTo := func(l logr.Logger, h otel.ErrorHandler) {
		if !e.Embedded { // these are globals
			otel.SetLogger(l)
			otel.SetErrorHandler(h)
		}
	}
	// Silence the OpenTelemetry libraries while they read the OTEL environment variables. Their messages may quote secrets, and
	// otelEnv already warns of invalid values.
	reportTo(logr.Discard(), otel.ErrorHandlerFunc(func(error) {}))
	provider, err := newTracerProvider(ctx, n, endpointURL, v)
	if err != nil {
		v.warn("%v: no traces are sent", err)
		return TraceExporter{}
	}
	t := TraceExporter{provider: provider, log: log, Endpoint: endpointURL, redactor: newHeaderRedactor(e.Env)}
	reportTo(logr.FromSlogHandler(log.Handler()), t.throttledErrorHandler())
	return t
}

// FxOption adds the tracer provider to the fx graph. If tracing is off it adds nothing, and no spans are created.
func (t TraceExporter) FxOption() fx.Option {
	if t.provider == nil {
		return fx.Options()
	}
	return fx.Provide(func() trace.TracerProvider { return t.provider })
}

// Stop exports the remaining spans. It only logs a failure, because an unreachable collector must not make the node's stop fail.
func (t TraceExporter) Stop(ctx context.Context) error {
	if t.provider == nil {
		return nil
	}
	if err := t.provider.Shutdown(ctx); err != nil {
		t.log.Warn("the last traces were not delivered", "err", t.redactor.Replace(err.Error()))
	}
	return nil
}
