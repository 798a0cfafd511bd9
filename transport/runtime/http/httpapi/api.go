package httpapi

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/time/rate"

	"holon/transport/capacity"
	"holon/transport/contract"
	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/http/routestats"
)

// Params are the settings and dependencies of an API.
type Params struct {
	Title, Version, About string
	// License is the SPDX identifier of the API's license. It may be empty.
	License string
	Auth    Authenticator
	// Identify finds a request's user before Auth is asked, which happens only if it returns the zero Principal. It may be nil.
	Identify func(*http.Request) (contract.Principal, error)
	// HasOtherUsers is true if Auth or Identify may accept users who have no account in the user module.
	HasOtherUsers bool
	// Schemes lists the accepted schemes of the Authorization header. The default is Bearer.
	Schemes []string
	Cookie  Cookie
	Errors  ErrorFormat
	// ErrorPage writes the errors that browsers get. If it is nil, they get the same body as other clients.
	ErrorPage ErrorPage
	// NoDocs leaves out /docs and /openapi.json.
	NoDocs bool
	// Lenient makes all routes ignore unknown query parameters and unknown JSON members, instead of refusing them.
	Lenient bool
	// Middleware wraps the whole API, the first outermost. It runs before routing, CORS and authentication.
	Middleware []func(http.Handler) http.Handler
	Limits     Limits
	Log        *slog.Logger
	Metrics    prometheus.Registerer
	// Recorder keeps failed and slow requests. If it is nil, the API records and samples no requests.
	Recorder *Recorder
	// Tracer creates a span for every request. If it is nil, requests only have a trace ID.
	Tracer trace.TracerProvider
	// Guard applies scopes, rate limits and concurrency limits to the routes of modules. It may be nil.
	Guard Guard
	// Admission is the load shedder: it delays or rejects requests while the node is overloaded. It may be nil.
	Admission Admission
	// ExemptEmbeddedAsSent keeps Doorman from delaying or rejecting the requests that an application's own server passes to a proxy
	// route with AsSent.
	ExemptEmbeddedAsSent bool
	// Client returns the IP address of a request's client. If it is nil, ClientOf returns the zero Addr.
	Client func(*http.Request) netip.Addr
	// Host returns the host that a request's client has used. If it is nil, that is the request's Host.
	Host func(*http.Request) string
	// BaseURL returns the scheme, the host and any path prefix under which a request's client has reached the API. If it is nil,
	// RouteTable.PublicURL has no scheme and no host.
	BaseURL func(*http.Request) string
	// Front serves a page to browsers that open /, unless a route matches. If it is nil, browsers get a 404 like other clients.
	Front http.Handler
	// Surfaces holds the HTTP routes of each module. They are added in the order of the modules' names.
	Surfaces []Surface
	// Prefixes are the path prefixes of the modules that serve HTTP with their own http.Handler. A route with Route.Yields set is left
	// out if a prefix other than / covers its path.
	Prefixes []string
}

// API is the http.Handler of all routes of a node.
type API struct {
	table      *RouteTable
	dispatcher *dispatcher
	stats      *routestats.Table
}

// New builds an API with the routes of all modules in p.Surfaces. It fails if two routes have the same method and path.
func New(p Params) (*API, error) {
	configureHuma()
	d, err := newAuthAndErrorSettings(p)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(p.Middleware, func(m func(http.Handler) http.Handler) bool { return m == nil }) {
		return nil, errors.New("a Middleware of the gateway is nil: leave it out")
	}
	stats, metrics := routestats.NewTable(), newServerMetrics()
	for _, c := range append(stats.Collectors(), metrics.refused, metrics.conns, capacity.Collector(metrics.capacityUses)) {
		if err := p.Metrics.Register(c); err != nil {
			return nil, fmt.Errorf("register http metrics: %w", err)
		}
	}
	routes := newRouteTable(p, &chainConfig{auth: p.Auth, guard: p.Guard, clientAddr: p.Client, clientHost: p.Host, conventions: d,
		stats: stats, metrics: metrics, body: bodyReader{defaultLimit: p.Limits.MaxBody, metrics: metrics}, tenants: newTenantGate(p)})
	a := &API{table: routes, stats: stats, dispatcher: &dispatcher{
		table: routes, conventions: d, customConventions: d.isCustom(), limits: p.Limits, log: p.Log, stats: stats, metrics: metrics,
		frontPage: p.Front, admission: p.Admission, overloadWarning: rate.Sometimes{Interval: time.Minute}, observer: newRequestObserver(p),
		exemptEmbeddedAsSent: p.ExemptEmbeddedAsSent,
	}}
	// The API's own paths are registered first, so that a module which uses such a path gets the usual error for a conflict.
	routes.mux.HandleFunc("/", a.dispatcher.serveUnmatched)
	if err := routes.addModuleRoutes(p.Surfaces, p.Prefixes); err != nil {
		return nil, err
	}
	d.hasSignInRoute = slices.ContainsFunc(routes.routes, func(r *RouteInfo) bool { return r.Method+" "+r.Path == signInRoute })
	d.errors.problemRoutes = routes.problemRoutes()
	routes.huma.OpenAPI().Components.SecuritySchemes = d.securitySchemes()
	if len(p.Middleware) > 0 {
		a.dispatcher.middleware = httpchain.Wrap(http.HandlerFunc(a.dispatcher.resumeAfterMiddleware), p.Middleware)
	}
	return a, nil
}

