package telemetry

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"go.opentelemetry.io/otel/attribute"
	sdk "go.opentelemetry.io/otel/sdk/trace"

	"holon/cmd/internal/program"
)

// otelEnv reads the OTEL environment variables, and collects one warning for each invalid one.
//
// The OpenTelemetry libraries read these variables too. But they fail or panic on some values, and log others that may be secrets. So
// the node passes explicit options, which override what the libraries have read.
type otelEnv struct {
	env      []string
	warnings []string
}

func (v *otelEnv) warn(format string, args ...any) {
	v.warnings = append(v.warnings, fmt.Sprintf(format, args...))
}

// firstNonEmpty returns the name and value of the first of the variables that is not empty.
func (v *otelEnv) firstNonEmpty(names ...string) (name, value string) {
	for _, name := range names {
		if value := strings.TrimSpace(program.Getenv(v.env, name)); value != "" {
			return name, value
		}
	}
	return "", ""
}

// otlpVariables returns the names of the two environment variables for an exporter setting. The variable that is specific to traces
// comes first, because it overrides the general one.
func otlpVariables(setting string) []string {
	return []string{"OTEL_EXPORTER_OTLP_TRACES_" + setting, "OTEL_EXPORTER_OTLP_" + setting}
}

// readEnum reads the first of the named variables that is set, and returns its value in lower case. If that value is not in allowed,
// readEnum returns the default, allowed[0].
func (v *otelEnv) readEnum(allowed []string, names ...string) string {
	name, value := v.firstNonEmpty(names...)
	if lower := strings.ToLower(value); slices.Contains(allowed, lower) {
		return lower
	}
	if value != "" {
		v.warn("%s is %.80q, but must be one of %s: %s is used", name, value, strings.Join(allowed, ", "), allowed[0])
	}
	return allowed[0]
}

// readInt reads an integer from the first of the named environment variables that is set. A value above the maximum is lowered to it.
// The fallback replaces a value that is unset, invalid or below the minimum.
func (v *otelEnv) readInt(fallback, minimum, maximum int, names ...string) int {
	name, value := v.firstNonEmpty(names...)
	n, err := strconv.Atoi(value)
	used := min(n, maximum)
	if err != nil && !errors.Is(err, strconv.ErrRange) || n < minimum {
		used = fallback
	}
	if value != "" && (err != nil || used != n) {
		v.warn("%s is %.80q, but must be a number from %d to %d: %d is used", name, value, minimum, maximum, used)
	}
	return used
}

// readMilliseconds reads a duration in milliseconds from the first of the named environment variables that is set. The result is at
// most one day. The fallback replaces a value that is unset, invalid or below the minimum.
func (v *otelEnv) readMilliseconds(fallback, minimum int, names ...string) time.Duration {
	return time.Duration(v.readInt(fallback, minimum, 24*60*60*1000, names...)) * time.Millisecond
}

// Tracing is configured by OpenTelemetry's standard variables
// (https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/), not by holon's settings. Operators often set
// these for all their programs, so a value that holon cannot use must not prevent a start.
const (
	otelDisabled   = "OTEL_SDK_DISABLED"
	otelExporter   = "OTEL_TRACES_EXPORTER"
	OtelEndpoint   = "OTEL_EXPORTER_OTLP_ENDPOINT"
	otelAttributes = "OTEL_RESOURCE_ATTRIBUTES"

	// defaultOTLPEndpoint is the collector's URL if OTEL_TRACES_EXPORTER is otlp and no endpoint is set.
	defaultOTLPEndpoint = "http://localhost:4318"
)

