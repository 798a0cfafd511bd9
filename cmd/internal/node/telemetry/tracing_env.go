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

// variables reads OTEL variables, and collects one warning for each that cannot be used. The libraries read them too, but they fail or
// panic on some values and log others that may be secrets. So they get options that override what they have read.
type variables struct {
	env []string
	odd []string
}

func (v *variables) warn(format string, args ...any) {
	v.odd = append(v.odd, fmt.Sprintf(format, args...))
}

// first returns the first of some variables that has a value.
func (v *variables) first(names ...string) (name, value string) {
	for _, name := range names {
		if value := strings.TrimSpace(program.Getenv(v.env, name)); value != "" {
			return name, value
		}
	}
	return "", ""
}

// otlp returns the names of an exporter's setting: the variable for traces, which wins, and the one for all signals.
func otlp(setting string) []string {
	return []string{"OTEL_EXPORTER_OTLP_TRACES_" + setting, "OTEL_EXPORTER_OTLP_" + setting}
}

// word returns the allowed word that a variable has, in any case. The first word is the default.
func (v *variables) word(allowed []string, names ...string) string {
	name, value := v.first(names...)
	if word := strings.ToLower(value); slices.Contains(allowed, word) {
		return word
	}
	if value != "" {
		v.warn("%s is %.80q, but must be one of %s: %s is used", name, value, strings.Join(allowed, ", "), allowed[0])
	}
	return allowed[0]
}

// number returns the number that a variable has. It returns most for a greater number, and usual for any other value.
func (v *variables) number(usual, least, most int, names ...string) int {
	name, value := v.first(names...)
	n, err := strconv.Atoi(value)
	used := min(n, most)
	if err != nil && !errors.Is(err, strconv.ErrRange) || n < least {
		used = usual
	}
	if value != "" && (err != nil || used != n) {
		v.warn("%s is %.80q, but must be a number from %d to %d: %d is used", name, value, least, most, used)
	}
	return used
}

// millis is number for a time in milliseconds, of up to a day.
func (v *variables) millis(usual, least int, names ...string) time.Duration {
	return time.Duration(v.number(usual, least, 24*60*60*1000, names...)) * time.Millisecond
}

// Tracing is configured by the variables that OpenTelemetry gives every program
// (https://opentelemetry.io/docs/specs/otel/configuration/sdk-environment-variables/), not by settings of ours: who
// collects traces has them set for all programs already. So a value that cannot be used is no reason not to start.
const (
	otelDisabled   = "OTEL_SDK_DISABLED"
	otelExporter   = "OTEL_TRACES_EXPORTER"
	OtelEndpoint   = "OTEL_EXPORTER_OTLP_ENDPOINT"
	otelAttributes = "OTEL_RESOURCE_ATTRIBUTES"

	// otlpDefault is where traces go when only the exporter is named.
	otlpDefault = "http://localhost:4318"
)

// collector returns the endpoint for traces, without credentials, or "" if tracing is off.
func (v *variables) collector() (where string) {
	_, exporter := v.first(otelExporter)
	named := listed(exporter)
	variable, endpoint := v.first(otlp("ENDPOINT")...)
	if endpoint == "" && slices.Contains(named, "otlp") {
		endpoint = otlpDefault
	}
	if exporter == "" && endpoint == "" || strings.EqualFold(exporter, "none") || v.word([]string{"false", "true"}, otelDisabled) == "true" {
		return ""
	}
	if where = endpoint; variable != "" {
		where = v.endpoint(variable, endpoint)
	}
	if slices.ContainsFunc(named, func(name string) bool { return name != "otlp" }) {
		v.warn("%s is %.80q, but only otlp is supported: traces go to %s", otelExporter, exporter, cmp.Or(where, "nobody"))
	}
	return where
}

