package watching

import (
	"encoding/json"

	"holon/transport/events"
)

// batch is the JSON that a link sends. Readers ignore unknown fields, so a later release can add some.
type batch struct {
	// Missed says that events before these were dropped.
	Missed bool   `json:"missed,omitempty"`
	Events []item `json:"events,omitempty"`
}

type item struct {
	Topic  string          `json:"topic"`
	Schema int             `json:"schema"`
	Trace  string          `json:"trace,omitempty"`
	Data   json.RawMessage `json:"data"`
}

func encodeBatch(list []*events.Event, missed bool) ([]byte, error) {
	b := batch{Missed: missed, Events: make([]item, len(list))}
	for i, e := range list {
		b.Events[i] = item{Topic: e.Topic, Schema: e.Schema, Trace: e.Trace, Data: e.Data}
	}
	return json.Marshal(b)
}

func decodeBatch(body []byte) (list []*events.Event, missed bool, err error) {
	var b batch
	if err := json.Unmarshal(body, &b); err != nil {
		return nil, false, err
	}
	for _, i := range b.Events {
		list = append(list, &events.Event{Topic: i.Topic, Schema: i.Schema, Trace: i.Trace, Data: i.Data})
	}
	return list, b.Missed, nil
}
