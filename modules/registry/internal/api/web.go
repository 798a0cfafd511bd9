package api

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"strings"
	"uuid"

	"holon/modules"
	"holon/modules/registry"
	"holon/modules/registry/internal/core"
	"holon/modules/registry/internal/watch"
	"holon/modules/runtime/kernel"
	"holon/transport/contract"
	"holon/transport/status"
	"holon/transport/web"
)

// AddRoutes adds the registry's HTTP routes. They run on node n and call the registry through s.
func AddRoutes(a *web.API, s registry.Service, n modules.Node, policy ReadPolicy) {
	r := &routes{s, watch.New(s, uuid.New().String()[:8]), n.Ports, policy}
	r.addReadRoutes(a)
	r.addLeaseRoutes(a)
	r.addWatchRoute(a)
}

// routes holds the HTTP handlers and their dependencies.
type routes struct {
	service registry.Service
	hub     *watch.Hub
	// ports are the ports of the gateway's node, which must not be registered as instances.
	ports  *kernel.Ports
	policy ReadPolicy
}

func (r *routes) addReadRoutes(a *web.API) {
	web.Add(a, r.policy.withAccess(web.Route{Method: http.MethodGet, Path: "/registry/services", ID: "list-services",
		Summary: "List services and their instances", About: reasonsDoc, Knows: true}), checkReadAccessAtGateway(r.policy, r.list))
	web.Add(a, r.policy.withAccess(web.Route{Method: http.MethodGet, Path: "/registry/services/{name}", ID: "get-service",
		Summary: "Read one service", About: reasonsDoc, Knows: true, Codes: []status.Code{status.NotFound}}), checkReadAccessAtGateway(r.policy, r.get))
	web.Add(a, r.policy.withAccess(web.Route{Method: http.MethodGet, Path: "/registry/nodes", ID: "list-nodes",
		Summary: "List the nodes of the cluster"}), checkReadAccessAtGateway(r.policy, r.nodes))
	web.Add(a, r.policy.withAccess(web.Route{Method: http.MethodGet, Path: "/registry/graph", ID: "get-graph",
		Summary: "Read the dependency graph"}), checkReadAccessAtGateway(r.policy, r.graph))
	web.Add(a, r.policy.withAccess(web.Route{Method: http.MethodGet, Path: "/registry/prometheus", ID: "list-targets",
		Summary: "List instances for Prometheus (http_sd)"}), checkReadAccessAtGateway(r.policy, r.listPrometheusTargets))
}

// reasonsDoc is part of several route descriptions in the OpenAPI document.
const reasonsDoc = "Only admins, and API keys that may register instances of the service, see why an instance is failing."

func (r *routes) addWatchRoute(a *web.API) {
	web.AddStream(a, r.policy.withAccess(web.Route{Method: http.MethodGet, Path: "/registry/watch", ID: "watch-services",
		Summary: "Watch all services",
		About: "Streams server-sent events: a `snapshot` of all services, then consecutively numbered `change` events. " +
			"A client that reads too slowly or reconnects too late gets a new snapshot. " + reasonsDoc,
		Knows: true, Codes: []status.Code{status.Exhausted}}), "text/event-stream", checkReadAccessAtGateway(r.policy, r.watch))
}

type listIn struct {
	Healthy     bool   `query:"healthy" doc:"Only instances that may receive requests."`
	Tag         string `query:"tag" maxLength:"64" doc:"Only instances with this tag."`
	Limit       int    `query:"limit" minimum:"1" maximum:"200" default:"50" doc:"The maximum number of services on a page."`
	Cursor      string `query:"cursor" maxLength:"512" doc:"The next_cursor of the previous page."`
	IfNoneMatch string `header:"If-None-Match" maxLength:"200" doc:"An earlier response's ETag. If it still matches, the response is 304."`
}

// Page is the HTTP response that lists services, one page at a time.
type Page struct {
	Services []registry.Listing `json:"services"`
	// NextCursor is empty on the last page.
	NextCursor string `json:"next_cursor"`
}

