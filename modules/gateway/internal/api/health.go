// Package api has the gateway's own HTTP code: the /health route, the front page, and the client that downloads the keys of external
// issuers. It is holon's machinery.
package api

import (
	"context"
	"net/http"
	"time"

	"holon/modules"
	"holon/modules/runtime/kernel"
	"holon/transport/status"
	"holon/transport/web"
)

// AddHealthRoute adds the gateway's own route, /health.
func AddHealthRoute(a *web.API, n modules.Node, b *kernel.StatusTable) {
	h := &healthHandler{node: n, statuses: b}
	web.Add(a, web.Route{Method: http.MethodGet, Path: "/health", ID: "get-health", Summary: "Read the node's health",
		About: "By default, the response is 200 even if the node is degraded. Load balancers should use /readyz on the health port, or " +
			"/health?ready=true. A module is unwell when its data cannot be written.",
		Access: web.Public, Alone: true, Lenient: true, Codes: []status.Code{status.Unavailable}}, h.get)
}

type healthHandler struct {
	node     modules.Node
	statuses *kernel.StatusTable
}

type moduleHealth struct {
	Status string    `json:"status" enum:"healthy,unwell,starting,stopping"`
	Since  time.Time `json:"since"`
}

// The names of healthIn, healthOut and moduleHealth determine the names of schemas in the OpenAPI document.
type healthIn struct {
	Ready bool `query:"ready" doc:"Return 503 if the node is not ready for requests: it is starting, draining, stopping or degraded."`
}

type healthOut struct {
	Body struct {
		Status  string                  `json:"status" enum:"healthy,degraded" doc:"degraded if any module on this node is not healthy."`
		Service string                  `json:"service" example:"holon"`
		Version string                  `json:"version"`
		Node    string                  `json:"node"`
		Modules map[string]moduleHealth `json:"modules"`
	}
}

// healthTimeout limits how long the modules' stores may take to report their health.
const healthTimeout = 2 * time.Second

// get serves /health with the state of each module. The route is public, so the response omits the reasons for failures. Operators can
// see the reasons with the command `holon describe`.
func (h *healthHandler) get(ctx context.Context, in *healthIn) (*healthOut, error) {
	ctx, cancel := context.WithTimeout(ctx, healthTimeout)
	defer cancel()
	out := &healthOut{}
	b := &out.Body
	b.Status, b.Service, b.Version, b.Node = "healthy", "holon", h.node.Version, h.node.Name
	b.Modules = make(map[string]moduleHealth)
	for _, s := range h.statuses.AllWithFaults(ctx) {
		m := moduleHealth{Status: string(s.State), Since: s.Since}
		switch {
		case s.State == kernel.Ready && s.Fault == nil:
			m.Status = "healthy"
		case s.State == kernel.Ready:
			m.Status, b.Status = "unwell", "degraded"
		default:
			b.Status = "degraded"
		}
		b.Modules[s.Module] = m
	}
	if !in.Ready {
		return out, nil
	}
	if h.statuses.Leaving() || b.Status != "healthy" {
		return nil, status.New(status.Unavailable, "not_ready", "this node does not want requests now")
	}
	if what := h.statuses.Awaited(); what != "" {
		return nil, status.New(status.Unavailable, "not_ready", "this node waits for %s", what)
	}
	return out, nil
}
