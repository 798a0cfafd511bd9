package proxy

import (
	"context"
	"crypto/x509"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"holon/modules/gateway"
	"holon/modules/gateway/internal/routes"
	"holon/modules/registry"
	"holon/transport/adapter"
	"holon/transport/balance"
	"holon/transport/check"
	"holon/transport/trust"
	"holon/transport/web"
)

// Params are what a door needs.
type Params struct {
	Auth           web.Authenticator
	Admission      Admission
	TrustedProxies TrustedProxies
	Log            *slog.Logger
	// ServeModule serves a request on the public routes of a module.
	ServeModule func(w http.ResponseWriter, r *http.Request, module string)
	// OnRouteRemoved is told of passages that are no more; it may be nil.
	OnRouteRemoved func(*web.ProxyRoute)
	// Handlers are those of this node, nil for none; Versions are theirs, by module.
	Handlers *adapter.Adapter
	Versions map[string]string
	// PeerAuth opens connections to other nodes; nil asks them for no proof.
	PeerAuth *trust.PeerAuth
	// Control is that of a net.Dialer which refuses this node's own ports; nil refuses none.
	Control Control
	// Roots are the authorities whose certificates services may have; nil is those of the system.
	Roots *x509.CertPool
	// Guards are the canary guards of this node; nil where nobody else looks at them.
	Guards *balance.Guards
	// Traced says that this process keeps spans of requests.
	Traced bool
}

// Router is all routes to services outside. Its table is exchanged as a whole: requests under way go on by the old one.
type Router struct {
	params Params
	// pseudonym is this gateway's in Via.
	pseudonym string
	// fixed goes to upstreams that the configuration names, outward to services that lease, whose addresses are somebody else's
	// word.
	fixed, outward *pool
	leases         leases
	checks         checks
	// nodes go to handlers on other nodes; places are where those are. Both are by module.
	nodes  map[string]*pool
	places map[string][]routes.Target
	bodies atomic.Int64

	loading sync.Mutex // held while a table is exchanged
	now     atomic.Pointer[state]
}

// state is one table with what serves it.
type state struct {
	table    *routes.Table
	passages []*web.ProxyRoute
	services []*Service
	// index has the place of each route, by its name.
	index map[string]int
}

func (s *state) add(p *web.ProxyRoute, service *Service) {
	s.index[p.Name] = len(s.passages)
	s.passages, s.services = append(s.passages, p), append(s.services, service)
}

// New returns a door without routes.
func New(p Params) *Router {
	if p.Guards == nil {
		p.Guards = balance.NewGuards(p.Log)
	}
	rt := &Router{
		params: p, pseudonym: newPseudonym(), fixed: outside(p.Control.refuse, p.Roots, p.Log), outward: outside(p.Control.reachable, p.Roots, p.Log),
		leases: make(leases), nodes: make(map[string]*pool), places: make(map[string][]routes.Target),
	}
	rt.checks = newChecks(p.Control, p.Roots, rt.checked)
	rt.now.Store(&state{table: &routes.Table{}})
	return rt
}

// Table is the table by which requests go at this moment.
func (rt *Router) Table() *routes.Table { return rt.now.Load().table }

// Find returns what serves a request, nil where no route of the table takes it.
func (rt *Router) Find(r *http.Request) *web.ProxyRoute {
	s := rt.now.Load()
	if c := s.table.Find(r); c != nil {
		return s.passages[c.Index]
	}
	return nil
}

// Start begins to try which upstreams can be reached and to check them, now that Control knows what is forbidden. Close ends it.
func (rt *Router) Start() {
	rt.checks.checker.Start(context.Background())
	rt.fixed.lines.start()
	rt.outward.lines.start()
}

// Close ends the connections to upstreams that are not in use.
func (rt *Router) Close() {
	rt.checks.checker.Stop()
	rt.fixed.close()
	rt.outward.close()
	rt.loading.Lock()
	defer rt.loading.Unlock()
	for _, p := range rt.nodes {
		p.close()
	}
}