// collectorURL returns the endpoint for traces, without credentials, or "" if tracing is off.
func (v *otelEnv) collectorURL() (endpointURL string) {
	_, exporter := v.firstNonEmpty(otelExporter)
	named := splitList(exporter)
	variable, endpoint := v.firstNonEmpty(otlpVariables("ENDPOINT")...)
	if endpoint == "" && slices.Contains(named, "otlp") {
		endpoint = defaultOTLPEndpoint
	}
	if exporter == "" && endpoint == "" || strings.EqualFold(exporter, "none") || v.readEnum([]string{"false", "true"}, otelDisabled) == "true" {
		return ""
	}
	if endpointURL = endpoint; variable != "" {
		endpointURL = v.parseEndpoint(variable, endpoint)
	}
	if slices.ContainsFunc(named, func(name string) bool { return name != "otlp" }) {
		v.warn("%s is %.80q, but only otlp is supported: traces go to %s", otelExporter, exporter, cmp.Or(endpointURL, "no collector"))
	}
	return endpointURL
}

// parseEndpoint reduces a collector's URL to its scheme, host and path. It returns "" if the URL is invalid.
// OTEL_EXPORTER_OTLP_INSECURE and its variant for traces can override the scheme.
func (v *otelEnv) parseEndpoint(variable, endpoint string) string {
	u, err := url.Parse(endpoint)
	if err == nil && u.Port() != "" {
		_, err = strconv.ParseUint(u.Port(), 10, 16)
	}
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		v.warn("%s needs http:// or https://, a host and a valid port, such as http://collector:4318: no traces are sent", variable)
		return ""
	}
	if u.User != nil || u.RawQuery != "" {
		v.warn("%s has a user or a query, which is not sent: put credentials into OTEL_EXPORTER_OTLP_HEADERS, such as Authorization=Basic%%20BASE64", variable)
	}
	scheme := u.Scheme
	switch name, insecure := v.firstNonEmpty(otlpVariables("INSECURE")...); strings.ToLower(insecure) {
	case "":
	case "true", "false":
		if strings.EqualFold(insecure, "true") != (scheme == "http") {
			scheme = map[string]string{"http": "https", "https": "http"}[scheme]
			v.warn("%s is %s, so traces are sent by %s although %s says %s: remove it, or change the endpoint", name, insecure, scheme, variable, u.Scheme)
		}
	default:
		v.warn("%s is %.80q, but must be true or false: traces are sent by %s", name, insecure, scheme)
	}
	return (&url.URL{Scheme: scheme, Host: u.Host, Path: u.Path}).String()
}

// checkPropagators warns if OTEL_PROPAGATORS names a propagator that holon does not support.
func (v *otelEnv) checkPropagators() {
	name, value := v.firstNonEmpty("OTEL_PROPAGATORS")
	if slices.ContainsFunc(splitList(value), func(name string) bool { return name != "tracecontext" && name != "baggage" }) {
		v.warn("%s is %.80q, but only tracecontext is supported: traces continue by the header traceparent", name, value)
	}
}

// samplers lists the supported values of OTEL_TRACES_SAMPLER. The first is the default.
var samplers = []string{"parentbased_always_on", "parentbased_always_off", "parentbased_traceidratio", "always_on", "always_off", "traceidratio"}

func (v *otelEnv) sampler() sdk.Sampler {
	kind, byParent := strings.CutPrefix(v.readEnum(samplers, "OTEL_TRACES_SAMPLER"), "parentbased_")
	sampler := sdk.AlwaysSample()
	switch name, text := v.firstNonEmpty("OTEL_TRACES_SAMPLER_ARG"); {
	case kind == "always_off":
		sampler = sdk.NeverSample()
	case kind == "traceidratio" && text != "":
		if share, err := strconv.ParseFloat(text, 64); err == nil && share >= 0 && share <= 1 {
			sampler = sdk.TraceIDRatioBased(share)
		} else {
			v.warn("%s is %.80q, but must be a number from 0 to 1: 1 is used", name, text)
		}
	}
	if byParent {
		return sdk.ParentBased(sampler)
	}
	return sampler
}

// maxQueuedSpans limits the sizes of the span queue and of a batch, because the library allocates both at the start.
const maxQueuedSpans = 1 << 20

