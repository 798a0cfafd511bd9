// Package edge assembles a gateway from the web API, the proxy and the guard. It is holon's machinery, and package gatewayfx provides
// its dependencies.
//
// [New] builds the parts. [Routes] starts and stops them, reloads the configuration (routes.go) and reports their status (status.go).
// A registryWatcher and a remoteHandlerWatcher pass changes in the registry and the cluster to the proxy. A schedulerBacklogProbe
// measures the CPU load for the guard.
package edge

import (
	"cmp"
	"errors"
	"fmt"
	"runtime"

	"holon/cluster"
	"holon/configs"
	"holon/modules"
	"holon/modules/gateway/internal/acme"
	"holon/modules/gateway/internal/api"
	"holon/modules/gateway/internal/auth"
	"holon/modules/gateway/internal/guard"
	"holon/modules/gateway/internal/limit"
	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/modules/registry"
	"holon/modules/runtime/kernel"
	"holon/transport/capacity"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/balance"
	"holon/transport/runtime/peers/mesh"
	"holon/transport/runtime/peers/trust"
	"holon/transport/runtime/tracedetail"
)

// Params configures New.
type Params struct {
	// API configures the public HTTP API. New completes it with the gateway's own parts, and with a default title and description.
	// API.Tracer is nil if tracing is off.
	API          httpapi.Params
	Keys         *auth.Keyring
	Issuers      *auth.Issuers
	Certificates *acme.Manager
	Node         modules.Node
	// Modules lists all modules of the program, including those that run on other nodes.
	Modules []kernel.Module
	// Roles is nil if a user may have any role.
	Roles *KnownRoles
	// MaxUpload is the default limit on request bodies for modules that are an http.Handler. A module overrides it with MaxBody.
	MaxUpload      configs.Bytes
	TrustedProxies proxy.TrustedProxies
	// MaxClients is the number of clients that the rate limits can track.
	MaxClients int
	// Shed selects where requests are rejected under overload: ShedAuto, ShedServices, ShedNode, ShedAll or ShedNone.
	Shed    string
	Routing Routing
	// Registry is nil in a program without the registry module. Services then cannot register.
	Registry registry.Service
	// Cluster and Mesh are nil on a node without a cluster.
	Cluster  *cluster.Cluster
	Mesh     *mesh.Node
	Handlers *adapter.Adapter
	// PeerAuth authenticates the connections between this node and other nodes. It is nil on a node without a cluster.
	PeerAuth *trust.PeerAuth
	// Guards holds this node's canary guards, which take traffic away from a version that fails clearly more often than another. It
	// may be nil.
	Guards *balance.Guards
}

