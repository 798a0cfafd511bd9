package eventbridge

import (
	"regexp"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/eventbridge/types"

	"holon/modules/broker"
)

const (
	// maxEntriesPerCall and maxCallBytes are the API's limits for one call of PutEvents. A call must be smaller than maxCallBytes.
	maxEntriesPerCall = 10
	maxCallBytes      = 1 << 20
	// maxMultiEntryBytes limits the size of a PutEvents request with several entries. It is the API's earlier limit, which emulators
	// still enforce. A larger entry is sent alone.
	maxMultiEntryBytes = 256_000
	// timeFieldBytes is the size that EventBridge counts for an entry's Time field.
	timeFieldBytes = 14
)

// putEventsEntry is an event in the form that PutEvents takes, together with its index in the batch.
type putEventsEntry struct {
	types.PutEventsRequestEntry
	index int
}

func newEntry(bus string, e broker.Event, index int) putEventsEntry {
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
	return putEventsEntry{request, index}
}

// size returns the entry's size in bytes, by the formula in the EventBridge user guide.
func (e putEventsEntry) size() int {
	return timeFieldBytes + len(*e.Source) + len(*e.DetailType) + len(*e.Detail)
}

// traceparentPattern matches a W3C traceparent header. Groups 1 and 2 are the two pieces of an X-Ray trace id, and group 3 is the span
// id. Group 4 matches only if the trace is sampled.
var traceparentPattern = regexp.MustCompile(`^00-([0-9a-f]{8})([0-9a-f]{24})-([0-9a-f]{16})-[0-9a-f](?:([13579bdf])|[02468ace])$`)

// xrayTraceHeader converts a W3C traceparent to an X-Ray trace header. It returns nil if the traceparent is invalid.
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

// splitIntoRequests groups entries, in order, into calls of PutEvents that stay within the limits for number and size.
func splitIntoRequests(entries []putEventsEntry) (calls [][]putEventsEntry) {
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
