// Package edge puts the public API and the routes to services together, and keeps them as the configuration, the modules, the
// registry and the cluster have them.
package edge

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"holon/modules/gateway/internal/acme"
	"log/slog"
	"net/http"
	"runtime"
	"slices"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"

	"holon/cluster"
	"holon/configs"
	"holon/modules"
	"holon/modules/gateway/internal/api"
	"holon/modules/gateway/internal/auth"
	"holon/modules/gateway/internal/guard"
	"holon/modules/gateway/internal/limit"
	"holon/modules/gateway/internal/proxy"
	"holon/modules/registry"
	"holon/transport/adapter"
	"holon/transport/balance"
	"holon/transport/capacity"
	"holon/transport/mesh"
	"holon/transport/trust"
	"holon/transport/web"
)

// APIOptions is what a program has chosen of its API; gatewayfx.Options describes the fields.
type APIOptions struct {
	Title, Description, License string
	Schemes                     []string
	Cookie                      web.Cookie
	Errors                      web.ErrorFormat
	Lenient                     bool
	Middleware                  []func(http.Handler) http.Handler
}

// Params are what a gateway's edge needs.
type Params struct {
	Surfaces     []web.Surface
	Auth         web.Authenticator
	API          APIOptions
	Issuers      *auth.Issuers
	Certificates *acme.Manager
	Node         modules.Node
	// Modules are all of this program.
	Modules  []modules.Module
	Log      *slog.Logger
	Metrics  prometheus.Registerer
	Recorder *web.Recorder
	Limits   web.Limits
	// MaxUpload is the size of a request's body to a module that is a handler and has no MaxBody.
	MaxUpload      configs.Bytes
	TrustedProxies proxy.TrustedProxies
	// MaxClients is how many clients the rate limits count.
	MaxClients int
	// Shed is whose overload is answered with 503.
	Shed    string
	Routing Routing
	// Tracer is nil where no traces are wanted.
	Tracer trace.TracerProvider
	// Registry is nil in a binary without that module; then no service leases.
	Registry registry.Service
	// Cluster and Mesh are nil where a node is by itself.
	Cluster  *cluster.Cluster
	Mesh     *mesh.Node
	Handlers *adapter.Adapter
	// PeerAuth proves who other nodes are, nil where there are none.
	PeerAuth *trust.PeerAuth
	// Guards are the node's canary guards, nil where it has none.
	Guards *balance.Guards
}

