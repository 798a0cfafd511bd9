package adminapi

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/node/timeline"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/status"
)

// RequestHandler lists the requests that a node keeps, and shows one request with the parts from all nodes.
type RequestHandler struct {
	Node  string
	Store *timeline.Store
	// Recorder is nil if this node does not run the gateway.
	Recorder *httpapi.Recorder
	View     func() *cluster.View
	Auth     *Auth
}

const (
	// tracePartPath is the admin route from which other nodes fetch a node's part of a trace.
	tracePartPath = "/requests/part"
	// tracePartTimeout is short, because one frozen node would otherwise delay the page of every request.
	tracePartTimeout = 2 * time.Second
	// maxFailingEvents limits how many parked deliveries, and how many retrying ones, are compared with the requests.
	maxFailingEvents = 200
)

// listRequests serves GET /requests. It lists this gateway's recent requests, newest first. Given a trace ID, it asks all nodes instead.
// Given an event key, it lists only the requests that have led to an event with that key. A tenant then selects the events,
// because the request of a webhook has none.
func (h *RequestHandler) listRequests(r *http.Request, forward *requestForwarder, eventLog *EventHandler) (any, error) {
	var f httpapi.Filter
	var key, tenant string
	params := map[string]*string{"kind": &f.Kind, "route": &f.Route, "trace_id": &f.TraceID, "key": &key, "tenant": &tenant}
	limit, err := admin.ParseListQuery(r.URL.Query(), params)
	list := admin.RequestList{KeepsAll: h.Store.KeepsAll()}
	switch {
	case err != nil:
		return nil, err
	case !slices.Contains([]string{"", httpapi.Failed, httpapi.Slow, httpapi.Refused}, f.Kind):
		return nil, status.New(status.Invalid, "", "kind must be %s, %s or %s, not %.64q", httpapi.Failed, httpapi.Slow, httpapi.Refused, f.Kind)
	case f.TraceID != "":
		list.Items, list.Timeline = h.collectTrace(r, f.TraceID, forward)
		list.Items = slices.DeleteFunc(list.Items, func(q httpapi.Request) bool {
			return cmp.Or(f.Kind, q.Kind) != q.Kind || cmp.Or(f.Route, q.Route) != q.Route
		})
	case h.Recorder == nil:
		return nil, status.New(status.NotFound, "", "this node runs no gateway, so it gets no requests")
	default:
		list.Items = timeline.RedactPaths(h.Recorder.List(f), false)
		if list.KeepsAll {
			list.Items = append(list.Items, h.Store.Requests(f.Kind, f.Route)...)
		}
		// A recent failure is both in the Recorder and in the store. The store's times have only their wall clock reading.
		slices.SortFunc(list.Items, func(a, b httpapi.Request) int {
			return cmp.Or(cmp.Compare(b.Time.UnixNano(), a.Time.UnixNano()), cmp.Compare(b.RequestID, a.RequestID))
		})
		list.Items = slices.CompactFunc(list.Items, func(a, b httpapi.Request) bool { return a.RequestID == b.RequestID })
	}
	if key != "" {
		err = addEvents(r.Context(), &list, eventLog, limit, admin.Selection{Key: key, Tenant: tenant})
		list.Items = slices.DeleteFunc(list.Items, func(q httpapi.Request) bool {
			return !slices.ContainsFunc(list.Events, func(e admin.NodeEvent) bool { return e.TraceID() == q.TraceID })
		})
	} else if tenant != "" {
		list.Items = slices.DeleteFunc(list.Items, func(q httpapi.Request) bool { return q.Tenant != tenant })
	}
	list.Items = append([]httpapi.Request{}, list.Items[:min(len(list.Items), limit)]...)
	if key == "" && list.KeepsAll {
		err = addFailingEvents(r.Context(), &list, eventLog, f.TraceID)
	}
	return list, err
}

// addEvents adds the newest deliveries of a selection to the list, from all nodes.
func addEvents(ctx context.Context, list *admin.RequestList, eventLog *EventHandler, limit int, s admin.Selection) error {
	found, err := eventLog.readClusterEvents(ctx, admin.EventsRequest{Selection: s, Limit: limit})
	list.Events = append(list.Events, found.Items...)
	list.EventsMissing = found.Missing
	return err
}

// addFailingEvents adds the parked and retrying deliveries that concern the list. It reads the event log, because spans may be gone, and
// do not show that an operator has repaired a delivery. Only the event key connects a request with the webhook that follows it.
func addFailingEvents(ctx context.Context, list *admin.RequestList, eventLog *EventHandler, traceID string) error {
	for _, state := range []model.State{model.Parked, model.Retrying} {
		limited, cancel := context.WithTimeout(ctx, tracePartTimeout/2)
		err := addEvents(limited, list, eventLog, maxFailingEvents, admin.Selection{State: string(state)})
		cancel()
		if err != nil {
			return err
		}
	}
	list.Events = slices.DeleteFunc(list.Events, func(e admin.NodeEvent) bool {
		if list.Timeline == nil {
			return !slices.ContainsFunc(list.Items, func(q httpapi.Request) bool { return q.TraceID == e.TraceID() })
		}
		hasSameKey := func(s admin.TimelineStep) bool { return s.Key == e.Key && s.Tenant == e.Tenant }
		return e.TraceID() != traceID && !slices.ContainsFunc(list.Timeline.Steps, hasSameKey)
	})
	return nil
}

// collectTrace asks all nodes for their parts of a trace, and joins them.
func (h *RequestHandler) collectTrace(r *http.Request, traceID string, forward *requestForwarder) ([]httpapi.Request, *admin.Timeline) {
	ctx, cancel := context.WithTimeout(r.Context(), tracePartTimeout)
	defer cancel()
	requester, trusted := h.Auth.authenticate(r)
	query := admin.ForwardedRequest{Method: http.MethodGet, Path: tracePartPath, Query: url.Values{"trace_id": {traceID}}.Encode(), Requester: requester}
	nodes := h.View().Nodes
	parts, errs := queryNodes(nodes, func(n cluster.Node) (part timeline.Part, err error) {
		reply, err := forward.send(ctx, n.Name, query, trusted)
		if err == nil {
			err = json.Unmarshal(reply.Body, &part)
		}
		return part, err
	})
	requests, result := timeline.Assemble(parts)
	for i, err := range errs {
		if err != nil {
			result.Missing = append(result.Missing, fmt.Sprintf("node %s did not send its part: %s", nodes[i].Name, status.From(err).Message))
		}
	}
	return requests, result
}

// servePart returns this node's part of a trace. It adds the failed, slow and refused requests that only the gateway's Recorder has.
func (h *RequestHandler) servePart(r *http.Request) (any, error) {
	traceID := r.URL.Query().Get("trace_id")
	_, trusted := h.Auth.authenticate(r)
	part := h.Store.Part(traceID, h.Node, trusted)
	if h.Recorder != nil && traceID != "" && len(part.Exchanges) == 0 {
		for _, record := range timeline.RedactPaths(h.Recorder.List(httpapi.Filter{TraceID: traceID}), trusted) {
			part.Exchanges = append(part.Exchanges, admin.KeptExchange{Record: record, HasToken: record.Subject != ""})
		}
	}
	return part, nil
}
