package admin

import (
	"context"
	"encoding/json"
	"time"

	"holon/cmd/internal/terminal"
	"holon/transport/events"
)

// Events as the admin port tells them; `holon events -o json` prints the same.

// EventPage is a page of a list.
type EventPage struct {
	Items []EventRow `json:"items"`
	// Next goes into before for the next page; it is empty on the last one.
	Next string `json:"next"`
}

// EventRow is an event and what became of it for one subscriber.
type EventRow struct {
	EventHead
	DeliveryStatus
}

// EventHead is an event without its payload, which no node tells another one for a list.
type EventHead struct {
	ID      string    `json:"id"`
	Topic   string    `json:"topic"`
	Key     string    `json:"key"`
	Version int64     `json:"version"`
	Schema  int       `json:"schema"`
	Time    time.Time `json:"time"`
	Trace   string    `json:"trace,omitempty"`
	Cause   string    `json:"cause,omitempty"`
}

// DeliveryStatus is where a delivery stands. An event that nobody listens to has one without a subscriber.
type DeliveryStatus struct {
	Subscriber string       `json:"subscriber,omitempty"`
	State      events.State `json:"state"`
	// Replay is the id of the replay that made the delivery, empty for the first one.
	Replay   string    `json:"replay,omitempty"`
	Attempts int       `json:"attempts"`
	Due      time.Time `json:"due,omitzero"`
	Reason   string    `json:"reason,omitempty"`
}

// EventWithPayload is an event with its payload, for whoever may see that.
type EventWithPayload struct {
	events.Event
	Data json.RawMessage `json:"data,omitempty"`
}

// PayloadJSON returns an event's data as JSON. An inlet stores a bad message as text, which becomes a JSON string.
func PayloadJSON(data []byte) json.RawMessage {
	if len(data) == 0 || json.Valid(data) {
		return data
	}
	quoted, _ := json.Marshal(string(data)) // a string always encodes
	return quoted
}

// EventDetails is one event and all that is known of it.
type EventDetails struct {
	EventWithPayload
	DataWithheld string           `json:"data_withheld,omitempty"`
	Deliveries   []DeliveryStatus `json:"deliveries"`
}

// EventTail is what has happened since a cursor, oldest first, and the cursor for the next call.
type EventTail struct {
	Items        []EventWithPayload `json:"items"`
	Cursor       string             `json:"cursor"`
	DataWithheld string             `json:"data_withheld,omitempty"`
}

// BacklogStatus is what a subscriber has yet to get from one module.
type BacklogStatus struct {
	Module     string `json:"module"`
	Subscriber string `json:"subscriber"`
	// Open are waiting or retrying; Oldest is the time of the oldest of their events.
	Open   int       `json:"open"`
	Oldest time.Time `json:"oldest,omitzero"`
	Parked int       `json:"parked"`
}

// BacklogList is what all subscribers have yet to get.
type BacklogList struct {
	Items []BacklogStatus `json:"items"`
	Brokers
}

// NewEventRow is an entry of the log as a list shows it.
func NewEventRow(e events.Entry) EventRow {
	head := EventHead{
		ID: e.Event.ID, Topic: e.Event.Topic, Key: e.Event.Key, Version: e.Event.Version,
		Schema: e.Event.Schema, Time: e.Event.Time, Trace: e.Event.Trace, Cause: e.Event.Cause,
	}
	return EventRow{EventHead: head, DeliveryStatus: NewDeliveryStatus(e)}
}

// NewDeliveryStatus is what became of an event for one subscriber.
func NewDeliveryStatus(e events.Entry) DeliveryStatus {
	return DeliveryStatus{
		Subscriber: e.Subscriber, State: e.State, Replay: e.Replay, Attempts: e.Attempts, Due: e.Due, Reason: e.Reason,
	}
}

// ReadBacklog asks the office how much of what waits where.
func ReadBacklog(ctx context.Context, office *events.Admin) ([]BacklogStatus, error) {
	backlog, err := office.Backlog(ctx)
	if err != nil {
		return nil, err
	}
	return BacklogStatuses(backlog), nil
}

// BacklogStatuses is the backlog of a node's modules as /status shows it.
func BacklogStatuses(backlog []events.ModuleBacklog) []BacklogStatus {
	out := make([]BacklogStatus, len(backlog))
	for i, b := range backlog {
		out[i] = BacklogStatus{Module: b.Module, Subscriber: b.Subscriber, Open: b.Open, Oldest: b.Oldest, Parked: b.Parked}
	}
	return out
}

// EventChangeRequest is what a changing verb is to be done to. To mean everything one must say so.
type EventChangeRequest struct {
	Selection
	All bool `json:"all,omitempty"`
}

// EventChangeReply says to how many deliveries it was done.
type EventChangeReply struct {
	Count int `json:"count"`
	// Replay is the id that the deliveries of a replay carry.
	Replay string `json:"replay,omitempty"`
}

// How many rows a page of events has, and at most; and how many of the past can be followed up at most.
const (
	DefaultRows    = 50
	MaxRows        = 1000
	MaxTailHistory = 200
)

// FormatNextAttempt is when a delivery is tried again.
func (d DeliveryStatus) FormatNextAttempt(now time.Time) string {
	switch {
	case d.Due.IsZero():
		return terminal.Dash
	case !d.Due.After(now):
		return "now"
	default:
		return "in " + d.Due.Sub(now).Round(time.Second).String()
	}
}

// FormatSubscriber names the delivery's subscriber, and its replay where it has one.
func (d DeliveryStatus) FormatSubscriber() string {
	switch {
	case d.Subscriber == "":
		return terminal.Dash
	case d.Replay != "":
		return d.Subscriber + " (replay)"
	default:
		return d.Subscriber
	}
}
