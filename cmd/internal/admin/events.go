package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"holon/cmd/internal/terminal"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/delivery/reconcile"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// Selection selects events or deliveries. Flags, query parameters and JSON bodies all use the same field names. An event must match
// every field that is not empty.
type Selection struct {
	ID         string `json:"id,omitempty"`
	Topic      string `json:"topic,omitempty"`
	Key        string `json:"key,omitempty"`
	Tenant     string `json:"tenant,omitempty"`
	Subscriber string `json:"subscriber,omitempty"`
	State      string `json:"state,omitempty"`
	// Since and Until are in the format of [ParseTimeOrAge]. Since is inclusive, and Until is exclusive.
	Since string `json:"since,omitempty"`
	Until string `json:"until,omitempty"`
}

// FieldsByQueryParam maps each query parameter's name to a pointer to the field that stores its value.
func (s *Selection) FieldsByQueryParam() map[string]*string {
	return map[string]*string{
		"id": &s.ID, "topic": &s.Topic, "key": &s.Key, "tenant": &s.Tenant, "subscriber": &s.Subscriber, "state": &s.State,
		"since": &s.Since, "until": &s.Until,
	}
}

// HasFilter reports whether any field is set.
func (s Selection) HasFilter() bool { return s != Selection{} }

// Filter converts the selection to a model.Filter. It returns an Invalid error if Since or Until cannot be parsed.
func (s Selection) Filter(now time.Time) (model.Filter, error) {
	f := model.Filter{ID: s.ID, Topic: s.Topic, Key: s.Key, Tenant: s.Tenant, Subscriber: s.Subscriber, State: model.State(s.State)}
	var err error
	if f.Since, err = ParseTimeOrAge(s.Since, now); err != nil {
		return f, status.New(status.Invalid, "", "since: %v", err)
	}
	if f.Until, err = ParseTimeOrAge(s.Until, now); err != nil {
		return f, status.New(status.Invalid, "", "until: %v", err)
	}
	return f, nil
}

// Query encodes the event filter as query parameters.
func (s Selection) Query() url.Values {
	q := make(url.Values)
	for name, value := range s.FieldsByQueryParam() {
		if *value != "" {
			q.Set(name, *value)
		}
	}
	return q
}

// DefaultRows and MaxRows are the default and the largest page size of a list. MaxTailHistory limits how many past events `holon
// events tail` shows before it follows new events.
const (
	DefaultRows    = 50
	MaxRows        = 1000
	MaxTailHistory = 200
)

// EventPage is one page of the events of a node. GET /events returns it.
type EventPage struct {
	Items []EventRow `json:"items"`
	// Next is the value of the parameter "before" for the next page. It is empty on the last page.
	Next string `json:"next"`
}

// EventRow is an event together with its delivery to one subscriber.
type EventRow struct {
	EventHead
	DeliveryStatus
}

// TraceID returns the ID in the event's traceparent, or "" if the event has no trace.
func (r EventRow) TraceID() string {
	id, _, _ := strings.Cut(strings.TrimPrefix(r.Trace, "00-"), "-")
	return id
}

// NewEventRow converts an entry of the event log to a row of an event list.
func NewEventRow(e model.Entry) EventRow {
	key, tenant := tenancy.Split(e.Event.Key)
	head := EventHead{
		ID: e.Event.ID, Topic: e.Event.Topic, Key: key, Tenant: tenant.ID, Version: e.Event.Version,
		Schema: e.Event.Schema, Time: e.Event.Time, Trace: e.Event.Trace, Cause: e.Event.Cause,
	}
	return EventRow{EventHead: head, DeliveryStatus: NewDeliveryStatus(e)}
}

// EventHead is an event without its payload. Lists never carry payloads from one node to another.
type EventHead struct {
	ID      string    `json:"id"`
	Topic   string    `json:"topic"`
	Key     string    `json:"key"`
	Tenant  string    `json:"tenant,omitempty"`
	Version int64     `json:"version"`
	Schema  int       `json:"schema"`
	Time    time.Time `json:"time"`
	Trace   string    `json:"trace,omitempty"`
	Cause   string    `json:"cause,omitempty"`
}