func (v *otelEnv) batchOptions() []sdk.BatchSpanProcessorOption {
	queue := v.readInt(sdk.DefaultMaxQueueSize, 1, maxQueuedSpans, "OTEL_BSP_MAX_QUEUE_SIZE")
	return []sdk.BatchSpanProcessorOption{
		sdk.WithMaxQueueSize(queue),
		sdk.WithMaxExportBatchSize(v.readInt(min(sdk.DefaultMaxExportBatchSize, queue), 1, queue, "OTEL_BSP_MAX_EXPORT_BATCH_SIZE")),
		sdk.WithBatchTimeout(v.readMilliseconds(sdk.DefaultScheduleDelay, 1, "OTEL_BSP_SCHEDULE_DELAY")),
		sdk.WithExportTimeout(v.readMilliseconds(sdk.DefaultExportTimeout, 0, "OTEL_BSP_EXPORT_TIMEOUT")),
	}
}

// spanLimits returns the configured limits of a span. A negative number means no limit, as in the library.
func (v *otelEnv) spanLimits() sdk.SpanLimits {
	limit := func(fallback int, names ...string) int {
		return v.readInt(fallback, math.MinInt32, math.MaxInt32, names...)
	}
	l := sdk.NewSpanLimits()
	l.AttributeValueLengthLimit = limit(sdk.DefaultAttributeValueLengthLimit, "OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT", "OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT")
	l.AttributeCountLimit = limit(sdk.DefaultAttributeCountLimit, "OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT", "OTEL_ATTRIBUTE_COUNT_LIMIT")
	l.EventCountLimit = limit(sdk.DefaultEventCountLimit, "OTEL_SPAN_EVENT_COUNT_LIMIT")
	l.LinkCountLimit = limit(sdk.DefaultLinkCountLimit, "OTEL_SPAN_LINK_COUNT_LIMIT")
	l.AttributePerEventCountLimit = limit(sdk.DefaultAttributePerEventCountLimit, "OTEL_EVENT_ATTRIBUTE_COUNT_LIMIT")
	l.AttributePerLinkCountLimit = limit(sdk.DefaultAttributePerLinkCountLimit, "OTEL_LINK_ATTRIBUTE_COUNT_LIMIT")
	return l
}

// resourceAttributes returns the attributes from OTEL_RESOURCE_ATTRIBUTES and OTEL_SERVICE_NAME. It replaces invalid UTF-8 in values,
// which would make every export fail. Invalid UTF-8 in a name is an error.
func (v *otelEnv) resourceAttributes() (all []attribute.KeyValue, _ error) {
	add := func(variable, key, value string) {
		if !utf8.ValidString(value) {
			v.warn("%s has a value that is not UTF-8: its other bytes are replaced", variable)
		}
		all = append(all, attribute.String(key, strings.ToValidUTF8(value, "\uFFFD")))
	}
	_, list := v.firstNonEmpty(otelAttributes)
	for i, entry := range strings.Split(list, ",") {
		key, value, found := strings.Cut(entry, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		if plain, err := url.PathUnescape(value); err == nil { // a value that fails to decode, such as 100%, is used as it is
			value = plain
		}
		switch {
		case strings.TrimSpace(entry) == "":
		case !found || key == "":
			v.warn("entry %d of %s is left out: write name=value with commas between entries", i+1, otelAttributes)
		case !utf8.ValidString(key): // the library would add this key despite the options
			return nil, errors.New(otelAttributes + " has a name that is not UTF-8")
		default:
			add(otelAttributes, key, value)
		}
	}
	if variable, name := v.firstNonEmpty("OTEL_SERVICE_NAME"); name != "" {
		add(variable, "service.name", name)
	}
	return all, nil
}

// splitList splits a list at commas and spaces, and converts it to lower case.
func splitList(list string) []string {
	return strings.FieldsFunc(strings.ToLower(list), func(r rune) bool { return r == ',' || r == ' ' })
}
