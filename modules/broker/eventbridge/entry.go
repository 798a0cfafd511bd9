package eventbridge

import (
	"regexp"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/eventbridge/types"

	"holon/modules/broker"
)

const (
	// maxEntries and maxSize are the limits of one call of PutEvents. The size must be less than maxSize.
	maxEntries = 10
	maxSize    = 1 << 20
	// sharedSize bounds a call with several entries. It is the API's former limit, which emulators still have. A larger entry is sent alone.
	sharedSize = 256_000
	// timeSize is what the time counts for in the size of an entry.
	timeSize = 14
)

// entry is an event as PutEvents takes it, and its place in the batch.
type entry struct {
	types.PutEventsRequestEntry
	index int
}

func newEntry(bus string, e broker.Event, index int) entry {
	request := types.PutEventsRequestEntry{
		EventBusName: &bus,
		Source:       aws.String(e.Attributes["source"]),
		DetailType:   aws.String(e.Type()),
		Detail:       aws.String(string(e.Structured())),
		TraceHeader:  traceHeader(e.Attributes["traceparent"]),
	}
	if at, err := time.Parse(time.RFC3339Nano, e.Attributes["time"]); err == nil {
		request.Time = &at
	}
	return entry{request, index}
}

// size is computed as the EventBridge user guide says.
func (e entry) size() int { return timeSize + len(*e.Source) + len(*e.DetailType) + len(*e.Detail) }

// traceparentForm has the two parts of an X-Ray trace id, the span, and the last digit of the flags if the trace is sampled.
var traceparentForm = regexp.MustCompile(`^00-([0-9a-f]{8})([0-9a-f]{24})-([0-9a-f]{16})-[0-9a-f](?:([13579bdf])|[02468ace])$`)

// traceHeader translates a W3C traceparent for X-Ray. It returns nil for any other text.
func traceHeader(traceparent string) *string {
	parts := traceparentForm.FindStringSubmatch(traceparent)
	if parts == nil {
		return nil
	}
	sampled := "0"
	if parts[4] != "" {
		sampled = "1"
	}
	return aws.String("Root=1-" + parts[1] + "-" + parts[2] + ";Parent=" + parts[3] + ";Sampled=" + sampled)
}

// pack divides entries into calls.
func pack(entries []entry) (calls [][]entry) {
	first, size := 0, 0
	for i, e := range entries {
		if i > first && (i-first == maxEntries || size+e.size() > sharedSize) {
			calls, first, size = append(calls, entries[first:i]), i, 0
		}
		size += e.size()
	}
	if first < len(entries) {
		calls = append(calls, entries[first:])
	}
	return calls
}
