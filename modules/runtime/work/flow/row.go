package flow

import (
	"encoding/json"
	"time"
)

// rowData is the column data of a run's row. Only add fields.
type rowData struct {
	header
	rowProgress
	// Events holds the payloads of the events in the row, by topic.
	Events map[string][]json.RawMessage `json:"events,omitempty"`
}

type rowProgress struct {
	progress
	// Arrivals has the times for rowData.Events, except for those that release 0.5 has saved.
	Arrivals map[string][]time.Time `json:"arrivals,omitempty"`
	// IsActive is record.wasLeftActive. Only a placeholder has it.
	IsActive bool `json:"active,omitempty"`
}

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
	return json.Marshal(row)
}

// decodeRow is the reverse of encodeRow. An event without a time counts as arriving now.
func decodeRow(data []byte, r *record, now time.Time) error {
	var row rowData
	if err := json.Unmarshal(data, &row); err != nil {
		return err
	}
	if err := row.unwrapPlaceholder(); err != nil {
		return err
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