// Load exchanges the table. What is known of instances stays where a route's upstreams are the same.
func (rt *Router) Load(table *routes.Table) routes.Diff {
	rt.loading.Lock()
	defer rt.loading.Unlock()
	before := rt.now.Load()
	next := &state{table: table, index: make(map[string]int)}
	rt.checks.ask(table)
	guards := rt.params.Guards.Routes(table.GuardedRoutes())
	for _, c := range table.Routes() {
		old, known := before.index[c.Name]
		if known && reflect.DeepEqual(before.table.Routes()[old].Route, c.Route) {
			next.add(before.passages[old], before.services[old])
			continue
		}
		var service *Service
		switch {
		case c.ToModule:
		case known && sameTarget(before.table.Routes()[old], c):
			service = before.services[old]
		default:
			service = rt.newService(c)
		}
		if service != nil {
			idle, guard := c.IdleTimeout, guards[c.Name]
			if c.ToHandler {
				idle, guard = nodeIdle, rt.params.Guards.Module(c.Service)
			}
			service.carrier.keep(idle)
			service.guardBy(guard)
			service.update(c, rt.targets(c))
		}
		next.add(rt.passage(c, service), service)
	}
	rt.now.Store(next)
	for old, p := range before.passages {
		i, stays := next.index[p.Name]
		if s := before.services[old]; s != nil && (!stays || next.services[i] != s) {
			s.leave()
		}
		if !stays && rt.params.OnRouteRemoved != nil {
			rt.params.OnRouteRemoved(p)
		}
	}
	return routes.Compare(before.table, table)
}

// sameTarget reports whether two routes ask the same instances.
func sameTarget(a, b *routes.Compiled) bool {
	return a.ToModule == b.ToModule && a.ToHandler == b.ToHandler && reflect.DeepEqual([]any{a.Service, a.Upstreams}, []any{b.Service, b.Upstreams})
}

// newService returns a service without instances, on the pool for the route's kind of upstream. The caller holds mu.
func (rt *Router) newService(c *routes.Compiled) *Service {
	switch {
	case c.Leased():
		return newService(c.Name, rt.outward, rt.params.Log)
	case !c.ToHandler:
		return newService(c.Name, rt.fixed, rt.params.Log)
	}
	if rt.nodes[c.Service] == nil {
		rt.nodes[c.Service] = nodes(rt.params.PeerAuth, c.Service)
	}
	s := newService(c.Name, rt.nodes[c.Service], rt.params.Log)
	s.adapted = &adapted{module: c.Service, version: rt.params.Versions[c.Service], handlers: rt.params.Handlers, trust: rt.params.PeerAuth,
		leaving: rt.nodes[c.Service].transport(0)}
	return s
}

// passage makes what serves a route.
func (rt *Router) passage(c *routes.Compiled, s *Service) *web.ProxyRoute {
	p := &web.ProxyRoute{Name: c.Name, Timeout: c.Timeout, Streams: c.Streams, Upgrades: c.Upgrade, MaxBody: int64(c.MaxBody), Vital: c.Priority == routes.PriorityCritical, CORS: cors(c),
		Token: s == nil || c.Auth != routes.AuthNone || c.ForwardToken, Module: c.ToHandler, Owner: c.Service, GRPC: c.GRPC}
	clean := &hygiene{route: c, table: rt.Table, trusted: rt.params.TrustedProxies, log: rt.params.Log}
	if s == nil {
		p.Handler = &inward{route: c, hygiene: clean, serve: rt.params.ServeModule}
		return p
	}
	auth := &authorizer{route: c, auth: rt.params.Auth}
	rw := &rewriter{route: c, trusted: rt.params.TrustedProxies, via: viaOf(c.Name, rt.pseudonym), traced: rt.params.Traced}
	errs := &errorWriter{route: c, service: s, log: rt.params.Log}
	f := &forwarder{route: c, service: s, table: rt.Table, authorizer: auth, rewriter: rw, errors: errs}
	f.proxy = f.reverseProxy(rt.params.Log)
	p.Handler = &handler{route: c, admission: rt.params.Admission, authorizer: auth, hygiene: clean, rewriter: rw, errors: errs, bodies: &rt.bodies, http: f,
		grpc: &grpcForwarder{route: c, service: s, admission: rt.params.Admission, authorizer: auth, rewriter: rw, errors: errs}}
	return p
}