func (r *routes) list(ctx context.Context, in *listIn, public bool) (*etagResponse[Page], error) {
	limit, err := contract.PageLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	after, err := contract.DecodeCursor(servicesCursorKind, in.Cursor)
	if err != nil {
		return nil, err
	}
	reply, err := r.service.List(ctx, registry.ListRequest{Healthy: in.Healthy, Tag: in.Tag, After: after, Limit: limit, Public: public})
	if err != nil {
		return nil, err
	}
	for i := range reply.Services {
		hideHealthReasons(ctx, &reply.Services[i])
	}
	return withETag(Page{reply.Services, nextCursor(reply)}, in.IfNoneMatch)
}

type getIn struct {
	Name        string `path:"name" maxLength:"64"`
	Version     string `query:"version" maxLength:"128" doc:"latest, a version or a constraint such as ^1.2."`
	Healthy     bool   `query:"healthy" doc:"Only instances that may receive requests."`
	Tag         string `query:"tag" maxLength:"64" doc:"Only instances with this tag."`
	IfNoneMatch string `header:"If-None-Match" maxLength:"200" doc:"An earlier response's ETag. If it still matches, the response is 304."`
}

func (r *routes) get(ctx context.Context, in *getIn, public bool) (*etagResponse[registry.Listing], error) {
	service, err := r.service.Get(ctx, registry.GetRequest{Name: in.Name, Version: in.Version, Healthy: in.Healthy, Tag: in.Tag, Public: public})
	if err != nil {
		return nil, err
	}
	hideHealthReasons(ctx, &service)
	return withETag(service, in.IfNoneMatch)
}

type ifNoneMatchIn struct {
	IfNoneMatch string `header:"If-None-Match" maxLength:"200" doc:"An earlier response's ETag. If it still matches, the response is 304."`
}

func (r *routes) nodes(ctx context.Context, in *ifNoneMatchIn, public bool) (*etagResponse[registry.NodesReply], error) {
	reply, err := r.service.Nodes(ctx, registry.NodesRequest{Public: public})
	if err != nil {
		return nil, err
	}
	return withETag(reply, in.IfNoneMatch)
}

func (r *routes) graph(ctx context.Context, in *ifNoneMatchIn, public bool) (*etagResponse[registry.GraphReply], error) {
	reply, err := r.service.Graph(ctx, registry.GraphRequest{Public: public})
	if err != nil {
		return nil, err
	}
	return withETag(reply, in.IfNoneMatch)
}

type watchIn struct {
	LastEventID string `header:"Last-Event-ID" maxLength:"64" doc:"The ID of the last event received, to resume the stream after it."`
}

func (r *routes) watch(ctx context.Context, in *watchIn, public bool) (func(*web.Stream), error) {
	if _, err := r.service.Nodes(ctx, registry.NodesRequest{Public: public}); err != nil { // Fail early if the registry is unreachable or closed.
		return nil, err
	}
	w, err := r.hub.Join()
	if err != nil {
		return nil, err
	}
	w.Resume(strings.TrimSpace(in.LastEventID))
	if principal := contract.PrincipalOf(ctx); principal.HasScopeKind(core.Scope) || principal.Admin() {
		w.ShowHealthReasons(func(service string) bool { return core.MayRegister(principal, service) })
	}
	return func(s *web.Stream) {
		defer w.Leave()
		_ = w.Serve(s) // An error means only that the client or the server closed the stream.
	}, nil
}

// etagResponse is a response with an ETag. With status 304 the body is not sent.
type etagResponse[T any] struct {
	Status int
	ETag   string `header:"ETag"`
	Body   T
}

// withETag computes an ETag from the body. The status is 304 if the client's If-None-Match header matches it.
func withETag[T any](body T, ifNoneMatch string) (*etagResponse[T], error) {
	text, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	sum := sha256.Sum256(text)
	out := &etagResponse[T]{Status: http.StatusOK, ETag: `"` + hex.EncodeToString(sum[:12]) + `"`, Body: body}
	for etag := range strings.SplitSeq(ifNoneMatch, ",") {
		if etag = strings.TrimPrefix(strings.TrimSpace(etag), "W/"); etag == out.ETag || etag == "*" {
			out.Status = http.StatusNotModified
		}
	}
	return out, nil
}

// servicesCursorKind marks a cursor as belonging to the list of services.
const servicesCursorKind = "services"

// nextCursor returns the cursor of the page after r, or "" if r is the last page.
func nextCursor(r registry.ListReply) string {
	if !r.More || len(r.Services) == 0 {
		return ""
	}
	return contract.EncodeCursor(servicesCursorKind, r.Services[len(r.Services)-1].Name)
}
