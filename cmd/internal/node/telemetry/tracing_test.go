package telemetry

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"holon/cmd/internal/program"
	"holon/modules"
)

func TestCollectorURL(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		env  []string
		want string
		says string
	}{
		"off unless told":      {nil, "", ""},
		"an endpoint":          {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://here:4318"}, "http://here:4318", ""},
		"one for traces":       {[]string{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://localhost:4318/v1/traces"}, "http://localhost:4318/v1/traces", ""},
		"the default place":    {[]string{"OTEL_TRACES_EXPORTER=otlp"}, defaultOTLPEndpoint, ""},
		"switched off":         {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://localhost:4318", "OTEL_SDK_DISABLED=true"}, "", ""},
		"no traces":            {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://localhost:4318", "OTEL_TRACES_EXPORTER=none"}, "", ""},
		"another exporter":     {[]string{"OTEL_TRACES_EXPORTER=console"}, "", "OTEL_TRACES_EXPORTER is \"console\", but only otlp is supported: traces go to no collector"},
		"one more exporter":    {[]string{"OTEL_TRACES_EXPORTER=console, OTLP"}, defaultOTLPEndpoint, "traces go to http://localhost:4318"},
		"another protocol":     {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://localhost:4317", "OTEL_EXPORTER_OTLP_PROTOCOL=grpc"}, "http://localhost:4317", "usually 4318"},
		"no scheme":            {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=collector:4318"}, "", "needs http://"},
		"an unknown sampler":   {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_TRACES_SAMPLER=some"}, defaultOTLPEndpoint, "parentbased_traceidratio"},
		"more than all":        {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_TRACES_SAMPLER=traceidratio", "OTEL_TRACES_SAMPLER_ARG=10"}, defaultOTLPEndpoint, "from 0 to 1"},
		"a share of them":      {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_TRACES_SAMPLER=traceidratio", "OTEL_TRACES_SAMPLER_ARG=0.1"}, defaultOTLPEndpoint, ""},
		"json":                 {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_EXPORTER_OTLP_PROTOCOL=http/json"}, defaultOTLPEndpoint, ""},
		"other propagators":    {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_PROPAGATORS=b3"}, defaultOTLPEndpoint, "only tracecontext"},
		"usual propagators":    {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_PROPAGATORS=tracecontext,baggage"}, defaultOTLPEndpoint, ""},
		"good headers":         {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_EXPORTER_OTLP_HEADERS=a=Basic%20b==, c = d e,"}, defaultOTLPEndpoint, ""},
		"a break in a header":  {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_EXPORTER_OTLP_HEADERS=a=b,c=d%0Ae"}, defaultOTLPEndpoint, "entry 2 of"},
		"credentials":          {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=https://a:b@here/otlp"}, "https://here/otlp", "which is not sent"},
		"the bad one of two":   {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://a", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=b"}, "", "TRACES_ENDPOINT needs"},
		"no such port":         {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://a:99999"}, "", "a valid port"},
		"insecure, as it says": {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://a", "OTEL_EXPORTER_OTLP_INSECURE=true"}, "http://a", ""},
		"insecure after all":   {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=https://a", "OTEL_EXPORTER_OTLP_INSECURE=TRUE"}, "http://a", "sent by http although"},
		"a key in the variable": {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=https://a", "OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE=x", "OTEL_EXPORTER_OTLP_CLIENT_KEY=y"},
			"https://a", "its key (no such file or directory)"},
		"the protocol we use": {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf"}, defaultOTLPEndpoint, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			v := &otelEnv{env: c.env}
			got := v.collectorURL()
			require.Equal(t, c.want, got)
			if got != "" {
				v.exporterOptions(got)
				v.sampler()
				v.checkPropagators()
			}
			warnings := v.warnings
			if c.says == "" {
				require.Empty(t, warnings)
				return
			}
			require.Len(t, warnings, 1)
			require.Contains(t, warnings[0], c.says)
		})
	}
}

// sendSpan starts tracing with the variables, which the libraries see too, sends a span and returns the log.
func sendSpan(t *testing.T, env ...string) string {
	for _, e := range env {
		name, value, _ := strings.Cut(e, "=")
		t.Setenv(name, value)
	}
	var log bytes.Buffer
	traces := NewTraceExporter(t.Context(), modules.Node{Name: "n1"}, program.CommandEnvironment{Env: env}, slog.New(slog.NewJSONHandler(&log, nil)), nil)
	if traces.provider != nil {
		_, span := traces.provider.Tracer("test").Start(t.Context(), "span", trace.WithAttributes(attribute.String("a", "b")))
		span.AddEvent("event")
		span.End()
	}
	require.NoError(t, traces.Stop(t.Context()))
	return log.String()
}

// TestNoVariableStopsTracing gives bad values to each variable that the libraries read.
func TestNoVariableStopsTracing(t *testing.T) {
	var exports atomic.Int32
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if n, _ := io.Copy(io.Discard, r.Body); n > 0 && r.URL.Path == "/v1/traces" {
			exports.Add(1)
		}
	}))
	defer collector.Close()
	// takes maps each variable to the values that it accepts without a warning.
	const huge, long = "99999999999999999999", "9223372036854775807"
	values := []string{"", " ", "-1", "0", long, huge, "NaN", "1.5", "\xff", "a=%ff", "a=b%0Ac", "a=b,", "=", "Authorization: Bearer hunter2"}
	all, limit := strings.Join(values, "|"), "-1|0"
	takes := map[string]string{
		"OTEL_SDK_DISABLED": "", "OTEL_TRACES_EXPORTER": "", "OTEL_PROPAGATORS": "", "OTEL_TRACES_SAMPLER": "", "OTEL_TRACES_SAMPLER_ARG": "0",
		"OTEL_SERVICE_NAME": strings.Replace(all, "\xff", "", 1), "OTEL_RESOURCE_ATTRIBUTES": "a=b%0Ac|a=b,",
		"OTEL_BSP_MAX_QUEUE_SIZE": "", "OTEL_BSP_MAX_EXPORT_BATCH_SIZE": "", "OTEL_BSP_SCHEDULE_DELAY": "", "OTEL_BSP_EXPORT_TIMEOUT": "0",
		"OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT": limit, "OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT": limit, "OTEL_ATTRIBUTE_COUNT_LIMIT": limit,
		"OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT": limit, "OTEL_SPAN_EVENT_COUNT_LIMIT": limit, "OTEL_SPAN_LINK_COUNT_LIMIT": limit,
		"OTEL_EVENT_ATTRIBUTE_COUNT_LIMIT": limit, "OTEL_LINK_ATTRIBUTE_COUNT_LIMIT": limit, "OTEL_GO_X_OBSERVABILITY": all, "OTEL_GO_X_RESOURCE": all,
	}
	for setting, quiet := range map[string]string{
		"HEADERS": "a=%ff|a=b,", "TIMEOUT": "0", "PROTOCOL": "", "COMPRESSION": "", "INSECURE": "", "CERTIFICATE": "", "CLIENT_CERTIFICATE": "", "CLIENT_KEY": "",
	} {
		takes[otlpVariables(setting)[0]], takes[otlpVariables(setting)[1]] = quiet, quiet
	}
	for name, quiet := range takes {
		t.Run(name, func(t *testing.T) {
			for _, value := range values {
				env := []string{OtelEndpoint + "=" + collector.URL, name + "=" + value}
				sent := int32(1)
				if name == "OTEL_TRACES_SAMPLER_ARG" {
					if env = append(env, "OTEL_TRACES_SAMPLER=traceidratio"); value == "0" {
						sent = 0
					}
				}
				log := sendSpan(t, env...)
				require.Equal(t, sent, exports.Swap(0), "%q: %s", value, log)
				if strings.Contains("|| |"+quiet+"|", "|"+value+"|") {
					require.Empty(t, log, "%q", value)
					continue
				}
				require.Equal(t, 1, strings.Count(log, "\n"), "%q: %s", value, log)
				require.Contains(t, log, name)
				if strings.HasSuffix(name, "_HEADERS") || strings.HasSuffix(name, "_KEY") || name == otelAttributes {
					require.NotContains(t, log, "hunter2")
				}
			}
		})
	}
}

func TestVariablesReachTheCollector(t *testing.T) {
	requests := make(chan *http.Request, 1)
	collector := httptest.NewUnstartedServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { requests <- r }))
	collector.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert, MinVersion: tls.VersionTLS12}
	collector.StartTLS()
	defer collector.Close()
	key, err := x509.MarshalPKCS8PrivateKey(collector.TLS.Certificates[0].PrivateKey)
	require.NoError(t, err)
	file := filepath.Join(t.TempDir(), "all.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: collector.Certificate().Raw})
	require.NoError(t, os.WriteFile(file, append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...), 0o600))
	const p = "OTEL_EXPORTER_OTLP_"
	require.Empty(t, sendSpan(t, p+"ENDPOINT="+collector.URL+"/otlp/", p+"CERTIFICATE="+file, p+"CLIENT_CERTIFICATE="+file, p+"TRACES_CLIENT_KEY="+file,
		p+"PROTOCOL=http/json", p+"COMPRESSION=GZIP", p+"HEADERS=x-key=all", p+"TRACES_HEADERS=x-key=a%20b,"))
	r := <-requests
	require.Equal(t, []string{"/otlp/v1/traces", "application/json", "gzip", "a b"},
		[]string{r.URL.Path, r.Header.Get("Content-Type"), r.Header.Get("Content-Encoding"), r.Header.Get("X-Key")})
}
