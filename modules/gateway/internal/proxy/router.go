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

	"holon/modules/gateway/internal/routes"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/modules/registry"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/check"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/trust"
)

// Params are the dependencies of a Router.
type Params struct {
	Auth           httpapi.Authenticator
	Admission      Admission
	TrustedProxies TrustedProxies
	Log            *slog.Logger
	// Tenants applies the rules of handler modules. It is nil in a program without a directory of tenants.
	Tenants *httpapi.TenantGate
	// ServeModule serves a request on the public routes of a module.
	ServeModule func(w http.ResponseWriter, r *http.Request, module string)
	// OnRouteRemoved is called for each route that a new table no longer has. It may be nil.
	OnRouteRemoved func(*httpapi.ProxyRoute)
	// Handlers runs this node's modules that are an http.Handler, and may be nil. Versions maps each of those modules to its version.
	Handlers *adapter.Adapter
	Versions map[string]string
	// PeerAuth authenticates connections to other nodes. If it is nil, they are not authenticated.
	PeerAuth *trust.PeerAuth
	// Control refuses connections to this node's own ports. If it is nil, no port is refused.
	Control DialControl
	// Roots are the certificate authorities that are trusted for upstreams. If it is nil, the system's are used.
	Roots *x509.CertPool
	// Guards holds this node's canary guards, which take traffic away from a version that fails clearly more often than another. If it
	// is nil, the router creates its own.
	Guards *balance.Guards
	// Traced is true if this process records spans of requests.
	Traced bool
}

// Router holds the gateway's route table and the handler of each route. Load replaces the table atomically, and requests in flight
// finish with the old one.
type Router struct {
	params Params
	// pseudonym is this gateway's name in the Via header.
	pseudonym string
	// staticPool connects to the upstreams in the configuration. leasedPool connects to the instances in the service registry.
	// Services register those addresses themselves, so leasedPool checks them more strictly.
	staticPool, leasedPool *connPool
	leases                 registeredInstances
	healthChecks           healthChecks
	// Both maps are keyed by the name of a module that is an http.Handler. nodePools holds the connections to the other nodes that run
	// the module. moduleInstances lists those nodes.
	nodePools       map[string]*connPool
	moduleInstances map[string][]routes.Target
	bufferedBytes   atomic.Int64

	mu    sync.Mutex // guards leases, healthChecks and both maps, and serializes changes of state
	state atomic.Pointer[routerState]
}

// routerState holds a route table, and two slices with the handler and the Service of each route in the table. It is immutable once it
// is published. A route that leads to a module's own HTTP routes has a nil Service.
type routerState struct {
	table       *routes.Table
	proxyRoutes []*httpapi.ProxyRoute
	services    []*Service
	// indexByName maps a route's name to its index in the slices.
	indexByName map[string]int
}

func (s *routerState) add(p *httpapi.ProxyRoute, service *Service) {
	s.indexByName[p.Name] = len(s.proxyRoutes)
	s.proxyRoutes, s.services = append(s.proxyRoutes, p), append(s.services, service)
}

// New returns a router without routes.
func New(p Params) *Router {
	if p.Guards == nil {
		p.Guards = balance.NewGuards(p.Log)
	}
	rt := &Router{
		params: p, pseudonym: newViaPseudonym(), staticPool: newUpstreamConnPool(p.Control.checkConfiguredAddress, p.Roots, p.Log), leasedPool: newUpstreamConnPool(p.Control.checkRegisteredAddress, p.Roots, p.Log),
		leases: make(registeredInstances), nodePools: make(map[string]*connPool), moduleInstances: make(map[string][]routes.Target),
	}
	rt.healthChecks = newHealthChecks(p.Control, p.Roots, rt.onHealthChange)
	rt.state.Store(&routerState{table: &routes.Table{}})
	return rt
}

// Table returns the current route table.
func (rt *Router) Table() *routes.Table { return rt.state.Load().table }

