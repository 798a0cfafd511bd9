package telemetry

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTracesTo(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		env  []string
		want string
		says string
	}{
		"off unless told":     {nil, "", ""},
		"an endpoint":         {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://here:4318"}, "http://here:4318", ""},
		"one for traces":      {[]string{"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=http://localhost:4318/v1/traces"}, "http://localhost:4318/v1/traces", ""},
		"the default place":   {[]string{"OTEL_TRACES_EXPORTER=otlp"}, otlpDefault, ""},
		"switched off":        {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://localhost:4318", "OTEL_SDK_DISABLED=true"}, "", ""},
		"no traces":           {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://localhost:4318", "OTEL_TRACES_EXPORTER=none"}, "", ""},
		"another exporter":    {[]string{"OTEL_TRACES_EXPORTER=console"}, "", "OTEL_TRACES_EXPORTER is \"console\", but only otlp is supported: traces go to nobody"},
		"one more exporter":   {[]string{"OTEL_TRACES_EXPORTER=console, OTLP"}, otlpDefault, "traces go to http://localhost:4318"},
		"another protocol":    {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://localhost:4317", "OTEL_EXPORTER_OTLP_PROTOCOL=grpc"}, "http://localhost:4317", "usually 4318"},
		"no scheme":           {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=collector:4318"}, "", "needs http://"},
		"an unknown sampler":  {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_TRACES_SAMPLER=some"}, otlpDefault, "parentbased_traceidratio"},
		"more than all":       {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_TRACES_SAMPLER=traceidratio", "OTEL_TRACES_SAMPLER_ARG=10"}, otlpDefault, "from 0 to 1"},
		"a share of them":     {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_TRACES_SAMPLER=traceidratio", "OTEL_TRACES_SAMPLER_ARG=0.1"}, otlpDefault, ""},
		"json":                {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_EXPORTER_OTLP_PROTOCOL=http/json"}, otlpDefault, ""},
		"other propagators":   {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_PROPAGATORS=b3"}, otlpDefault, "only tracecontext"},
		"usual propagators":   {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_PROPAGATORS=tracecontext,baggage"}, otlpDefault, ""},
		"good headers":        {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_EXPORTER_OTLP_HEADERS=a=Basic%20b==, c = d e,"}, otlpDefault, ""},
		"a break in a header": {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_EXPORTER_OTLP_HEADERS=a=b,c=d%0Ae"}, otlpDefault, "entry 2 of"},
		"credentials":         {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=https://a:b@here/otlp"}, "https://here/otlp", "which is not sent"},
		"the bad one of two":  {[]string{"OTEL_EXPORTER_OTLP_ENDPOINT=http://a", "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT=b"}, "", "TRACES_ENDPOINT needs"},
		"the protocol we use": {[]string{"OTEL_TRACES_EXPORTER=otlp", "OTEL_EXPORTER_OTLP_PROTOCOL=http/protobuf"}, otlpDefault, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got, odd := tracesTo(c.env)
			require.Equal(t, c.want, got)
			if c.says == "" {
				require.Empty(t, odd)
				return
			}
			require.Len(t, odd, 1)
			require.Contains(t, odd[0], c.says)
		})
	}
}
