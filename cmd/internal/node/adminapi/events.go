package adminapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/modules"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
)

// EventHandler lists the events of a node, and lists those of the cluster.
type EventHandler struct {
	// Node is the node's name.
	Node    string
	Modules []modules.Module
	// Office is asked for each request, because it changes when a module restarts.
	Office  func() *events.Admin
	Brokers func() admin.Brokers
	Cluster *cluster.Cluster
	Fellows admin.Peers
	Auth    *Auth
}

func (d *EventHandler) list(r *http.Request) (any, error) {
	ask, err := admin.ParseEventsRequest(r.URL.Query())
	if err != nil {
		return nil, err
	}
	reply, err := d.page(r.Context(), ask)
	return reply.EventPage, err
}

func (d *EventHandler) show(r *http.Request) (any, error) {
	e, entries, err := d.Office().Event(r.Context(), r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	out := admin.EventDetails{EventWithPayload: admin.EventWithPayload{Event: *e}, Deliveries: []admin.DeliveryStatus{}}
	for _, entry := range entries {
		out.Deliveries = append(out.Deliveries, admin.NewDeliveryStatus(entry))
	}
	if out.DataWithheld = d.Auth.payloadRefusal(r); out.DataWithheld == "" {
		out.Data = admin.PayloadJSON(e.Data)
	}
	return out, nil
}

func (d *EventHandler) backlog(r *http.Request) (any, error) {
	items, err := admin.ReadBacklog(r.Context(), d.Office())
	return admin.BacklogList{Items: items, Brokers: d.Brokers()}, err
}

// page is a page of the node's own logs.
func (d *EventHandler) page(ctx context.Context, r admin.EventsRequest) (admin.EventsReply, error) {
	office := d.Office()
	out := admin.EventsReply{EventPage: admin.EventPage{Items: []admin.EventRow{}}, Brokers: r.SelectBrokers(d.Brokers())}
	f, err := r.Filter(time.Now())
	if err != nil {
		return out, err
	}
	f.Before, f.Limit = r.Before, r.Limit
	entries, err := office.List(ctx, f)
	if err != nil {
		return out, err
	}
	for _, e := range entries {
		out.Items = append(out.Items, admin.NewEventRow(e))
	}
	if len(entries) >= f.Limit {
		last := entries[len(entries)-1].Event.ID
		f.Before, f.Limit = last, 1
		more, err := office.List(ctx, f)
		if err != nil {
			return out, err
		}
		if len(more) > 0 {
			out.Next = last
		}
	}
	if r.IncludesBacklog() {
		out.Backlog, err = admin.ReadBacklog(ctx, office)
	}
	return out, err
}

// clusterEvents puts the logs of all nodes into one page. A node that does not answer is named, and the others are listed.
func (d *EventHandler) clusterEvents(r *http.Request) (any, error) {
	ask, err := admin.ParseEventsRequest(r.URL.Query())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), admin.PeerTimeout)
	defer cancel()
	nodes := d.Cluster.View().Nodes
	replies, faults := queryNodes(nodes, func(at cluster.Node) (admin.EventsReply, error) {
		if at.Name == d.Node {
			return d.page(ctx, ask)
		}
		return d.Fellows.Events(ctx, at.Name, ask)
	})
	list := admin.EventList{Items: []admin.NodeEvent{}, Missing: d.eventsAway(nodes, ask.Topic)}
	var refusal error
	for i, at := range nodes {
		switch err := faults[i]; {
		case err == nil:
			list.Add(at.Name, replies[i])
		case status.CodeOf(err) == status.Invalid:
			refusal = err // a name that this node does not have; another may
		default:
			list.Missing = append(list.Missing, fmt.Sprintf("node %s: %s", at.Name, status.From(err).Message))
		}
	}
	if len(list.RespondingNodes) == 0 && len(list.Missing) == 0 && refusal != nil {
		return nil, refusal
	}
	list.SortAndTrim(ask.Limit)
	return list, nil
}

// eventsAway names the modules that announce events, or the one that announces a topic, whose data is on a node that is not among these.
func (d *EventHandler) eventsAway(nodes []cluster.Node, topic string) []string {
	var out []string
	for _, h := range d.Cluster.Homes() {
		here := slices.ContainsFunc(nodes, func(at cluster.Node) bool { return at.Name == h.Node })
		if !here && d.announces(h.Module, topic) {
			out = append(out, fmt.Sprintf("module %s: its data is on node %s, which does not run now", h.Module, h.Node))
		}
	}
	slices.Sort(out)
	return out
}

func (d *EventHandler) announces(module, topic string) bool {
	matches := func(t contract.AnyTopic) bool { return topic == "" || t.Info().Name == topic }
	return slices.ContainsFunc(d.Modules, func(m modules.Module) bool {
		return m.Name == module && slices.ContainsFunc(m.Contract.Topics, matches)
	})
}

// due lists events that are to be announced at a time.
func (d *EventHandler) due(r *http.Request) (any, error) {
	var topic, key string
	n, err := admin.ParseListQuery(r.URL.Query(), map[string]*string{"topic": &topic, "key": &key})
	if err != nil {
		return nil, err
	}
	found, err := d.Office().Timers(r.Context(), topic, key, n)
	list := admin.TimerList{Items: make([]admin.Timer, len(found))}
	for i, t := range found {
		list.Items[i] = admin.Timer{Topic: t.Topic, Key: t.Key, Due: t.Due}
	}
	return list, err
}
