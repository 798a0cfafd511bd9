package adminapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// EventHandler serves the routes that read events, deliveries and timers, of this node or of the whole cluster.
type EventHandler struct {
	// Node is the node's name.
	Node    string
	Modules []kernel.Module
	// EventAdmin returns access to the node's stored events. Do not cache the result, because it changes when a module restarts.
	EventAdmin func() *delivery.Admin
	Brokers    func() admin.Brokers
	Cluster    *cluster.Cluster
	Peers      admin.PeerClient
	Auth       *Auth
}

func (h *EventHandler) listLocalEvents(r *http.Request) (any, error) {
	req, err := admin.ParseEventsRequest(r.URL.Query())
	if err != nil {
		return nil, err
	}
	reply, err := h.readLocalEvents(r.Context(), req)
	return reply.EventPage, err
}

// showEvent serves GET /events/{id}. It includes the payload only if the request is authenticated.
func (h *EventHandler) showEvent(r *http.Request) (any, error) {
	e, entries, err := h.EventAdmin().Event(r.Context(), r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	out := admin.EventDetails{EventWithPayload: admin.NewEventWithPayload(*e), Deliveries: []admin.DeliveryStatus{}}
	actor := model.EnvelopeOf(e).Actor
	out.Actor = actor.Subject
	out.ActorKey = actor.Key
	for _, entry := range entries {
		out.Deliveries = append(out.Deliveries, admin.NewDeliveryStatus(entry))
	}
	if out.DataWithheld = h.Auth.reasonToHidePayloads(r); out.DataWithheld == "" {
		out.Data, out.Attributes = admin.PayloadJSON(e.Data), e.Attributes()
	}
	return out, nil
}

func (h *EventHandler) listBacklog(r *http.Request) (any, error) {
	items, err := admin.ReadBacklog(r.Context(), h.EventAdmin())
	return admin.BacklogList{Items: items, Brokers: h.Brokers()}, err
}

// readLocalEvents returns one page of this node's events.
func (h *EventHandler) readLocalEvents(ctx context.Context, r admin.EventsRequest) (admin.EventsReply, error) {
	eventAdmin := h.EventAdmin()
	out := admin.EventsReply{EventPage: admin.EventPage{Items: []admin.EventRow{}}, Brokers: r.BrokersForReply(h.Brokers())}
	f, err := r.Filter(time.Now())
	if err != nil {
		return out, err
	}
	f.Before, f.Limit = r.Before, r.Limit
	entries, err := eventAdmin.List(ctx, f)
	if err != nil {
		return out, err
	}
	for _, e := range entries {
		out.Items = append(out.Items, admin.NewEventRow(e))
	}
	if len(entries) >= f.Limit {
		last := entries[len(entries)-1].Event.ID
		f.Before, f.Limit = last, 1
		more, err := eventAdmin.List(ctx, f)
		if err != nil {
			return out, err
		}
		if len(more) > 0 {
			out.Next = last
		}
	}
	if r.IncludesBacklog() {
		out.Backlog, err = admin.ReadBacklog(ctx, eventAdmin)
	}
	return out, err
}

// listClusterEvents merges the events of all nodes into one page. A node that fails is listed as missing, and does not fail the request.
func (h *EventHandler) listClusterEvents(r *http.Request) (any, error) {
	req, err := admin.ParseEventsRequest(r.URL.Query())
	if err != nil {
		return nil, err
	}
	return h.readClusterEvents(r.Context(), req)
}

// readClusterEvents asks all nodes for a page of their events, and joins the pages.
func (h *EventHandler) readClusterEvents(ctx context.Context, req admin.EventsRequest) (admin.EventList, error) {
	ctx, cancel := context.WithTimeout(ctx, admin.PeerTimeout)
	defer cancel()
	nodes := h.Cluster.View().Nodes
	replies, errs := queryNodes(nodes, func(node cluster.Node) (admin.EventsReply, error) {
		if node.Name == h.Node {
			return h.readLocalEvents(ctx, req)
		}
		return h.Peers.Events(ctx, node.Name, req)
	})
	list := admin.EventList{Items: []admin.NodeEvent{}, Missing: h.describeUnreachableModules(nodes, req.Topic)}
	var refusal error
	for i, node := range nodes {
		switch err := errs[i]; {
		case err == nil:
			list.Add(node.Name, replies[i])
		case status.CodeOf(err) == status.Invalid:
			refusal = err // the filter may name a topic or subscriber that only other nodes have
		default:
			list.Missing = append(list.Missing, fmt.Sprintf("node %s: %s", node.Name, status.From(err).Message))
		}
	}
	if len(list.RespondingNodes) == 0 && len(list.Missing) == 0 && refusal != nil {
		return admin.EventList{}, refusal
	}
	list.SortAndTrim(req.Limit)
	return list, nil
}

// describeUnreachableModules returns a sentence for each module whose events cannot be listed, because the node that holds its data is absent.
// If topic is set, only the module that publishes that topic is checked.
func (h *EventHandler) describeUnreachableModules(nodes []cluster.Node, topic string) []string {
	var out []string
	for _, home := range h.Cluster.Homes() {
		inView := slices.ContainsFunc(nodes, func(node cluster.Node) bool { return node.Name == home.Node })
		if !inView && h.modulePublishesTopic(home.Module, topic) {
			out = append(out, fmt.Sprintf("module %s: its data is on node %s, which does not run now", home.Module, home.Node))
		}
	}
	slices.Sort(out)
	return out
}

// modulePublishesTopic reports whether the module publishes the topic. An empty topic matches any topic.
func (h *EventHandler) modulePublishesTopic(module, topic string) bool {
	matches := func(t contract.AnyTopic) bool { return topic == "" || t.Info().Name == topic }
	return slices.ContainsFunc(h.Modules, func(m kernel.Module) bool {
		return m.Name == module && slices.ContainsFunc(m.Contract.Topics, matches)
	})
}

// listTimers lists the events that are scheduled for later publication. It serves GET /events/due.
func (h *EventHandler) listTimers(r *http.Request) (any, error) {
	var topic, key, tenant string
	n, err := admin.ParseListQuery(r.URL.Query(), map[string]*string{"topic": &topic, "key": &key, "tenant": &tenant})
	if err != nil {
		return nil, err
	}
	found, err := h.EventAdmin().Timers(r.Context(), topic, string(tenancy.PatternOf(key, tenant)), n)
	list := admin.TimerList{Items: make([]admin.Timer, len(found))}
	for i, t := range found {
		list.Items[i] = admin.NewTimer(t.Topic, t.Key, t.Due)
		list.Items[i].Reason = model.FailureOfTimer(&t)
	}
	return list, err
}
