package eventbridge

import (
	"regexp"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/eventbridge/types"

	"holon/modules/broker"
)

const (
	// maxEntriesPerCall and maxCallBytes are the limits of one call of PutEvents. The size must be less than maxCallBytes.
	maxEntriesPerCall = 10
	maxCallBytes      = 1 << 20
	// maxMultiEntryBytes bounds a call with several entries. It is the API's former limit, which emulators still have. A larger entry is sent alone.
	maxMultiEntryBytes = 256_000
	// timeFieldBytes is what the time counts for in the size of an entry.
	timeFieldBytes = 14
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
		TraceHeader:  xrayTraceHeader(e.Attributes["traceparent"]),
	}
	if at, err := time.Parse(time.RFC3339Nano, e.Attributes["time"]); err == nil {
		request.Time = &at
	}
	return entry{request, index}
}

// size is computed as the EventBridge user guide says.
func (e entry) size() int {
	return timeFieldBytes + len(*e.Source) + len(*e.DetailType) + len(*e.Detail)
}

// traceparentPattern has the two parts of an X-Ray trace id, the span, and the last digit of the flags if the trace is sampled.
var traceparentPattern = regexp.MustCompile(`^00-([0-9a-f]{8})([0-9a-f]{24})-([0-9a-f]{16})-[0-9a-f](?:([13579bdf])|[02468ace])$`)

// xrayTraceHeader translates a W3C traceparent for X-Ray. It returns nil for any other text.
func xrayTraceHeader(traceparent string) *string {
	parts := traceparentPattern.FindStringSubmatch(traceparent)
	if parts == nil {
		return nil
	}
	sampled := "0"
	if parts[4] != "" {
		sampled = "1"
	}
	return aws.String("Root=1-" + parts[1] + "-" + parts[2] + ";Parent=" + parts[3] + ";Sampled=" + sampled)
}

// splitIntoCalls divides entries into calls.
func splitIntoCalls(entries []entry) (calls [][]entry) {
	first, size := 0, 0
	for i, e := range entries {
		if i > first && (i-first == maxEntriesPerCall || size+e.size() > maxMultiEntryBytes) {
			calls, first, size = append(calls, entries[first:i]), i, 0
		}
		size += e.size()
	}
	if first < len(entries) {
		calls = append(calls, entries[first:])
	}
	return calls
}
