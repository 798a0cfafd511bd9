package flow

import (
	"encoding/json"
	"slices"
	"time"
)

// rowData is the column data of a run's row. Release 0.5 reads and rewrites it too, and drops the fields that it does not know.
//
// So if 0.5 would misread a run, or lose something that it needs, the whole rowProgress is stored as the result of one placeholder step. No
// function has that step, so 0.5 parks the run before any step or undo. It can still add events to the run, and cancel it.
type rowData struct {
	header
	rowProgress
	// Events holds the payloads of the events in the row, by topic.
	Events map[string][]json.RawMessage `json:"events,omitempty"`
}

type rowProgress struct {
	progress
	// Arrivals has the times for rowData.Events, except for those that release 0.5 has saved. IsActive is record.wasLeftActive.
	Arrivals map[string][]time.Time `json:"arrivals,omitempty"`
	IsActive bool                   `json:"active,omitempty"`
}

// Release 0.5 shows the placeholder's kind and name to operators.
const (
	placeholderKind = "steps"
	placeholderName = "that need a later release of holon"
)

func encodeRow(r *record) ([]byte, error) {
	row := rowData{header: r.header, Events: make(map[string][]json.RawMessage)}
	row.rowProgress = rowProgress{progress: r.progress, Arrivals: make(map[string][]time.Time)}
	row.Steps = r.Steps[r.pagedSteps:]
	if r.Paged.HasInput {
		row.Input = json.RawMessage("null")
	}
	for _, e := range r.events.inRow() {
		row.Events[e.Topic] = append(row.Events[e.Topic], e.Data)
		row.Arrivals[e.Topic] = append(row.Arrivals[e.Topic], e.Arrived)
	}
	if !needsPlaceholder(r) {
		return json.Marshal(row)
	}
	row.IsActive = r.status.isActive() || r.status == unstarted
	hidden, err := json.Marshal(row.rowProgress)
	if err != nil {
		return nil, err
	}
	placeholder := &stepRecord{Step: Step{Kind: placeholderKind, Name: placeholderName, Status: Waiting, Began: r.Started}, Result: hidden}
	if final := r.finalStep(); final != nil { // so that 0.5 refuses to cancel the run
		placeholder.IsFinal = true
		if final.Status == Done {
			placeholder.Status = Done
		}
	}
	row.rowProgress = rowProgress{progress: progress{Steps: []*stepRecord{placeholder}}}
	return json.Marshal(row)
}

func needsPlaceholder(r *record) bool {
	switch {
	case r.Paged.Count > 0, r.NeedsVersion > 0, r.HasChosenEvents, r.IsForced, r.WasTakenOver:
		return true
	default:
		return slices.ContainsFunc(r.Steps, needsItsFailure)
	}
}

// needsItsFailure reports whether a run would go on differently if it kept only the status of a step's error.
func needsItsFailure(s *stepRecord) bool {
	if s.Failure == nil {
		return false
	}
	return s.Failure.HasMatched || s.isIrreversible()
}

// decodeRow is the reverse of encodeRow. An event without a time counts as arriving now.
func decodeRow(data []byte, r *record, now time.Time) error {
	var row rowData
	if err := json.Unmarshal(data, &row); err != nil {
		return err
	}
	if len(row.Steps) > 0 && row.Steps[0].Kind == placeholderKind {
		hidden := row.Steps[0].Result
		row.rowProgress = rowProgress{}
		if err := json.Unmarshal(hidden, &row.rowProgress); err != nil {
			return err
		}
	}
	r.header = row.header
	r.progress = row.progress
	r.wasLeftActive = row.IsActive
	for topic, payloads := range row.Events {
		for i, payload := range payloads {
			e := &event{Topic: topic, Arrived: now, Data: payload}
			if i < len(row.Arrivals[topic]) {
				e.Arrived = row.Arrivals[topic][i]
			}
			r.events.waiting = append(r.events.waiting, e)
		}
	}
	return nil
}
