package edge

import (
	"slices"
	"time"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/transport/runtime/http/routestats"
)

// Status returns the current state of the gateway.
func (r *Routes) Status() gatewaystatus.Status {
	return gatewaystatus.Status{
		Traffic: r.api.Traffic(), Routes: r.List(), Crowds: r.Crowds(),
		Issuers: r.issuers.IssuerStates(), Certificates: r.certificates.CertificateStates(),
	}
}

// List returns the status of all routes, in the order of the table.
func (r *Routes) List() []gatewaystatus.RouteState {
	services := make(map[string]proxy.ServiceState)
	for _, s := range r.router.Services() {
		services[s.Route] = s
	}
	out := []gatewaystatus.RouteState{}
	for _, c := range r.router.Table().Routes() {
		s := services[c.Name]
		module, service, access := "", c.Service, c.Auth
		if c.ToModule {
			module, service, access = c.Service, "", "the module's own"
		}
		out = append(out, gatewaystatus.RouteState{Name: c.Name, Hosts: c.Hosts, Methods: c.Methods, Path: c.Path, Module: module, Service: service,
			Handler: c.ToHandler, GRPC: c.GRPC, Own: c.Implicit, Auth: access, Scope: c.APIKeyScope(),
			RateLimit: r.guard.RateLimitNames(c), Priority: c.Priority, Roles: c.Roles, Scopes: c.Scopes,
			Tenant:  (*gatewaystatus.TenantRule)(c.Tenant),
			Retried: s.Retried, Ejected: s.Ejected, Limited: r.guard.RateLimitedCount(c.Name), Shed: r.guard.OverloadRejectionCount(c.APIKeyScope()), Instances: s.Instances, Why: s.Why})
	}
	return out
}

// Crowds returns the current load and the concurrency limit of each module or service that has had a request.
func (r *Routes) Crowds() []gatewaystatus.Crowd { return r.guard.ConcurrencyStates() }

// Handled holds the request statistics of a module that is an http.Handler, since the gateway started.
type Handled struct {
	Module           string
	Requests, Errors uint64
	Took             time.Duration
	// Elsewhere counts the requests that were forwarded to other nodes, by node.
	Elsewhere map[string]uint64
}

// Handled returns the request statistics of the modules that are an http.Handler. It omits modules that have had no request.
func (r *Routes) Handled() (out []Handled) {
	loads := r.router.RequestCountsByNode()
	if len(loads) == 0 {
		return nil
	}
	counts := r.api.Counts()
	for _, c := range r.router.Table().Routes() {
		elsewhere, toHandler := loads[c.Name]
		ofRoute := slices.DeleteFunc(slices.Clone(counts), func(n routestats.Count) bool { return n.ProxyRoute != c.Name })
		if !toHandler || len(ofRoute) == 0 {
			continue
		}
		index := slices.IndexFunc(out, func(h Handled) bool { return h.Module == c.Service })
		if index < 0 { // this is the module's first route
			index = len(out)
			out = append(out, Handled{Module: c.Service, Elsewhere: make(map[string]uint64)})
		}
		h := &out[index]
		for _, n := range ofRoute {
			h.Requests, h.Errors, h.Took = h.Requests+n.Requests, h.Errors+n.Errors, h.Took+n.Took
		}
		for _, l := range elsewhere {
			h.Elsewhere[l.Node] += l.Calls
		}
	}
	return out
}