// New builds the public API and the proxy, and loads the configured routes.
func New(p Params) (*httpapi.API, *Routes, error) {
	g, probe, err := newGuard(p)
	if err != nil {
		return nil, nil, err
	}
	a := p.API
	program := cmp.Or(p.Node.Program, "holon")
	a.Title = cmp.Or(a.Title, program)
	a.About = cmp.Or(a.About, defaultDescription)
	a.Version = p.Node.Version
	a.Guard = g
	a.Client = p.TrustedProxies.ClientAddr
	a.Host = p.TrustedProxies.ClientHost
	a.BaseURL = p.TrustedProxies.BaseURL
	if probe != nil {
		a.Admission = g
		a.ExemptEmbeddedAsSent = p.Shed == ShedAuto
	}
	if a.Front, err = api.NewFrontPageHandler(api.FrontPage{Title: a.Title, Program: program, Version: a.Version}); err != nil {
		return nil, nil, fmt.Errorf("make the front page: %w", err)
	}
	if a.NoDocs {
		a.Front = nil // it would only link to them
	}
	versions := make(map[string]string)
	options := make(map[string]routes.HandlerOptions)
	for _, m := range p.Modules {
		if m.HTTP != nil {
			a.Prefixes = append(a.Prefixes, m.HTTP.Prefixes()...)
			versions[m.Name] = m.HTTP.Version
			options[m.Name] = routes.HandlerOptions{
				AsSent:       m.HTTP.AsSent,
				NoTimeout:    m.HTTP.AsSent && m.HTTP.Timeout == 0,
				NoMaxBody:    m.HTTP.AsSent && m.HTTP.MaxBody == 0,
				GRPCServices: m.HTTP.GRPC,
				Tenant:       httpapi.TenantRuleOrNil(m.HTTP.Tenant),
				TenantPrefix: m.HTTP.PrefixInHandler(),
			}
		}
	}
	public, err := httpapi.New(a)
	if err != nil {
		return nil, nil, err
	}
	if err := validateHandlerRules(p.Modules, public.Tenants()); err != nil {
		return nil, nil, err
	}
	router := proxy.New(proxy.Params{
		Auth: a.Auth, Admission: g, TrustedProxies: p.TrustedProxies, Log: a.Log, ServeModule: public.ServeModule, Handlers: p.Handlers, PeerAuth: p.PeerAuth,
		Versions: versions, Control: p.Node.Ports.Control, Roots: p.Node.Roots, Traced: a.Tracer != nil && !tracedetail.LocalOnly(a.Tracer), Guards: p.Guards,
		Tenants: public.Tenants(),
		OnRouteRemoved: func(p *httpapi.ProxyRoute) {
			public.RemoveProxyRoute(p)
			g.RemoveService(p.Name)
		},
	})
	public.SetProxyRouter(router)
	r := &Routes{
		api: public, probe: probe, router: router, guard: g, keys: p.Keys, issuers: p.Issuers, certificates: p.Certificates, ports: p.Node.Ports,
		roles: p.Roles, log: a.Log,
		registryWatcher:      &registryWatcher{service: p.Registry, router: router, log: a.Log},
		remoteHandlerWatcher: &remoteHandlerWatcher{mesh: p.Mesh, router: router},
		majorVersions:        make(map[string]int), handlerRoutes: handlerRoutes(p.Modules, a.Limits.RequestTimeout, p.MaxUpload), handlerOptions: options,
	}
	for _, c := range kernel.Contracts(p.Modules) {
		r.majorVersions[c.Module] = c.Major
	}
	if err := checkPrefixCollisions(r.handlerRoutes, r.moduleRoutes()); err != nil {
		return nil, nil, err
	}
	if err := errors.Join(a.Metrics.Register(metricsCollector{router, p.Certificates}), a.Metrics.Register(capacity.Collector(g.CapacityUsage))); err != nil {
		return nil, nil, fmt.Errorf("register metrics of the gateway: %w", err)
	}
	_, err = r.load(p.Routing)
	return public, r, err
}

// defaultDescription is the introductory text of the OpenAPI document, if the program sets no Description.
const defaultDescription = "Any route may return 414 if the URL is too long, 431 if the headers are too large, 429 if you exceed a " +
	"rate limit, and 500 if the server fails."

// These are the values of the setting gateway.shed, which selects where the gateway rejects requests under overload. ShedServices
// protects only proxied services. ShedNode protects those services and this process's CPU. ShedAll protects the modules as well.
//
// ShedAuto is like ShedNode, but exempts a handler with AsSent in an application's own server. Nothing shed that application's requests
// before it was wrapped.
const (
	ShedAuto     = "auto"
	ShedServices = "services"
	ShedNode     = "node"
	ShedAll      = "all"
	ShedNone     = "none"
)

// newGuard builds the admission control, which applies rate limits and rejects requests under overload. It also returns the probe that
// measures this process's CPU backlog. The probe is nil unless Shed is ShedAuto, ShedNode or ShedAll.
func newGuard(p Params) (*guard.Guard, *schedulerBacklogProbe, error) {
	params := guard.Params{MaxClients: p.MaxClients, Gateways: newGatewayCounter(p.Cluster), ClientAddr: p.TrustedProxies.ClientAddr, Metrics: p.API.Metrics}
	var probe *schedulerBacklogProbe
	if p.Shed != ShedNone {
		params.Concurrency, params.LimitModules = new(limit.DefaultParams()), p.Shed == ShedAll
		// Start with a higher concurrency limit than most backends need. A limit that had to grow first would reject a burst that the
		// backend could serve.
		params.Concurrency.Start = 256
	}
	if p.Shed == ShedAuto || p.Shed == ShedNode || p.Shed == ShedAll {
		params.Node = limit.NewCPULimiter(runtime.GOMAXPROCS(0), func() { probe.startMeasurement() })
		probe = newSchedulerBacklogProbe(params.Node.AdmitNextBatch)
	}
	g, err := guard.New(params)
	return g, probe, err
}
