package web

import (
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
	"holon/transport/internal/httpchain"
	"holon/transport/web/internal/routestats"
)

// Params are what an API needs.
type Params struct {
	Title, Version, About string
	// License is the SPDX identifier of the API's, "" for none.
	License string
	Auth    Authenticator
	// Schemes are the accepted schemes of the Authorization header; none means Bearer.
	Schemes []string
	Cookie  Cookie
	Errors  ErrorFormat
	// Lenient is Route.Lenient for all routes.
	Lenient bool
	// Middleware wraps everything, the first outermost. It runs before routing, CORS and authentication.
	Middleware []func(http.Handler) http.Handler
	Limits     Limits
	Log        *slog.Logger
	Metrics    prometheus.Registerer
	// Recorder keeps what failed and what was slow; nil keeps nothing.
	Recorder *Recorder
	// Tracer takes a span of every request; without one, requests only have a trace id.
	Tracer trace.TracerProvider
	// Guard may be nil.
	Guard Guard
	// Doorman may be nil.
	Doorman Admission
	// Client tells the address of who sent a request; nil for nobody who can.
	Client func(*http.Request) netip.Addr
	// Front answers browsers that open / while nothing else takes it; nil leaves them the 404 that everyone else gets.
	Front http.Handler
	// Surfaces are mounted in the order of their modules' names.
	Surfaces []Surface
	// Prefixes are those of the modules that are plain handlers. A route with Yields is left out below them.
	Prefixes []string
}

// API is the http.Handler of all routes of a node. A module passes it to [Add] and [AddStream]; its methods are for the gateway.
type API struct {
	table      *routeTable
	dispatcher *dispatcher
	stats      *routestats.Table
}

// New mounts the surfaces. Two routes of one method and path are refused.
func New(p Params) (*API, error) {
	configureHuma()
	d, err := newConventions(p)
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
	routes := newRouteTable(p, &chainConfig{auth: p.Auth, guard: p.Guard, clientAddr: p.Client, conventions: d, stats: stats, metrics: metrics})
	a := &API{table: routes, stats: stats, dispatcher: &dispatcher{
		table: routes, conventions: d, customConventions: d.isCustom(), limits: p.Limits, log: p.Log, stats: stats, metrics: metrics,
		frontPage: p.Front, admission: p.Doorman, overloadWarning: rate.Sometimes{Interval: time.Minute}, observer: newObserver(p),
	}}
	// First what is ours: a module that takes a path of it is then told so like any other.
	routes.mux.HandleFunc("/", a.dispatcher.serveUnmatched)
	if err := routes.mount(a, p.Surfaces, p.Prefixes); err != nil {
		return nil, err
	}
	d.hasSignInRoute = slices.ContainsFunc(routes.routes, func(r *RouteInfo) bool { return r.Method+" "+r.Path == signInRoute })
	routes.huma.OpenAPI().Components.SecuritySchemes = d.securitySchemes()
	if len(p.Middleware) > 0 {
		a.dispatcher.middleware = httpchain.Wrap(http.HandlerFunc(a.dispatcher.resumeAfterMiddleware), p.Middleware)
	}
	return a, nil
}

// ServeHTTP serves a request.
func (a *API) ServeHTTP(rw http.ResponseWriter, r *http.Request) { a.dispatcher.serve(rw, r) }

// ServeModule serves a request on the public routes of one module, and on no other's.
func (a *API) ServeModule(w http.ResponseWriter, r *http.Request, module string) {
	a.dispatcher.serveModule(w, r, module)
}

// SetProxyRouter has the API ask o about every request. It is called once, before the API serves.
func (a *API) SetProxyRouter(o ProxyRouter) { a.dispatcher.proxyRouter = o }

// RemoveProxyRoute ends the series of a passage that is no more.
func (a *API) RemoveProxyRoute(p *ProxyRoute) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for method := range p.statsByMethod {
		a.stats.Remove(method, p.Name)
	}
	p.statsByMethod = nil
}

// SetCORS says what pages of other origins may do on the routes of modules, nil for nothing.
func (a *API) SetCORS(c *CORS) { a.dispatcher.cors.Store(c) }

// Document returns the OpenAPI 3.1 document as indented JSON.
func (a *API) Document() []byte { return a.table.document() }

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

// Traffic returns what each route has served, by route and method.
func (a *API) Traffic() []Traffic { return a.stats.Traffic() }

// Counts returns those of the routes that were asked for.
func (a *API) Counts() []Count { return a.stats.Counts() }

// Samples returns the measured requests of each route that has any.
func (a *API) Samples() []RouteSamples { return a.stats.Samples() }

// unwrapAPI lets a server find the API also in what embeds it.
func (a *API) unwrapAPI() *API { return a }

// Traffic is what a route has served.
type Traffic = routestats.Traffic

// Count is what a route has served.
type Count = routestats.Count

// Sample is a measured request.
type Sample = routestats.Sample

// RouteSamples holds the measured requests of one route.
type RouteSamples = routestats.RouteSamples
