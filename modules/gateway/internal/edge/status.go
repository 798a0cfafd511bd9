package edge

import (
	"slices"
	"time"

	"holon/modules/gateway"
	"holon/modules/gateway/internal/proxy"
	"holon/transport/web"
)

// Status is how a gateway is.
type Status struct {
	// Traffic is what was asked for, by route and method.
	Traffic []web.Traffic `json:"traffic"`
	// Routes are those to services outside, with the state of what is behind them.
	Routes  []gateway.RouteState  `json:"routes"`
	Crowds  []gateway.Crowd       `json:"crowds"`
	Issuers []gateway.IssuerState `json:"issuers"`
	// Certificates are those of the public port.
	Certificates []gateway.Certificate `json:"certificates,omitempty"`
}

// Status looks at all of it.
func (r *Routes) Status() Status {
	return Status{Traffic: r.api.Traffic(), Routes: r.List(), Crowds: r.Crowds(), Issuers: r.issuers.States(), Certificates: r.certificates.States()}
}

// List returns all routes in their order.
func (r *Routes) List() []gateway.RouteState {
	services := make(map[string]proxy.ServiceState)
	for _, s := range r.router.Services() {
		services[s.Route] = s
	}
	out := []gateway.RouteState{}
	for _, c := range r.router.Table().Routes() {
		s := services[c.Name]
		module, service, access := "", c.Service, c.Auth
		if c.ToModule {
			module, service, access = c.Service, "", "the module's own"
		}
		out = append(out, gateway.RouteState{Name: c.Name, Hosts: c.Hosts, Methods: c.Methods, Path: c.Path, Module: module, Service: service,
			Handler: c.ToHandler, GRPC: c.GRPC, Own: c.Implicit, Auth: access, Scope: c.Scope(),
			RateLimit: r.guard.RateLimitNames(c), Priority: c.Priority, Roles: c.Roles, Scopes: c.Scopes,
			Retried: s.Retried, Ejected: s.Ejected, Limited: r.guard.RateLimitedCount(c.Name), Shed: r.guard.ShedCount(c.Scope()), Instances: s.Instances, Why: s.Why})
	}
	return out
}

// Crowds are the targets that were asked so far.
func (r *Routes) Crowds() []gateway.Crowd { return r.guard.Crowds() }

// Handled is what clients have asked of a module that is a handler since the gateway started.
type Handled struct {
	Module           string
	Requests, Errors uint64
	Took             time.Duration
	// Elsewhere are the requests that went to each other node.
	Elsewhere map[string]uint64
}

// Handled returns it for each such module that was asked for.
func (r *Routes) Handled() (out []Handled) {
	loads := r.router.Loads()
	if len(loads) == 0 {
		return nil
	}
	counts := r.api.Counts()
	for _, c := range r.router.Table().Routes() {
		elsewhere, toHandler := loads[c.Name]
		at := slices.IndexFunc(counts, func(n web.Count) bool { return n.Route == c.Name })
		if !toHandler || at < 0 {
			continue
		}
		index := slices.IndexFunc(out, func(h Handled) bool { return h.Module == c.Service })
		if index < 0 { // the first of its routes
			index = len(out)
			out = append(out, Handled{Module: c.Service, Elsewhere: make(map[string]uint64)})
		}
		h := &out[index]
		h.Requests, h.Errors, h.Took = h.Requests+counts[at].Requests, h.Errors+counts[at].Errors, h.Took+counts[at].Took
		for _, l := range elsewhere {
			h.Elsewhere[l.Node] += l.Calls
		}
	}
	return out
}