// Find returns the route that serves r, or nil if no route matches.
func (rt *Router) Find(r *http.Request) *httpapi.ProxyRoute {
	s := rt.state.Load()
	if c := s.table.Find(r); c != nil {
		return s.proxyRoutes[c.Index]
	}
	return nil
}

// Start begins to check in the background whether upstreams are reachable and healthy, until Close. The checks dial through
// Params.Control, so call Start only after that function can recognize this node's own ports.
func (rt *Router) Start() {
	rt.healthChecks.checker.Start(context.Background())
	rt.staticPool.monitor.start()
	rt.leasedPool.monitor.start()
}

// Close stops the probes and health checks, and closes the idle HTTP/1.1 connections and all HTTP/2 connections.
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

// Load replaces the route table and returns the differences. A route whose upstreams are unchanged keeps the state of its instances.
func (rt *Router) Load(table *routes.Table) routes.Diff {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	before := rt.state.Load()
	next := &routerState{table: table, indexByName: make(map[string]int)}
	rt.healthChecks.syncWithRoutes(table)
	guards := rt.params.Guards.Routes(table.CanaryGuardedRouteNames())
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
			service.setCanaryGuard(guard)
			service.updateInstances(c, rt.targets(c))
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
	return routes.DiffTables(before.table, table)
}

// sameUpstreams reports whether two routes lead to the same instances.
func sameUpstreams(a, b *routes.CompiledRoute) bool {
	return a.ToModule == b.ToModule && a.ToHandler == b.ToHandler && reflect.DeepEqual([]any{a.Service, a.Upstreams}, []any{b.Service, b.Upstreams})
}

// newService creates the Service for a route, without instances. It selects the connection pool for the route's kind of upstream:
// configured, registered, or a module on other nodes. The caller holds mu.
func (rt *Router) newService(c *routes.CompiledRoute) *Service {
	switch {
	case c.UsesRegistry():
		return newService(c.Name, rt.leasedPool, rt.params.Log)
	case !c.ToHandler:
		return newService(c.Name, rt.staticPool, rt.params.Log)
	}
	if rt.nodePools[c.Service] == nil {
		rt.nodePools[c.Service] = newPeerNodeConnPool(rt.params.PeerAuth, c.Service)
	}
	s := newService(c.Name, rt.nodePools[c.Service], rt.params.Log)
	s.handlerModule = &httpHandlerModule{name: c.Service, version: rt.params.Versions[c.Service], handlers: rt.params.Handlers, peerAuth: rt.params.PeerAuth,
		drainingTransport: rt.nodePools[c.Service].transport(0)}
	return s
}

// newProxyRoute builds the HTTP handler of a route. s holds the route's upstream instances. s is nil if the route only forwards to
// HTTP routes that a module declares in code.
func (rt *Router) newProxyRoute(c *routes.CompiledRoute, s *Service) *httpapi.ProxyRoute {
	p := &httpapi.ProxyRoute{Name: c.Name, Timeout: c.Timeout, Streams: c.Streams, Upgrades: c.Upgrade, MaxBody: int64(c.MaxBody), Vital: c.Priority == routes.PriorityCritical, CORS: corsPolicy(c),
		Token: s == nil || c.Auth != routes.AuthNone || c.ForwardToken, Module: c.ToHandler, Owner: c.Service, GRPC: c.GRPC, AsSent: c.AsSent,
		IsCall: func(r *http.Request) bool { return isModuleCall(c, r) }}
	sanitize := &requestSanitizer{route: c, table: rt.Table, trusted: rt.params.TrustedProxies, log: rt.params.Log}
	if s == nil {
		p.Handler = &moduleRouteForwarder{route: c, sanitizer: sanitize, serve: rt.params.ServeModule}
		return p
	}
	auth := &authorizer{route: c, auth: rt.params.Auth, tenants: rt.params.Tenants}
	rw := &requestRewriter{route: c, trusted: rt.params.TrustedProxies, via: newViaEntry(c.Name, rt.pseudonym), traced: rt.params.Traced}
	errs := &failureReporter{route: c, service: s, log: rt.params.Log}
	f := &forwarder{route: c, service: s, table: rt.Table, authorizer: auth, rewriter: rw, errors: errs}
	f.proxy = f.newReverseProxy(rt.params.Log)
	p.Handler = &handler{route: c, admission: rt.params.Admission, authorizer: auth, sanitizer: sanitize, rewriter: rw, errors: errs, bufferedBytes: &rt.bufferedBytes, forwarder: f}
	return p
}

