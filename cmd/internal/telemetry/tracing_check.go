package telemetry

import (
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"golang.org/x/net/http/httpguts"

	"holon/cmd/internal/program"
)

// headerVariables have credentials, so no warning repeats any part of them.
var headerVariables = []string{otelHeaders, "OTEL_EXPORTER_OTLP_TRACES_HEADERS"}

// oddHeaders says which entries the exporter cannot send.
func oddHeaders(env []string) (odd []string) {
	for _, variable := range headerVariables {
		for i, entry := range strings.Split(program.Lookup(env, variable), ",") {
			name, value, found := strings.Cut(strings.TrimSpace(entry), "=")
			value, err := url.PathUnescape(value)
			usable := found && err == nil && httpguts.ValidHeaderFieldName(strings.TrimSpace(name)) && httpguts.ValidHeaderFieldValue(strings.TrimSpace(value))
			if !usable && strings.TrimSpace(entry) != "" {
				odd = append(odd, fmt.Sprintf("entry %d of %s cannot be sent: write name=value with commas between entries and values "+
					"URL-encoded, such as Authorization=Bearer%%20TOKEN", i+1, variable))
			}
		}
	}
	return odd
}

// shortestHidden is the length from which a word of a header counts as a secret. Shorter ones, such as Bearer, are in too many texts.
const shortestHidden = 8

// headerHider hides the values of the headers in a text: a collector may repeat what it refuses.
func headerHider(env []string) *strings.Replacer {
	var pairs []string
	for _, variable := range headerVariables {
		for entry := range strings.SplitSeq(program.Lookup(env, variable), ",") {
			_, value, _ := strings.Cut(entry, "=")
			value, _ = url.PathUnescape(value) // or it is not sent
			for _, word := range slices.DeleteFunc(strings.Fields(value), func(w string) bool { return len(w) < shortestHidden }) {
				pairs = append(pairs, word, "***")
			}
		}
	}
	return strings.NewReplacer(pairs...)
}

// batching reads the variables for batches of spans. The library takes any number, and panics or spins with some.
func batching(env []string) (options []sdk.BatchSpanProcessorOption, odd []string) {
	number := func(variable string, usual, most int) int {
		text := strings.TrimSpace(program.Lookup(env, variable))
		n, err := strconv.Atoi(text)
		if err == nil && n >= 1 && n <= most {
			return n
		}
		if text != "" {
			odd = append(odd, fmt.Sprintf("%s is %q, but must be a number from 1 to %d: %d is used", variable, text, most, usual))
		}
		return usual
	}
	const mostSpans, mostMillis = 1 << 24, 24 * 60 * 60 * 1000
	queue := number("OTEL_BSP_MAX_QUEUE_SIZE", sdk.DefaultMaxQueueSize, mostSpans)
	batch := number("OTEL_BSP_MAX_EXPORT_BATCH_SIZE", sdk.DefaultMaxExportBatchSize, mostSpans)
	delay := number("OTEL_BSP_SCHEDULE_DELAY", sdk.DefaultScheduleDelay, mostMillis)
	return []sdk.BatchSpanProcessorOption{
		sdk.WithMaxQueueSize(queue), sdk.WithMaxExportBatchSize(min(batch, queue)), sdk.WithBatchTimeout(time.Duration(delay) * time.Millisecond),
	}, odd
}