// DeliveryStatus is the state of an event's delivery to one subscriber. An event without subscribers has a single DeliveryStatus, with
// an empty Subscriber.
type DeliveryStatus struct {
	Subscriber string      `json:"subscriber,omitempty"`
	State      model.State `json:"state"`
	// Replay is set if an operator had the event sent again, and identifies that action. It is empty for the original delivery.
	Replay   string    `json:"replay,omitempty"`
	Attempts int       `json:"attempts"`
	Due      time.Time `json:"due,omitzero"`
	Reason   string    `json:"reason,omitempty"`
}

// NewDeliveryStatus extracts the delivery from an entry of the event log.
func NewDeliveryStatus(e model.Entry) DeliveryStatus {
	return DeliveryStatus{
		Subscriber: e.Subscriber, State: e.State, Replay: e.Replay, Attempts: e.Attempts, Due: e.Due, Reason: e.Reason,
	}
}

// FormatNextAttempt returns a table cell with the time until the next attempt, such as "in 2m0s".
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

// FormatSubscriber returns the subscriber's name for a table. It appends "(replay)" if an operator had the event sent again.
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

// EventsRequest requests one page of a node's events.
type EventsRequest struct {
	Selection
	// Before is an event ID: only older events are returned. Limit is the page size, with one row per event and subscriber. A page may
	// exceed Limit, because the rows of one event stay on the same page.
	Before string `json:"before,omitempty"`
	Limit  int    `json:"limit"`
}

// ParseEventsRequest parses the query parameters of GET /events and GET /events/cluster.
func ParseEventsRequest(q url.Values) (r EventsRequest, err error) {
	fields := r.FieldsByQueryParam()
	fields["before"] = &r.Before
	r.Limit, err = ParseListQuery(q, fields)
	return r, err
}

// Query encodes the request as query parameters. It is the inverse of [ParseEventsRequest].
func (r EventsRequest) Query() url.Values {
	q := r.Selection.Query()
	q.Set("limit", strconv.Itoa(r.Limit))
	if r.Before != "" {
		q.Set("before", r.Before)
	}
	return q
}

// IncludesBacklog reports whether the reply includes the backlog. Only the first page of an unfiltered list does.
func (r EventsRequest) IncludesBacklog() bool { return !r.HasFilter() && r.Before == "" }

// BrokersForReply returns the broker connections to include in the reply. The first page of an unfiltered list includes all connections.
// Any other page includes a connection only if the request filters by that connection's subscriber name.
func (r EventsRequest) BrokersForReply(b Brokers) Brokers {
	if r.IncludesBacklog() {
		return b
	}
	return Brokers{Outlets: slices.DeleteFunc(slices.Clone(b.Outlets), func(o OutletStatus) bool { return o.SubscriberName() != r.Subscriber })}
}

// EventsReply is one node's reply to an [EventsRequest].
type EventsReply struct {
	EventPage
	Backlog []BacklogStatus `json:"backlog,omitempty"`
	Brokers
}

// EventList is one page of the events of all nodes. GET /events/cluster returns it, and `holon events ls -o json` prints it.
type EventList struct {
	// Backlog and Brokers are set on the first page of an unfiltered list. Brokers is also set if the filter names a subscriber that sends
	// to a broker. It then has only that connection.
	Backlog []NodeBacklog `json:"backlog,omitempty"`
	Brokers
	Items []NodeEvent `json:"items"`
	// Next is the value of the parameter "before" for the next page. It is empty on the last page.
	Next string `json:"next"`
	// RespondingNodes lists the nodes whose events are included. Missing has one sentence for each node or module whose events are
	// absent, with the reason.
	RespondingNodes []string `json:"asked"`
	Missing         []string `json:"missing,omitempty"`
}

// NodeBacklog is a count of undelivered events, with the name of the node that reported the count.
type NodeBacklog struct {
	Node string `json:"node"`
	BacklogStatus
}

