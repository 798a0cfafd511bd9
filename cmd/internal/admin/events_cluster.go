package admin

import (
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// EventsRequest asks a node for a page of the events in its logs.
type EventsRequest struct {
	Selection
	// Before is the id of an event: only older ones are meant. Limit is how many rows there are at least, if there are so many.
	Before string `json:"before,omitempty"`
	Limit  int    `json:"limit"`
}

// ParseEventsRequest reads one from a query.
func ParseEventsRequest(q url.Values) (EventsRequest, error) {
	var r EventsRequest
	var limit string
	fields := r.Fields()
	fields["before"], fields["limit"] = &r.Before, &limit
	if err := ParseQuery(q, fields); err != nil {
		return r, err
	}
	var err error
	r.Limit, err = ParseIntParam("limit", limit, DefaultRows, 1, MaxRows)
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
