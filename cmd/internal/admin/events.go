package admin

import (
	"context"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"holon/cmd/internal/terminal"
	"holon/transport/events"
	"holon/transport/status"
)

// Selection says which events or deliveries are meant, in the words of flags, queries and bodies alike. It takes what
// agrees with all of its fields; an empty field agrees with everything.
type Selection struct {
	ID         string `json:"id,omitempty"`
	Topic      string `json:"topic,omitempty"`
	Key        string `json:"key,omitempty"`
	Subscriber string `json:"subscriber,omitempty"`
	State      string `json:"state,omitempty"`
	// Since and Until are what moment reads; Since is in, Until is out.
	Since string `json:"since,omitempty"`
	Until string `json:"until,omitempty"`
}

// Fields are the selection's by name, to be filled in or read.
func (s *Selection) Fields() map[string]*string {
	return map[string]*string{
		"id": &s.ID, "topic": &s.Topic, "key": &s.Key, "subscriber": &s.Subscriber, "state": &s.State,
		"since": &s.Since, "until": &s.Until,
	}
}

// HasFilter reports whether the selection is less than everything.
func (s Selection) HasFilter() bool { return s != Selection{} }

// Filter is the selection as the office takes it. Invalid when a time is none.
func (s Selection) Filter(now time.Time) (events.Filter, error) {
	f := events.Filter{ID: s.ID, Topic: s.Topic, Key: s.Key, Subscriber: s.Subscriber, State: events.State(s.State)}
	var err error
	if f.Since, err = ParseTimeOrAge(s.Since, now); err != nil {
		return f, status.New(status.Invalid, "", "since: %v", err)
	}
	if f.Until, err = ParseTimeOrAge(s.Until, now); err != nil {
		return f, status.New(status.Invalid, "", "until: %v", err)
	}
	return f, nil
}

// Query is the selection as a query.
func (s Selection) Query() url.Values {
	q := make(url.Values)
	for name, value := range s.Fields() {
		if *value != "" {
			q.Set(name, *value)
		}
	}
	return q
}

