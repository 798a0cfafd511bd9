package telemetry

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"holon/cmd/internal/program"
)

// Tracing is configured by the variables that OpenTelemetry gives every program
// (https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/), not by settings of ours: who
// collects traces has them set for all programs already. The libraries read the rest of them by themselves: headers,
// certificates, sampler, batch sizes.
const (
	otelDisabled       = "OTEL_SDK_DISABLED"
	otelExporter       = "OTEL_TRACES_EXPORTER"
	OtelEndpoint       = "OTEL_EXPORTER_OTLP_ENDPOINT"
	otelTracesEndpoint = "OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"
	otelProtocol       = "OTEL_EXPORTER_OTLP_PROTOCOL"
	otelTracesProtocol = "OTEL_EXPORTER_OTLP_TRACES_PROTOCOL"

	otelHeaders     = "OTEL_EXPORTER_OTLP_HEADERS"
	otelPropagators = "OTEL_PROPAGATORS"

	otelSampler    = "OTEL_TRACES_SAMPLER"
	otelSamplerArg = "OTEL_TRACES_SAMPLER_ARG"

	// otlpDefault is where traces go when only the exporter is named.
	otlpDefault = "http://localhost:4318"
)

var samplers = []string{
	"", "always_on", "always_off", "traceidratio", "parentbased_always_on", "parentbased_always_off", "parentbased_traceidratio",
}

// tracesTo returns the place that the environment names for traces, "" for none: they are off then. What cannot be used is as
// if it were not set, and odd says so: the variables are there for all programs, and no reason for one not to start. Neither result
// has credentials in it.
func tracesTo(env []string) (where string, odd []string) {
	exporter := program.Lookup(env, otelExporter)
	if strings.EqualFold(program.Lookup(env, otelDisabled), "true") || strings.EqualFold(exporter, "none") {
		return "", nil
	}
	named := listed(exporter)
	variable, endpoint := firstSet(env, otelTracesEndpoint, OtelEndpoint)
	if endpoint == "" && slices.Contains(named, "otlp") {
		endpoint = otlpDefault
	}
	if endpoint != "" {
		where, odd = collectorAt(variable, endpoint)
	}
	if slices.ContainsFunc(named, func(name string) bool { return name != "otlp" }) {
		odd = append(odd, fmt.Sprintf("%s is %q, but only otlp is supported: traces go to %s", otelExporter, exporter, cmp.Or(where, "nobody")))
	}
	if where == "" {
		return "", odd
	}
	return where, slices.Concat(odd, oddities(env), oddHeaders(env))
}

// firstSet returns the first of some variables that has a value.
func firstSet(env []string, variables ...string) (variable, value string) {
	for _, variable := range variables {
		if value := strings.TrimSpace(program.Lookup(env, variable)); value != "" {
			return variable, value
		}
	}
	return "", ""
}

// collectorAt returns the part of an endpoint that the exporter uses, "" where it can use none.
func collectorAt(variable, endpoint string) (where string, odd []string) {
	u, err := url.Parse(endpoint)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return "", []string{variable + " needs http:// or https:// and a host, such as http://collector:4318: no traces are sent"}
	}
	if u.User != nil || u.RawQuery != "" {
		odd = []string{fmt.Sprintf("%s has a user or a query, which is not sent: put credentials into %s, such as Authorization=Basic%%20BASE64",
			variable, otelHeaders)}
	}
	return (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path}).String(), odd
}

// oddities says what of the way to send traces cannot be used.
func oddities(env []string) (odd []string) {
	if variable, protocol := firstSet(env, otelTracesProtocol, otelProtocol); !slices.Contains([]string{"", "http/protobuf", "http/json"}, protocol) {
		odd = append(odd, fmt.Sprintf("%s is %q: traces are sent by http/protobuf, so the endpoint must be the collector's port for it, usually 4318",
			variable, protocol))
	}
	propagators := program.Lookup(env, otelPropagators)
	if slices.ContainsFunc(listed(propagators), func(name string) bool { return name != "tracecontext" && name != "baggage" }) {
		odd = append(odd, fmt.Sprintf("%s is %q, but only tracecontext is supported: traces continue by the header traceparent", otelPropagators, propagators))
	}
	sampler, share := strings.ToLower(strings.TrimSpace(program.Lookup(env, otelSampler))), strings.TrimSpace(program.Lookup(env, otelSamplerArg))
	if !slices.Contains(samplers, sampler) {
		odd = append(odd, fmt.Sprintf("%s is %q, but must be one of %s: all traces are sent", otelSampler, sampler, strings.Join(samplers[1:], ", ")))
	}
	if strings.HasSuffix(sampler, "traceidratio") && share != "" && !isShare(share) {
		odd = append(odd, fmt.Sprintf("%s is %q, but must be a number from 0 to 1: all traces are sent", otelSamplerArg, share))
	}
	return odd
}

func isShare(text string) bool {
	share, err := strconv.ParseFloat(text, 64)
	return err == nil && share >= 0 && share <= 1
}

// listed returns the names of a list, in lower case.
func listed(list string) []string {
	return strings.FieldsFunc(strings.ToLower(list), func(r rune) bool { return r == ',' || r == ' ' })
}
