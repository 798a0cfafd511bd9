package watching

import (
	"encoding/json"
	"slices"

	"holon/transport/runtime/delivery/model"
)

// eventBatch is the JSON body in which events are sent to a module's instance on another node. The receiving node ignores unknown
// fields, so a later release can add fields. Release 0.6 knows only Missed and Events.
type eventBatch struct {
	// Missed is true if the sender has dropped events before this batch.
	Missed bool `json:"missed,omitempty"`
	// MissedTenants narrows Missed to some tenants, each in the form of encoded context values.
	MissedTenants []string `json:"missed_tenants,omitempty"`
	// Events were committed by the sender, and Logged were read from the log. They are apart, because release 0.6 recognizes no repeats.
	Events []batchEvent `json:"events,omitempty"`
	Logged []batchEvent `json:"logged,omitempty"`
	// Stopped is the id of the sending instance, if that has stopped without a loss.
	Stopped string `json:"stopped,omitempty"`
}

// batchEvent is one event as it is sent to another node. It has only the fields of model.Event that the receiving code needs.
type batchEvent struct {
	// Release 0.6 sends neither ID nor Source.
	ID            string          `json:"id,omitempty"`
	Source        source          `json:"source,omitempty"`
	Topic         string          `json:"topic"`
	Schema        int             `json:"schema"`
	Trace         string          `json:"trace,omitempty"`
	Cause         string          `json:"cause,omitempty"`
	Data          json.RawMessage `json:"data"`
	RemovedFields []string        `json:"removed_fields,omitempty"`
}

func newBatch(list []event, missed loss) eventBatch {
	b := eventBatch{Missed: len(missed) > 0}
	for t := range missed {
		if t != everyone {
			b.MissedTenants = append(b.MissedTenants, t.AddTo(""))
		}
	}
	for _, e := range list {
		sent := batchEvent{
			ID: e.ID, Source: e.source, Topic: e.Topic, Schema: e.Schema, Trace: e.Trace, Cause: e.Cause, Data: e.Data, RemovedFields: e.RemovedFields,
		}
		if e.source == fromLog {
			b.Logged = append(b.Logged, sent)
		} else {
			b.Events = append(b.Events, sent)
		}
	}
	return b
}

func (b *eventBatch) events() (list []event) {
	for _, i := range slices.Concat(b.Events, b.Logged) {
		e := &model.Event{ID: i.ID, Topic: i.Topic, Schema: i.Schema, Trace: i.Trace, Cause: i.Cause, Data: i.Data, RemovedFields: i.RemovedFields}
		list = append(list, event{e, i.Source})
	}
	return list
}

// loss returns the tenants whose events the sender has dropped.
func (b *eventBatch) loss(d Declaration) (missed loss) {
	for _, values := range b.MissedTenants {
		missed.add(d.ownerIn(values))
	}
	if b.Missed && len(missed) == 0 {
		missed.add(everyone)
	}
	return missed
}