// ServeHTTP routes a request, authenticates it, applies the limits and runs its handler. dispatch.go describes the steps.
func (a *API) ServeHTTP(rw http.ResponseWriter, r *http.Request) { a.dispatcher.serve(rw, r) }

// ServeModule serves a request with the routes of the named module only. The gateway calls it when a route in its configuration
// forwards requests to that module.
func (a *API) ServeModule(w http.ResponseWriter, r *http.Request, module string) {
	a.dispatcher.serveModule(w, r, module)
}

// SetProxyRouter adds the routes of the gateway's proxy. The API looks up every request in router before it tries the routes of
// modules. Call it once, before the API serves.
func (a *API) SetProxyRouter(router ProxyRouter) { a.dispatcher.proxyRouter = router }

// RemoveProxyRoute deletes the metrics and samples of a proxy route that is no longer configured.
func (a *API) RemoveProxyRoute(p *ProxyRoute) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for key := range p.stats {
		a.stats.Remove(key.method, key.name)
	}
	p.stats = nil
}

// Tenants returns what applies the rules for tenants. It is nil if the program has no directory.
func (a *API) Tenants() *TenantGate { return a.table.chains.tenants }

// SetCORS sets the CORS policy for the routes of modules. With nil, the API sends no CORS headers.
func (a *API) SetCORS(c *CORS) { a.dispatcher.cors.Store(c) }

// Document returns the OpenAPI 3.1 document as indented JSON.
func (a *API) Document() []byte { return a.table.document() }

// CheckReplies makes the API validate each JSON reply of a typed route against the OpenAPI document, and report those that do not fit.
// They are sent all the same. The check is slow, and meant for development and tests. Call it before the API serves.
func (a *API) CheckReplies(report func(context.Context, error)) { a.table.onMismatch = report }

// ServesDocs reports whether the API serves /docs and /openapi.json.
func (a *API) ServesDocs() bool { return a.table.servesDocs }

// Scheme returns the scheme that clients send tokens with: the first of Params.Schemes, or Bearer.
func (a *API) Scheme() string { return a.table.conventions.schemes[0] }

// Routes returns every route, sorted by path and method.
func (a *API) Routes() []RouteInfo {
	routes := make([]RouteInfo, 0, len(a.table.routes))
	for _, r := range a.table.routes {
		routes = append(routes, *r)
	}
	slices.SortFunc(routes, func(x, y RouteInfo) int { return strings.Compare(x.Path+" "+x.Method, y.Path+" "+y.Method) })
	return routes
}

// Traffic returns the statistics of each route and method that has had a request, sorted by route and method.
func (a *API) Traffic() []routestats.Traffic { return a.stats.Traffic() }

// Counts returns the totals of each route that has completed a request. It is cheap enough to be called every second.
func (a *API) Counts() []routestats.Count { return a.stats.Counts() }

// Samples returns recently sampled requests with their trees of calls, grouped and sorted by route and method. Requests are sampled
// only if Params.Recorder is set.
func (a *API) Samples() []routestats.RouteSamples { return a.stats.Samples() }

// unwrapAPI lets NewServer find the API in a handler that embeds it.
func (a *API) unwrapAPI() *API { return a }
