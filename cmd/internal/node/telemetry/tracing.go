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
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/runtime/tracedetail"
)

// newTracerProvider returns a provider that exports spans in batches until it is shut down. It opens no connection yet.
func newTracerProvider(ctx context.Context, n modules.Node, endpointURL string, v *otelEnv, spanStore sdk.SpanProcessor) (*sdk.TracerProvider, error) {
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
	return newProvider(v.sampler(), spanStore, true,
		sdk.WithBatcher(exporter, v.batchOptions()...), sdk.WithResource(res), sdk.WithRawSpanLimits(v.spanLimits())), nil
}

// newProvider returns a provider that exports the spans which sampler chooses. If spanStore is not nil, it gets every span, and the
// traces have details.
func newProvider(sampler sdk.Sampler, spanStore sdk.SpanProcessor, exports bool, options ...sdk.TracerProviderOption) *sdk.TracerProvider {
	if spanStore == nil {
		return sdk.NewTracerProvider(append(options, sdk.WithSampler(sampler))...)
	}
	provider := sdk.NewTracerProvider(append(options, sdk.WithSampler(recordAllSampler{sampler}), sdk.WithSpanProcessor(spanStore))...)
	tracedetail.Enable(provider, exports)
	return provider
}

// recordAllSampler records the spans that its Sampler would drop, without exporting them. It never exports the details of a request.
type recordAllSampler struct{ sdk.Sampler }

func (s recordAllSampler) ShouldSample(p sdk.SamplingParameters) sdk.SamplingResult {
	result := s.Sampler.ShouldSample(p)
	if result.Decision == sdk.Drop || len(p.Attributes) > 0 && p.Attributes[0].Key == tracedetail.KindKey {
		result.Decision = sdk.RecordOnly
	}
	return result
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
	// Endpoint is the collector's URL, without credentials. It is empty if the spans are only kept for the console.
	Endpoint string
	// redactor removes the values of the export headers from error messages.
	redactor *strings.Replacer
}

// NewTraceExporter enables tracing if the OTEL variables in e name a collector. An invalid variable causes a warning, never an error.
//
// spanStore keeps the node's recent spans for the console, and is nil if keep_requests is 0. It enables tracing even without a collector.
func NewTraceExporter(ctx context.Context, n modules.Node, e program.CommandEnvironment, log *slog.Logger, spanStore sdk.SpanProcessor) TraceExporter {
	t := newCollectorExporter(ctx, n, e, log, spanStore)
	if t.provider == nil && spanStore != nil { // the sampler passes a client's decision on unchanged
		return TraceExporter{provider: newProvider(sdk.ParentBased(sdk.NeverSample()), spanStore, false), log: log, redactor: strings.NewReplacer()}
	}
	return t
}

// newCollectorExporter returns the zero value unless the OTEL variables name a collector.
func newCollectorExporter(ctx context.Context, n modules.Node, e program.CommandEnvironment, log *slog.Logger, spanStore sdk.SpanProcessor) TraceExporter {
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
	provider, err := newTracerProvider(ctx, n, endpointURL, v, spanStore)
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
	switch {
	case t.provider == nil:
		return fx.Options()
	case t.Endpoint == "":
		return wiring.ExportValues(tracedetail.DefaultProvider{TracerProvider: t.provider})
	default:
		return wiring.Export(func() trace.TracerProvider { return t.provider })
	}
}

// Stop exports the remaining spans. It only logs a failure, because an unreachable collector must not make the node's stop fail.
func (t TraceExporter) Stop(ctx context.Context) error {
	if t.provider == nil {
		return nil
	}
	tracedetail.Disable(t.provider)
	if err := t.provider.Shutdown(ctx); err != nil {
		t.log.Warn("the last traces were not delivered", "err", t.redactor.Replace(err.Error()))
	}
	return nil
}
