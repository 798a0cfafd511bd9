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
	// staticPool goes to upstreams that the configuration names, outward to services that lease, whose addresses are somebody else's
	// word.
	staticPool, leasedPool *connPool
	leases                 leasedTargets
	healthChecks           healthChecks
	// nodePools go to handlers on other nodes; places are where those are. Both are by module.
	nodePools       map[string]*connPool
	moduleInstances map[string][]routes.Target
	bufferedBytes   atomic.Int64

	mu    sync.Mutex // held while a table is exchanged
	state atomic.Pointer[routerState]
}

// routerState is one table with what serves it.
type routerState struct {
	table       *routes.Table
	proxyRoutes []*web.ProxyRoute
	services    []*Service
	// indexByName has the place of each route, by its name.
	indexByName map[string]int
}

func (s *routerState) add(p *web.ProxyRoute, service *Service) {
	s.indexByName[p.Name] = len(s.proxyRoutes)
	s.proxyRoutes, s.services = append(s.proxyRoutes, p), append(s.services, service)
}

// New returns a door without routes.
func New(p Params) *Router {
	if p.Guards == nil {
		p.Guards = balance.NewGuards(p.Log)
	}
	rt := &Router{
		params: p, pseudonym: newPseudonym(), staticPool: newUpstreamPool(p.Control.checkStatic, p.Roots, p.Log), leasedPool: newUpstreamPool(p.Control.checkLeased, p.Roots, p.Log),
		leases: make(leasedTargets), nodePools: make(map[string]*connPool), moduleInstances: make(map[string][]routes.Target),
	}
	rt.healthChecks = newHealthChecks(p.Control, p.Roots, rt.onHealthChange)
	rt.state.Store(&routerState{table: &routes.Table{}})
	return rt
}

// Table is the table by which requests go at this moment.
func (rt *Router) Table() *routes.Table { return rt.state.Load().table }

// Find returns what serves a request, nil where no route of the table takes it.
func (rt *Router) Find(r *http.Request) *web.ProxyRoute {
	s := rt.state.Load()
	if c := s.table.Find(r); c != nil {
		return s.proxyRoutes[c.Index]
	}
	return nil
}

// Start begins to try which upstreams can be reached and to check them, now that Control knows what is forbidden. Close ends it.
func (rt *Router) Start() {
	rt.healthChecks.checker.Start(context.Background())
	rt.staticPool.monitor.start()
	rt.leasedPool.monitor.start()
}

// Close ends the connections to upstreams that are not in use.
func (rt *Router) Close() {
	rt.healthChecks.checker.Stop()
	rt.staticPool.close()
	rt.leasedPool.close()
	rt.mu.Lock()
	defer rt.mu.Unlock()
	for _, p := range rt.nodePools {
		p.close()
	}
}

// Load exchanges the table. What is known of instances stays where a route's upstreams are the same.
func (rt *Router) Load(table *routes.Table) routes.Diff {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	before := rt.state.Load()
	next := &routerState{table: table, indexByName: make(map[string]int)}
	rt.healthChecks.watchTable(table)
	guards := rt.params.Guards.Routes(table.GuardedRoutes())
	for _, c := range table.Routes() {
		oldIndex, known := before.indexByName[c.Name]
		if known && reflect.DeepEqual(before.table.Routes()[oldIndex].Route, c.Route) {
			next.add(before.proxyRoutes[oldIndex], before.services[oldIndex])
			continue
		}
		var service *Service
		switch {
		case c.ToModule:
		case known && sameUpstreams(before.table.Routes()[oldIndex], c):
			service = before.services[oldIndex]
		default:
			service = rt.newService(c)
		}
		if service != nil {
			idle, guard := c.IdleTimeout, guards[c.Name]
			if c.ToHandler {
				idle, guard = nodeIdleTimeout, rt.params.Guards.Module(c.Service)
			}
			service.keepAlive.setRouteTimeout(idle)
			service.setGuard(guard)
			service.update(c, rt.targets(c))
		}
		next.add(rt.newProxyRoute(c, service), service)
	}
	rt.state.Store(next)
	for oldIndex, p := range before.proxyRoutes {
		i, kept := next.indexByName[p.Name]
		if s := before.services[oldIndex]; s != nil && (!kept || next.services[i] != s) {
			s.close()
		}
		if !kept && rt.params.OnRouteRemoved != nil {
			rt.params.OnRouteRemoved(p)
		}
	}
	return routes.Compare(before.table, table)
}

// sameUpstreams reports whether two routes ask the same instances.
func sameUpstreams(a, b *routes.Compiled) bool {
	return a.ToModule == b.ToModule && a.ToHandler == b.ToHandler && reflect.DeepEqual([]any{a.Service, a.Upstreams}, []any{b.Service, b.Upstreams})
}

// newService returns a service without instances, on the pool for the route's kind of upstream. The caller holds mu.
func (rt *Router) newService(c *routes.Compiled) *Service {
	switch {
	case c.Leased():
		return newService(c.Name, rt.leasedPool, rt.params.Log)
	case !c.ToHandler:
		return newService(c.Name, rt.staticPool, rt.params.Log)
	}
	if rt.nodePools[c.Service] == nil {
		rt.nodePools[c.Service] = newNodePool(rt.params.PeerAuth, c.Service)
	}
	s := newService(c.Name, rt.nodePools[c.Service], rt.params.Log)
	s.handlerModule = &handlerModule{name: c.Service, version: rt.params.Versions[c.Service], handlers: rt.params.Handlers, peerAuth: rt.params.PeerAuth,
		drainingTransport: rt.nodePools[c.Service].transport(0)}
	return s
}

