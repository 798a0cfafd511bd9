package adminapi

import (
	"log/slog"
	"net/http"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/modules"
	"holon/transport/events"
)

// EventHandler lists and changes the events of a node, and lists those of the cluster.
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
	// Ready reports whether the node is neither starting nor stopping.
	Ready func() bool
	Log   *slog.Logger
}

// trusts reports whether a request may see payloads.
func (d *EventHandler) trusts(r *http.Request) bool {
	_, ok := d.Auth.trusted(r)
	return ok
}

// withheld stands in the place of a payload that whoever asks may not see.
func (d *EventHandler) withheld() string {
	return "payloads are shown only to users who can read the token in " + absolute(d.Auth.folder.Path)
}

// mountEvents adds the handler's paths. Changing ones are verbs of the operator like all others.
func (d *EventHandler) mountEvents(mux *http.ServeMux) {
	mux.HandleFunc("GET /events", told(d.list))
	mux.HandleFunc("GET /events/cluster", told(d.clusterEvents))
	mux.HandleFunc("GET /events/backlog", told(d.backlog))
	mux.HandleFunc("GET /events/tail", told(d.tail))
	mux.HandleFunc("GET /events/due", told(d.due))
	mux.HandleFunc("POST /events/due", d.Auth.verb("events due", ordered(d.hasten)))
	mux.HandleFunc("GET /events/{id}", told(d.show))
	mux.HandleFunc("POST /events/retry", d.Auth.verb("events retry", d.retry))
	mux.HandleFunc("POST /events/replay", d.Auth.verb("events replay", d.replay))
	mux.HandleFunc("POST /events/drop", d.Auth.verb("events drop", d.drop))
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
	if d.trusts(r) {
		out.Data = admin.PayloadJSON(e.Data)
	} else {
		out.DataWithheld = d.withheld()
	}
	return out, nil
}

func (d *EventHandler) backlog(r *http.Request) (any, error) {
	items, err := admin.ReadBacklog(r.Context(), d.Office())
	return admin.BacklogList{Items: items, Brokers: d.Brokers()}, err
}