// New returns the public API, and the routes behind it.
func New(p Params) (*web.API, *Routes, error) {
	g, probe, err := newGuard(p)
	if err != nil {
		return nil, nil, err
	}
	var admission web.Admission
	if probe != nil {
		admission = g
	}
	s, program := p.API, cmp.Or(p.Node.Program, "holon")
	s.Title = cmp.Or(s.Title, program)
	front, err := api.NewFrontPageHandler(api.FrontPage{Title: s.Title, Program: program, Version: p.Node.Version})
	if err != nil {
		return nil, nil, fmt.Errorf("make the front page: %w", err)
	}
	var prefixes []string
	versions := make(map[string]string)
	for _, m := range p.Modules {
		if m.HTTP != nil {
			prefixes, versions[m.Name] = append(prefixes, m.HTTP.Prefix), m.HTTP.Version
		}
	}
	public, err := web.New(web.Params{
		Title: s.Title, Version: p.Node.Version, About: cmp.Or(s.Description, defaultDescription), License: s.License,
		Schemes: s.Schemes, Cookie: s.Cookie, Errors: s.Errors, Lenient: s.Lenient, Middleware: s.Middleware,
		Auth: p.Auth, Guard: g, Doorman: admission, Limits: p.Limits, Log: p.Log,
		Metrics: p.Metrics, Recorder: p.Recorder, Tracer: p.Tracer, Client: p.TrustedProxies.ClientAddr, Front: front, Surfaces: p.Surfaces, Prefixes: prefixes,
	})
	if err != nil {
		return nil, nil, err
	}
	router := proxy.New(proxy.Params{
		Auth: p.Auth, Admission: g, TrustedProxies: p.TrustedProxies, Log: p.Log, ServeModule: public.ServeModule, Handlers: p.Handlers, PeerAuth: p.PeerAuth,
		Versions: versions, Control: p.Node.Ports.Control, Roots: p.Node.Roots, Traced: p.Tracer != nil, Guards: p.Guards,
		OnRouteRemoved: func(p *web.ProxyRoute) {
			public.Forget(p)
			g.RemoveService(p.Name)
		},
	})
	public.GoOutside(router)
	r := &Routes{
		api: public, probe: probe, router: router, guard: g, issuers: p.Issuers, certificates: p.Certificates, ports: p.Node.Ports,
		leaseFollower:   &leaseFollower{service: p.Registry, router: router, log: p.Log},
		handlerFollower: &handlerFollower{mesh: p.Mesh, router: router},
		majorVersions:   make(map[string]int), handlerRoutes: handlerRoutes(p.Modules, p.Limits.RequestTimeout, p.MaxUpload),
	}
	for _, c := range modules.Contracts(p.Modules) {
		r.majorVersions[c.Module] = c.Major
	}
	if err := checkPrefixCollisions(r.handlerRoutes, r.moduleRoutes()); err != nil {
		return nil, nil, err
	}
	if err := errors.Join(p.Metrics.Register(collector{router, p.Certificates}), p.Metrics.Register(capacity.Collector(g.Usage))); err != nil {
		return nil, nil, fmt.Errorf("register metrics of the gateway: %w", err)
	}
	_, err = r.Reload(p.Routing)
	return public, r, err
}

// defaultDescription opens the OpenAPI document of a program that has no Description.
const defaultDescription = "Any route may answer 414 or 431 to a request whose URL or headers are too large, 429 to a client that is over its " +
	"rate limit, and 500 to a failure of the server."

// For which targets a gateway looks after itself.
const (
	ShedServices = "services"
	ShedNode     = "node"
	ShedAll      = "all"
	ShedNone     = "none"
)

// newGuard also returns the pulse of a node that protects itself, nil for one that does not.
func newGuard(p Params) (*guard.Guard, *runQueueProbe, error) {
	metrics, err := guard.NewMetrics(p.Metrics)
	if err != nil {
		return nil, nil, fmt.Errorf("register metrics of the gateway: %w", err)
	}
	params := guard.Params{MaxClients: p.MaxClients, Gateways: gatewayCounter(p.Cluster), ClientAddr: p.TrustedProxies.ClientAddr, Metrics: metrics}
	var probe *runQueueProbe
	if p.Shed != ShedNone {
		params.Concurrency, params.LimitModules = concurrencyParams(), p.Shed == ShedAll
	}
	if p.Shed == ShedNode || p.Shed == ShedAll {
		params.Node = limit.NewNode(runtime.GOMAXPROCS(0), func() { probe.trigger() })
		probe = newRunQueueProbe(params.Node.NextRound)
	}
	g, err := guard.New(params)
	return g, probe, err
}

// concurrencyParams begins with more than most targets need at once, and learns: a limit that has to grow first would refuse a crowd
// that can be served.
func concurrencyParams() *limit.Params {
	p := limit.DefaultParams()
	p.Start = 256
	return &p
}

// Runners start one after the other and stop the other way.
type Runners []modules.Runner

// Start stops those that it started when one fails.
func (r Runners) Start(ctx context.Context) error {
	for i, runner := range r {
		if err := runner.Start(ctx); err != nil {
			r[:i].Stop()
			return err
		}
	}
	return nil
}

// Stop waits until all have ended.
func (r Runners) Stop() {
	for _, runner := range slices.Backward(r) {
		runner.Stop()
	}
}
