package telemetry

import (
	// A collector may want https, and an image of nothing but this binary has no certificates.
	"context"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/go-logr/logr"
	"github.com/go-logr/logr/funcr"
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

// newTracing returns a provider that sends spans out in batches until it is shut down. Nothing is dialled yet. warn is told of variables
// that cannot be used.
func newTracing(ctx context.Context, n modules.Node, where string, env []string, warn func(...string)) (*sdk.TracerProvider, error) {
	otel.SetLogger(logr.New(withoutValues{funcr.New(func(_, _ string) {}, funcr.Options{}).GetSink(), warn}))
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(error) {})) // of variables, which tracesTo has told about
	var options []otlptracehttp.Option
	if strings.HasPrefix(where, "http:") { // the library would speak TLS to its default, and refuses certificates without TLS
		options = append(options, otlptracehttp.WithTLSClientConfig(nil))
		if where == otlpDefault {
			options = append(options, otlptracehttp.WithInsecure())
		}
		if variable, _ := firstSet(env, "OTEL_EXPORTER_OTLP_TRACES_CERTIFICATE", "OTEL_EXPORTER_OTLP_CERTIFICATE"); variable != "" {
			warn(variable + " is not used, because the endpoint is not https")
		}
	}
	exporter, err := otlptracehttp.New(ctx, options...)
	if err != nil {
		return nil, fmt.Errorf("make the exporter of traces: %w", err)
	}
	// What OTEL_RESOURCE_ATTRIBUTES and OTEL_SERVICE_NAME say comes last and wins.
	about, err := resource.New(ctx, resource.WithTelemetrySDK(), resource.WithAttributes(
		attribute.String("service.name", "holon"), attribute.String("service.version", n.Version),
		attribute.String("service.instance.id", n.Name), attribute.String("holon.boot", n.Boot),
	), resource.WithFromEnv())
	if err != nil { // about has the rest
		warn("an entry of OTEL_RESOURCE_ATTRIBUTES is left out: write name=value with commas between entries")
	}
	batches, odd := batching(env)
	warn(odd...)
	return sdk.NewTracerProvider(sdk.WithBatcher(exporter, batches...), sdk.WithResource(about)), nil
}

// withoutValues is the libraries' log while they read the variables. It tells what failed and leaves the rest out, as they repeat the
// values, which may be secrets.
type withoutValues struct {
	logr.LogSink
	warn func(...string)
}

func (w withoutValues) Error(_ error, what string, _ ...any) {
	if !strings.Contains(what, "header") { // oddHeaders says more
		w.warn("an OTEL_EXPORTER_OTLP_ variable is not used, because this failed: " + what)
	}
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
	warn := func(odd ...string) {
		for _, w := range odd {
			log.Warn("check the settings of tracing", "warning", w)
		}
	}
	where, odd := tracesTo(env)
	if warn(odd...); where == "" {
		return Traces{}
	}
	provider, err := newTracing(ctx, n, where, env, warn)
	if err != nil {
		warn(err.Error() + ": no traces are sent")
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
