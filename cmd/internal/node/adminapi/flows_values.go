package adminapi

import (
	"encoding/json"
	"fmt"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/timeline"
)

// These limits equal those of a kept body and of a kept trace. The second keeps the reply for a long run small enough to be forwarded.
const (
	maxFlowValueBytes = 16 << 10
	maxRunValuesBytes = 512 << 10
)

// flowValueList collects the values of one run, masked and within the size limits.
type flowValueList struct {
	values     []admin.FlowValue
	shownBytes int
}

// add appends a value of the flow or step with the given name.
func (l *flowValueList) add(step int, part, name string, data json.RawMessage) {
	if len(data) == 0 {
		return
	}
	value := admin.FlowValue{Step: step, Part: part}
	switch {
	case len(data) > maxFlowValueBytes:
		value.Omitted = fmt.Sprintf("too large to show: %d bytes, and the limit is %d KiB", len(data), maxFlowValueBytes>>10)
	case l.shownBytes+len(data) > maxRunValuesBytes:
		value.Omitted = fmt.Sprintf("not shown: the run's values exceed %d KiB", maxRunValuesBytes>>10)
	default:
		value.JSON = timeline.RedactNamedJSON(name, data)
		l.shownBytes += len(data)
	}
	l.values = append(l.values, value)
}