// corsPolicy returns the route's CORS policy, or nil if the route has none.
func corsPolicy(c *routes.CompiledRoute) *httpapi.CORS {
	policy := c.CORS.Web()
	if policy != nil && len(policy.Methods) == 0 {
		policy.Methods = c.Methods
	}
	return policy
}

// targets returns the instances that may serve a route. The caller holds mu.
func (rt *Router) targets(c *routes.CompiledRoute) []routes.Target {
	switch {
	case c.UsesRegistry():
		return rt.leases.targets(c.Service)
	case c.ToHandler:
		return rt.moduleInstances[c.Service]
	}
	return rt.healthChecks.staticTargets(c)
}

// refreshInstances updates the list of instances of each route for which affected returns true. The caller holds mu.
func (rt *Router) refreshInstances(affected func(*routes.CompiledRoute) bool) {
	current := rt.state.Load()
	for i, c := range current.table.Routes() {
		if affected(c) {
			current.services[i].updateInstances(c, rt.targets(c))
		}
	}
}

// ApplyRegistryChanges updates the routes' instances after instances have joined, changed or left in the service registry.
func (rt *Router) ApplyRegistryChanges(changes []registry.Change) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	services := rt.leases.apply(changes)
	rt.refreshInstances(func(c *routes.CompiledRoute) bool { return c.UsesRegistry() && services[c.Service] })
}

// HasRegistryRoutes reports whether any route forwards to instances that register themselves in the service registry.
func (rt *Router) HasRegistryRoutes() bool {
	return slices.ContainsFunc(rt.Table().Routes(), (*routes.CompiledRoute).UsesRegistry)
}

// SetModuleInstances sets the other nodes that can serve requests for a module that is an http.Handler.
func (rt *Router) SetModuleInstances(module string, targets []routes.Target) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if !reflect.DeepEqual(rt.moduleInstances[module], targets) {
		rt.moduleInstances[module] = targets
		rt.refreshInstances(func(c *routes.CompiledRoute) bool { return c.ToHandler && c.Service == module })
	}
}

// onHealthChange records the result of a health check. If an upstream starts or stops failing, it updates the routes that use the
// upstream.
func (rt *Router) onHealthChange(key healthCheckKey, _ struct{}, h check.Health) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	previous, watched := rt.healthChecks.health[key]
	if !watched {
		return // the last route with this check was removed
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
	rt.refreshInstances(func(c *routes.CompiledRoute) bool { return slices.Contains(rt.healthChecks.routes[key], c) })
}

// ServiceState describes a route's service for status output and metrics.
type ServiceState struct {
	Route string `json:"route"`
	// Retried counts the requests that were retried, and Ejected counts the ejections of instances.
	Retried   uint64                   `json:"retried"`
	Ejected   uint64                   `json:"ejected"`
	Instances []gatewaystatus.Instance `json:"instances"`
	// Why explains why the service has no instance. It is empty if Instances is not.
	Why string `json:"why,omitempty"`
}

// Services returns the state of the upstream service of each route. It omits routes that only forward to HTTP routes that a module
// declares in code.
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

// RequestCountsByNode returns how many requests each route has sent to each other node. It covers the routes to modules that are an
// http.Handler. Requests that were served in this process are not counted.
func (rt *Router) RequestCountsByNode() map[string][]balance.Load {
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

var _ httpapi.ProxyRouter = (*Router)(nil)