// newProxyRoute makes what serves a route.
func (rt *Router) newProxyRoute(c *routes.Compiled, s *Service) *web.ProxyRoute {
	p := &web.ProxyRoute{Name: c.Name, Timeout: c.Timeout, Streams: c.Streams, Upgrades: c.Upgrade, MaxBody: int64(c.MaxBody), Vital: c.Priority == routes.PriorityCritical, CORS: corsPolicy(c),
		Token: s == nil || c.Auth != routes.AuthNone || c.ForwardToken, Module: c.ToHandler, Owner: c.Service, GRPC: c.GRPC}
	sanitize := &sanitizer{route: c, table: rt.Table, trusted: rt.params.TrustedProxies, log: rt.params.Log}
	if s == nil {
		p.Handler = &moduleHandler{route: c, sanitizer: sanitize, serve: rt.params.ServeModule}
		return p
	}
	auth := &authorizer{route: c, auth: rt.params.Auth}
	rw := &rewriter{route: c, trusted: rt.params.TrustedProxies, via: newViaEntry(c.Name, rt.pseudonym), traced: rt.params.Traced}
	errs := &errorWriter{route: c, service: s, log: rt.params.Log}
	f := &forwarder{route: c, service: s, table: rt.Table, authorizer: auth, rewriter: rw, errors: errs}
	f.proxy = f.newReverseProxy(rt.params.Log)
	p.Handler = &handler{route: c, admission: rt.params.Admission, authorizer: auth, sanitizer: sanitize, rewriter: rw, errors: errs, bufferedBytes: &rt.bufferedBytes, http: f,
		grpc: &grpcForwarder{route: c, service: s, admission: rt.params.Admission, authorizer: auth, rewriter: rw, errors: errs}}
	return p
}

// corsPolicy is what pages of other origins may on a route, nil where its service says so itself.
func corsPolicy(c *routes.Compiled) *web.CORS {
	policy := c.CORS.Web()
	if policy != nil && len(policy.Methods) == 0 {
		policy.Methods = c.Methods
	}
	return policy
}

// targets returns the instances that may serve a route. The caller holds mu.
func (rt *Router) targets(c *routes.Compiled) []routes.Target {
	switch {
	case c.Leased():
		return rt.leases.targets(c.Service)
	case c.ToHandler:
		return rt.moduleInstances[c.Service]
	}
	return rt.healthChecks.staticTargets(c)
}

// refresh gives the services of the affected routes their current instances. The caller holds mu.
func (rt *Router) refresh(affected func(*routes.Compiled) bool) {
	current := rt.state.Load()
	for i, c := range current.table.Routes() {
		if affected(c) {
			current.services[i].update(c, rt.targets(c))
		}
	}
}

// ApplyLeaseChanges takes what a registry tells of instances.
func (rt *Router) ApplyLeaseChanges(changes []registry.Change) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	services := rt.leases.apply(changes)
	rt.refresh(func(c *routes.Compiled) bool { return c.Leased() && slices.Contains(services, c.Service) })
}

// HasLeasedRoutes reports whether a route goes to a service that leases.
func (rt *Router) HasLeasedRoutes() bool {
	return slices.ContainsFunc(rt.Table().Routes(), (*routes.Compiled).Leased)
}

// SetModuleInstances says where a handler that has become a module runs on other nodes.
func (rt *Router) SetModuleInstances(module string, targets []routes.Target) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if !reflect.DeepEqual(rt.moduleInstances[module], targets) {
		rt.moduleInstances[module] = targets
		rt.refresh(func(c *routes.Compiled) bool { return c.ToHandler && c.Service == module })
	}
}

// onHealthChange takes what a check has found.
func (rt *Router) onHealthChange(key checkKey, _ struct{}, h check.Health) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	previous, watched := rt.healthChecks.health[key]
	if !watched {
		return // no route has it any more
	}
	rt.healthChecks.health[key] = h
	switch {
	case (h.Status == check.Failing) == (previous.Status == check.Failing):
		return
	case h.Status == check.Failing:
		rt.params.Log.Warn("upstream fails its health check, so it is chosen last", "addr", key.host, "err", h.Reason)
	default:
		rt.params.Log.Info("upstream passes its health check again", "addr", key.host)
	}
	rt.refresh(func(c *routes.Compiled) bool { return slices.Contains(rt.healthChecks.routes[key], c) })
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
	for _, s := range rt.state.Load().services {
		if s != nil {
			state := ServiceState{Route: s.name, Retried: s.retries.Load(), Ejected: s.ejections.Load(), Instances: s.Instances()}
			if len(state.Instances) == 0 {
				state.Why = s.noInstanceReason()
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
	for _, s := range rt.state.Load().services {
		if s == nil || s.handlerModule == nil {
			continue
		}
		var loads []balance.Load
		for _, v := range s.snapshot.Load().versions {
			loads = v.Set.AppendLoads(loads)
		}
		out[s.name] = loads
	}
	return out
}

var _ web.Outside = (*Router)(nil)