// NodeEvent is a row of an event list, with the name of the node that reported the row.
type NodeEvent struct {
	Node string `json:"node"`
	EventRow
}

// Add merges the reply of one node into the list. Call SortAndTrim after the last reply.
func (l *EventList) Add(node string, r EventsReply) {
	l.RespondingNodes = append(l.RespondingNodes, node)
	l.Merge(r.Brokers)
	// Nodes that share a module's database report the same backlog and events, so skip duplicates.
	for _, b := range r.Backlog {
		at := slices.IndexFunc(l.Backlog, func(o NodeBacklog) bool { return o.Module == b.Module && o.Subscriber == b.Subscriber })
		if at < 0 {
			l.Backlog = append(l.Backlog, NodeBacklog{node, b})
			continue
		}
		failures := l.Backlog[at].merge(b.DeliveryFailures)
		if b.Comparison != nil { // only the node that compares reports it
			l.Backlog[at] = NodeBacklog{node, b}
		}
		l.Backlog[at].DeliveryFailures = failures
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

// SortAndTrim sorts the rows, newest event first, and cuts the list to one page.
func (l *EventList) SortAndTrim(limit int) {
	slices.Sort(l.RespondingNodes)
	slices.SortStableFunc(l.Backlog, func(a, b NodeBacklog) int { return strings.Compare(a.Module, b.Module) })
	slices.SortStableFunc(l.Items, func(a, b NodeEvent) int { return strings.Compare(b.ID, a.ID) })
	cut := min(limit, len(l.Items))
	for cut > 0 && cut < len(l.Items) && l.Items[cut].ID == l.Items[cut-1].ID {
		cut++ // keep the rows of one event together, so that the next page begins with another event
	}
	if cut < len(l.Items) || l.Next != "" {
		l.Next = l.Items[cut-1].ID
	}
	l.Items = l.Items[:cut]
}

// EventWithPayload is an event with its payload. Data is empty if the requester may not see payloads.
type EventWithPayload struct {
	model.Event
	Tenant string          `json:"tenant,omitempty"`
	Data   json.RawMessage `json:"data,omitempty"`
}

// NewEventWithPayload converts a stored event to the form that operators see. It leaves Data to the caller.
func NewEventWithPayload(e model.Event) EventWithPayload {
	key, tenant := tenancy.Split(e.Key)
	e.Key, e.Cause = key, e.CauseWithoutAttributes()
	return EventWithPayload{Event: e, Tenant: tenant.ID}
}

// PayloadJSON returns an event's payload as JSON. A payload that is not JSON, such as a malformed message from a broker, becomes a
// JSON string.
func PayloadJSON(data []byte) json.RawMessage {
	if len(data) == 0 || json.Valid(data) {
		return data
	}
	quoted, _ := json.Marshal(string(data)) // a string always encodes
	return quoted
}

// EventDetails is an event with all its deliveries. GET /events/{id} returns it. If the payload is left out, DataWithheld has the
// reason.
type EventDetails struct {
	EventWithPayload
	// Actor and ActorKey are the fields of the publisher's contract.Actor.
	Actor    string `json:"actor,omitempty"`
	ActorKey string `json:"actor_key,omitempty"`
	// Attributes are those of the message from a broker or webhook that the event stands for. They are withheld with the payload.
	Attributes   map[string]string `json:"attributes,omitempty"`
	DataWithheld string            `json:"data_withheld,omitempty"`
	Deliveries   []DeliveryStatus  `json:"deliveries"`
}

// EventTailReply is the reply of GET /events/tail. It has the events after the request's cursor, oldest first, and the cursor for the next
// request.
type EventTailReply struct {
	Items        []EventWithPayload `json:"items"`
	Cursor       string             `json:"cursor"`
	DataWithheld string             `json:"data_withheld,omitempty"`
}

// BacklogStatus counts the events of one module that have not been delivered to one subscriber yet.
type BacklogStatus struct {
	Module     string `json:"module"`
	Subscriber string `json:"subscriber"`
	// Open counts the deliveries that are waiting or being retried. Oldest is the time of the oldest event among them.
	Open   int       `json:"open"`
	Oldest time.Time `json:"oldest,omitzero"`
	Parked int       `json:"parked"`
	// Failing counts the open deliveries that have failed at least once.
	Failing int `json:"failing,omitempty"`
	DeliveryFailures
	// Comparison is set while the node compares the module's log with the subscriber, as after a restore.
	Comparison *reconcile.Comparison `json:"comparison,omitempty"`
}

// DeliveryFailures is relay.Failures, which documents the fields. Only a node that delivers the events knows it.
type DeliveryFailures struct {
	Postponed      int       `json:"postponed,omitempty"`
	PostponedSince time.Time `json:"postponed_since,omitzero"`
	PostponeReason string    `json:"postpone_reason,omitempty"`
	RetryReason    string    `json:"retry_reason,omitempty"`
}

// merge combines the failures that two replicas know.
func (f DeliveryFailures) merge(other DeliveryFailures) DeliveryFailures {
	retryReason := cmp.Or(f.RetryReason, other.RetryReason)
	if other.Postponed > f.Postponed {
		f = other
	}
	f.RetryReason = retryReason
	return f
}

// BacklogList is the reply of GET /events/backlog.
type BacklogList struct {
	Items []BacklogStatus `json:"items"`
	Brokers
}

// ReadBacklog counts the undelivered events of a node's modules, by subscriber.
func ReadBacklog(ctx context.Context, eventAdmin *delivery.Admin) ([]BacklogStatus, error) {
	backlog, err := eventAdmin.Backlog(ctx)
	return BacklogStatuses(backlog), err
}

// BacklogStatuses converts counts of undelivered events to the type that the admin API returns.
func BacklogStatuses(backlog []delivery.ModuleBacklog) []BacklogStatus {
	out := make([]BacklogStatus, len(backlog))
	for i, b := range backlog {
		out[i] = BacklogStatus{
			Module: b.Module, Subscriber: b.Subscriber, Open: b.Open, Oldest: b.Oldest, Parked: b.Parked, Failing: b.Retrying, Comparison: b.Comparison,
			DeliveryFailures: DeliveryFailures(b.Failures),
		}
	}
	return out
}

// EventChangeRequest selects the deliveries to retry or drop, or the events to replay. Without a filter, All must be true, so that
// nobody selects everything by accident.
type EventChangeRequest struct {
	Selection
	All bool `json:"all,omitempty"`
	// Accept lets a retry or a replay deliver overtaken events. It has IDs of events, names of subscribers, or "all".
	Accept []string `json:"accept,omitempty"`
}

// EventChangeReply has the number of deliveries that were retried, dropped or replayed.
type EventChangeReply struct {
	Count int `json:"count"`
	// Replay is set if past events were sent again. It is an ID that all the new deliveries carry.
	Replay string `json:"replay,omitempty"`
}

// TimerList is the reply of GET /events/due.
type TimerList struct {
	Items []Timer `json:"items"`
}

// Timer is an event that will be published at the time Due.
type Timer struct {
	Topic  string    `json:"topic"`
	Key    string    `json:"key"`
	Tenant string    `json:"tenant,omitempty"`
	Due    time.Time `json:"due"`
	// Reason says why the timer could not fire at its last attempt. Due is then the time of the next one.
	Reason string `json:"reason,omitempty"`
}

// NewTimer returns the timer with a stored key.
func NewTimer(topic, storedKey string, due time.Time) Timer {
	key, tenant := tenancy.Split(storedKey)
	return Timer{Topic: topic, Key: key, Tenant: tenant.ID, Due: due}
}

// TimerRequest is the body of POST /events/due. It fires a timer now, or cancels it.
type TimerRequest struct {
	Topic string `json:"topic"`
	Key   string `json:"key"`
	Owner
	Cancel bool `json:"cancel,omitempty"`
}
