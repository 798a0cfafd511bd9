package adminapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/timeline"
)

// These limits equal those of a kept body and of a kept trace. The second keeps the reply for a long run small enough to be forwarded.
const (
	maxFlowValueBytes = 16 << 10
	maxRunValuesBytes = 512 << 10
)

func (h *FlowHandler) showRun(r *http.Request) (any, error) {
	var flow, key string
	if err := admin.ParseQuery(r.URL.Query(), map[string]*string{"flow": &flow, "key": &key}); err != nil {
		return nil, err
	}
	state, values, err := h.FlowAdmin().Show(r.Context(), flow, key)
	if err != nil {
		return nil, err
	}
	run := admin.FlowRun{State: state, ValuesWithheld: h.Auth.reasonToHidePayloads(r)}
	if run.ValuesWithheld != "" {
		return run, nil
	}
	var shown flowValueList
	shown.add(0, "input", state.Flow, values.Input)
	shown.add(0, "result", state.Flow, values.Result)
	for i, step := range slices.Backward(values.Steps) { // if not all values fit, the latest steps matter most
		shown.add(i+1, "arguments", state.Steps[i].Name, step.Args)
		shown.add(i+1, "result", state.Steps[i].Name, step.Result)
	}
	slices.SortStableFunc(shown.values, func(a, b admin.FlowValue) int { return a.Step - b.Step })
	run.Values = shown.values
	return run, nil
}

// flowValueList collects the values of one run, masked and within the size limits.
type flowValueList struct {
	values     []admin.FlowValue
	shownBytes int
}

// add appends a value of the flow or step with the given name.
func (l *flowValueList) add(step int, part, name string, data json.RawMessage) {
	if len(data) == 0 || string(data) == "{}" { // a function without a result records an empty struct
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