// endpoint returns the part of a URL that the exporter uses, "" where it can use none.
func (v *variables) endpoint(variable, endpoint string) string {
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
	switch name, insecure := v.first(otlp("INSECURE")...); strings.ToLower(insecure) {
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

func (v *variables) checkPropagators() {
	name, value := v.first("OTEL_PROPAGATORS")
	if slices.ContainsFunc(listed(value), func(name string) bool { return name != "tracecontext" && name != "baggage" }) {
		v.warn("%s is %.80q, but only tracecontext is supported: traces continue by the header traceparent", name, value)
	}
}

var samplers = []string{"parentbased_always_on", "parentbased_always_off", "parentbased_traceidratio", "always_on", "always_off", "traceidratio"}

func (v *variables) sampler() sdk.Sampler {
	kind, byParent := strings.CutPrefix(v.word(samplers, "OTEL_TRACES_SAMPLER"), "parentbased_")
	sampler := sdk.AlwaysSample()
	switch name, text := v.first("OTEL_TRACES_SAMPLER_ARG"); {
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

// mostSpans bounds the queue and a batch, which the library allocates at the start.
const mostSpans = 1 << 20

func (v *variables) batching() []sdk.BatchSpanProcessorOption {
	queue := v.number(sdk.DefaultMaxQueueSize, 1, mostSpans, "OTEL_BSP_MAX_QUEUE_SIZE")
	return []sdk.BatchSpanProcessorOption{
		sdk.WithMaxQueueSize(queue),
		sdk.WithMaxExportBatchSize(v.number(min(sdk.DefaultMaxExportBatchSize, queue), 1, queue, "OTEL_BSP_MAX_EXPORT_BATCH_SIZE")),
		sdk.WithBatchTimeout(v.millis(sdk.DefaultScheduleDelay, 1, "OTEL_BSP_SCHEDULE_DELAY")),
		sdk.WithExportTimeout(v.millis(sdk.DefaultExportTimeout, 0, "OTEL_BSP_EXPORT_TIMEOUT")),
	}
}

// spanLimits takes a negative number for no limit, as the library does.
func (v *variables) spanLimits() sdk.SpanLimits {
	limit := func(usual int, names ...string) int { return v.number(usual, math.MinInt32, math.MaxInt32, names...) }
	l := sdk.NewSpanLimits()
	l.AttributeValueLengthLimit = limit(sdk.DefaultAttributeValueLengthLimit, "OTEL_SPAN_ATTRIBUTE_VALUE_LENGTH_LIMIT", "OTEL_ATTRIBUTE_VALUE_LENGTH_LIMIT")
	l.AttributeCountLimit = limit(sdk.DefaultAttributeCountLimit, "OTEL_SPAN_ATTRIBUTE_COUNT_LIMIT", "OTEL_ATTRIBUTE_COUNT_LIMIT")
	l.EventCountLimit = limit(sdk.DefaultEventCountLimit, "OTEL_SPAN_EVENT_COUNT_LIMIT")
	l.LinkCountLimit = limit(sdk.DefaultLinkCountLimit, "OTEL_SPAN_LINK_COUNT_LIMIT")
	l.AttributePerEventCountLimit = limit(sdk.DefaultAttributePerEventCountLimit, "OTEL_EVENT_ATTRIBUTE_COUNT_LIMIT")
	l.AttributePerLinkCountLimit = limit(sdk.DefaultAttributePerLinkCountLimit, "OTEL_LINK_ATTRIBUTE_COUNT_LIMIT")
	return l
}

// attributes returns what the variables say of the node. A text that is not UTF-8 would fail every export.
func (v *variables) attributes() (all []attribute.KeyValue, _ error) {
	add := func(variable, key, value string) {
		if !utf8.ValidString(value) {
			v.warn("%s has a value that is not UTF-8: its other bytes are replaced", variable)
		}
		all = append(all, attribute.String(key, strings.ToValidUTF8(value, "\uFFFD")))
	}
	_, list := v.first(otelAttributes)
	for i, entry := range strings.Split(list, ",") {
		key, value, found := strings.Cut(entry, "=")
		key, value = strings.TrimSpace(key), strings.TrimSpace(value)
		if plain, err := url.PathUnescape(value); err == nil { // otherwise it was not encoded, as in 100%
			value = plain
		}
		switch {
		case strings.TrimSpace(entry) == "":
		case !found || key == "":
			v.warn("entry %d of %s is left out: write name=value with commas between entries", i+1, otelAttributes)
		case !utf8.ValidString(key): // the library adds it whatever the options say
			return nil, errors.New(otelAttributes + " has a name that is not UTF-8")
		default:
			add(otelAttributes, key, value)
		}
	}
	if variable, name := v.first("OTEL_SERVICE_NAME"); name != "" {
		add(variable, "service.name", name)
	}
	return all, nil
}

// listed returns the names of a list, in lower case.
func listed(list string) []string {
	return strings.FieldsFunc(strings.ToLower(list), func(r rune) bool { return r == ',' || r == ' ' })
}