// How many rows a page of events has, and at most; and how many of the past can be followed up at most.
const (
	DefaultRows    = 50
	MaxRows        = 1000
	MaxTailHistory = 200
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

// NewEventRow is an entry of the log as a list shows it.
func NewEventRow(e events.Entry) EventRow {
	head := EventHead{
		ID: e.Event.ID, Topic: e.Event.Topic, Key: e.Event.Key, Version: e.Event.Version,
		Schema: e.Event.Schema, Time: e.Event.Time, Trace: e.Event.Trace, Cause: e.Event.Cause,
	}
	return EventRow{EventHead: head, DeliveryStatus: NewDeliveryStatus(e)}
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

// NewDeliveryStatus is what became of an event for one subscriber.
func NewDeliveryStatus(e events.Entry) DeliveryStatus {
	return DeliveryStatus{
		Subscriber: e.Subscriber, State: e.State, Replay: e.Replay, Attempts: e.Attempts, Due: e.Due, Reason: e.Reason,
	}
}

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

// EventsRequest asks a node for a page of the events in its logs.
type EventsRequest struct {
	Selection
	// Before is the id of an event: only older ones are meant. Limit is how many rows there are at least, if there are so many.
	Before string `json:"before,omitempty"`
	Limit  int    `json:"limit"`
}

// ParseEventsRequest reads one from a query.
func ParseEventsRequest(q url.Values) (r EventsRequest, err error) {
	fields := r.Fields()
	fields["before"] = &r.Before
	r.Limit, err = ParseListQuery(q, fields)
	return r, err
}

// Query is the request as ParseEventsRequest reads it.
func (r EventsRequest) Query() url.Values {
	q := r.Selection.Query()
	q.Set("limit", strconv.Itoa(r.Limit))
	if r.Before != "" {
		q.Set("before", r.Before)
	}
	return q
}

// IncludesBacklog reports whether this is the first page of all events. Such a page comes with the backlog.
func (r EventsRequest) IncludesBacklog() bool { return !r.HasFilter() && r.Before == "" }

// SelectBrokers returns those of b that come with the page: all with the backlog, and else the outlet that the request names.
func (r EventsRequest) SelectBrokers(b Brokers) Brokers {
	if r.IncludesBacklog() {
		return b
	}
	return Brokers{Outlets: slices.DeleteFunc(slices.Clone(b.Outlets), func(o OutletStatus) bool { return o.Subscriber() != r.Subscriber })}
}

// EventsReply is what a node has: the page, and its backlog where that was asked for.
type EventsReply struct {
	EventPage
	Backlog []BacklogStatus `json:"backlog,omitempty"`
	Brokers
}

// EventList is what GET /events/cluster answers and `holon events ls -o json` prints: the events of all nodes in one page.
type EventList struct {
	// Backlog and Brokers are there when no filter was given. A filter for an outlet's subscriber brings that outlet.
	Backlog []NodeBacklog `json:"backlog,omitempty"`
	Brokers
	Items []NodeEvent `json:"items"`
	// Next goes into before for the next page; it is empty on the last one.
	Next string `json:"next"`
	// RespondingNodes are the nodes whose events these are, Missing says whose events are not among them, and why.
	RespondingNodes []string `json:"asked"`
	Missing         []string `json:"missing,omitempty"`
}

// NodeBacklog is a backlog and the node that has it.
type NodeBacklog struct {
	Node string `json:"node"`
	BacklogStatus
}

// NodeEvent is a row and the node whose log it is in.
type NodeEvent struct {
	Node string `json:"node"`
	EventRow
}

// Add puts the reply of a node into the list. Call Cut after the last one.
func (l *EventList) Add(node string, r EventsReply) {
	l.RespondingNodes = append(l.RespondingNodes, node)
	l.Merge(r.Brokers)
	// Nodes that share a module's data have the same events.
	for _, b := range r.Backlog {
		if !slices.ContainsFunc(l.Backlog, func(o NodeBacklog) bool { return o.Module == b.Module && o.Subscriber == b.Subscriber }) {
			l.Backlog = append(l.Backlog, NodeBacklog{node, b})
		}
	}
	seen := make(map[string]bool, len(l.Items))
	for _, row := range l.Items {
		seen[row.ID] = true
	}
	for _, row := range r.Items {
		if !seen[row.ID] {
			l.Items = append(l.Items, NodeEvent{node, row})
		}
	}
	l.Next = max(l.Next, r.Next)
}

// SortAndTrim sorts the rows, newest event first, and leaves one page of them.
func (l *EventList) SortAndTrim(limit int) {
	slices.Sort(l.RespondingNodes)
	slices.SortStableFunc(l.Backlog, func(a, b NodeBacklog) int { return strings.Compare(a.Module, b.Module) })
	slices.SortStableFunc(l.Items, func(a, b NodeEvent) int { return strings.Compare(b.ID, a.ID) })
	cut := min(limit, len(l.Items))
	for cut > 0 && cut < len(l.Items) && l.Items[cut].ID == l.Items[cut-1].ID {
		cut++ // an event is listed whole, so that the next page begins with another
	}
	if cut < len(l.Items) || l.Next != "" {
		l.Next = l.Items[cut-1].ID
	}
	l.Items = l.Items[:cut]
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

// ReadBacklog asks the office how much of what waits where.
func ReadBacklog(ctx context.Context, eventAdmin *events.Admin) ([]BacklogStatus, error) {
	backlog, err := eventAdmin.Backlog(ctx)
	return BacklogStatuses(backlog), err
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

// TimerList is the answer of /events/due.
type TimerList struct {
	Items []Timer `json:"items"`
}

// Timer is an event that is to be announced at a time.
type Timer struct {
	Topic string    `json:"topic"`
	Key   string    `json:"key"`
	Due   time.Time `json:"due"`
}

// TimerRequest has a timer go off at once, or never.
type TimerRequest struct {
	Topic  string `json:"topic"`
	Key    string `json:"key"`
	Cancel bool   `json:"cancel,omitempty"`
}