// cors is what pages of other origins may on a route, nil where its service says so itself.
func cors(c *routes.Compiled) *web.CORS {
	said := c.CORS.Web()
	if said != nil && len(said.Methods) == 0 {
		said.Methods = c.Methods
	}
	return said
}

// targets returns the instances that may serve a route. The caller holds mu.
func (rt *Router) targets(c *routes.Compiled) []routes.Target {
	switch {
	case c.Leased():
		return rt.leases.targets(c.Service)
	case c.ToHandler:
		return rt.places[c.Service]
	}
	return rt.checks.fixed(c)
}

// refresh gives the services of the affected routes their current instances. The caller holds mu.
func (rt *Router) refresh(affected func(*routes.Compiled) bool) {
	now := rt.now.Load()
	for i, c := range now.table.Routes() {
		if affected(c) {
			now.services[i].update(c, rt.targets(c))
		}
	}
}

// ApplyLeaseChanges takes what a registry tells of instances.
func (rt *Router) ApplyLeaseChanges(changes []registry.Change) {
	rt.loading.Lock()
	defer rt.loading.Unlock()
	services := rt.leases.take(changes)
	rt.refresh(func(c *routes.Compiled) bool { return c.Leased() && slices.Contains(services, c.Service) })
}

// HasLeasedRoutes reports whether a route goes to a service that leases.
func (rt *Router) HasLeasedRoutes() bool {
	return slices.ContainsFunc(rt.Table().Routes(), (*routes.Compiled).Leased)
}

// SetModuleInstances says where a handler that has become a module runs on other nodes.
func (rt *Router) SetModuleInstances(module string, at []routes.Target) {
	rt.loading.Lock()
	defer rt.loading.Unlock()
	if !reflect.DeepEqual(rt.places[module], at) {
		rt.places[module] = at
		rt.refresh(func(c *routes.Compiled) bool { return c.ToHandler && c.Service == module })
	}
}

// checked takes what a check has found.
func (rt *Router) checked(q question, _ struct{}, h check.Health) {
	rt.loading.Lock()
	defer rt.loading.Unlock()
	was, asked := rt.checks.health[q]
	if !asked {
		return // no route has it any more
	}
	rt.checks.health[q] = h
	switch {
	case (h.Status == check.Failing) == (was.Status == check.Failing):
		return
	case h.Status == check.Failing:
		rt.params.Log.Warn("upstream fails its health check, so it is chosen last", "addr", q.host, "err", h.Reason)
	default:
		rt.params.Log.Info("upstream passes its health check again", "addr", q.host)
	}
	rt.refresh(func(c *routes.Compiled) bool { return slices.Contains(rt.checks.routes[q], c) })
}

// ServiceState is a route's service as people see it.
type ServiceState struct {
	Route string `json:"route"`
	// Retried counts requests that were made again, Ejected how often an instance was left alone.
	Retried   uint64             `json:"retried"`
	Ejected   uint64             `json:"ejected"`
	Instances []gateway.Instance `json:"instances"`
	// Why says why there is no instance.
	Why string `json:"why,omitempty"`
}

// Services are those of the routes that have one outside.
func (rt *Router) Services() []ServiceState {
	out := []ServiceState{}
	for _, s := range rt.now.Load().services {
		if s != nil {
			state := ServiceState{Route: s.name, Retried: s.retried.Load(), Ejected: s.ejected.Load(), Instances: s.Instances()}
			if len(state.Instances) == 0 {
				state.Why = s.none()
			}
			out = append(out, state)
		}
	}
	return out
}

// Loads returns how many requests went to each node by the routes of modules that are handlers, by route. Those that stayed in this process
// are not among them.
func (rt *Router) Loads() map[string][]balance.Load {
	out := make(map[string][]balance.Load)
	for _, s := range rt.now.Load().services {
		if s == nil || s.adapted == nil {
			continue
		}
		var loads []balance.Load
		for _, v := range s.members.Load().versions {
			loads = v.Set.AppendLoads(loads)
		}
		out[s.name] = loads
	}
	return out
}

var _ web.Outside = (*Router)(nil)
