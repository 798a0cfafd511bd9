package httpapi

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/transport/runtime/calls/calltree"
	"holon/transport/runtime/http/httpserver"
	"holon/transport/runtime/http/routestats"
	"holon/transport/status"
)

// ProxyRouter finds the routes that the gateway's proxy serves.
type ProxyRouter interface {
	// Find returns the proxy route that matches a request. It returns nil if none matches, or if a module's route takes precedence.
	// The API calls it for every request, before it tries the routes of modules.
	Find(r *http.Request) *ProxyRoute
}

// ProxyRoute is a route that the gateway's proxy serves, usually by forwarding requests to an upstream. It holds the route's
// statistics, so keep the same value for as long as the route exists.
type ProxyRoute struct {
	// Name identifies the route in metrics, traces and the list of recent failed requests.
	Name string
	// Timeout is how long the upstream may be silent, and MaxBody limits a request's body in bytes. Handler enforces both.
	Timeout time.Duration
	MaxBody int64
	// Streams allows long-lived requests: the timeout applies to each chunk of the body and of the response. Upgrades allows the same,
	// but only for requests with an Upgrade header.
	Streams  bool
	Upgrades bool
	// GRPC restricts the route to gRPC calls, whose request bodies may pause for any time. Handler reports each call's status with
	// SetGRPCStatus.
	GRPC bool
	// IsCall reports whether a request calls a gRPC service of the route's module. Such a request is treated as with GRPC, but may use
	// any protocol. IsCall may be nil.
	IsCall func(*http.Request) bool
	// AsSent leaves it to Handler to judge a request's path, and adds no headers to the response.
	AsSent bool
	// Vital exempts the route from load shedding, so that it is served even while the node is overloaded.
	Vital bool
	// Token is true if Handler checks or forwards the request's token. A token in the sign-in cookie is then moved into the
	// Authorization header.
	Token bool
	// Module is true if the route leads to a module's own http.Handler. That handler's problem+json responses are converted to the
	// API's ErrorFormat.
	Module bool
	// Owner is the name of the module that the route leads to, if Module is set.
	Owner string
	// CORS is the route's policy. If it is nil, Handler gets the preflight requests.
	CORS *CORS
	// Handler serves the requests. It sends errors with WriteProblem, and reports the caller with SetSubject.
	Handler http.Handler

	mu    sync.Mutex
	stats map[proxyStatsKey]*routestats.Route
}

// isEmbeddedAsSent reports whether the route has AsSent, and an application's own server has accepted r. p may be nil.
func (p *ProxyRoute) isEmbeddedAsSent(r *http.Request) bool {
	return p != nil && p.AsSent && httpserver.ExchangeOf(r.Context()) == nil
}

// proxyStatsKey identifies statistics of a ProxyRoute. name is the route's name, or a pattern from SetRoutePattern.
type proxyStatsKey struct{ method, name string }

// maxPatterns limits the combinations of method and pattern for which a ProxyRoute keeps statistics, because each adds about 20 series
// to the metrics. maxPatternLength limits a pattern, in bytes.
const (
	maxPatterns      = 128
	maxPatternLength = 200
)

// statsFor returns the route's statistics for one method and name, and creates them on first use. It returns nil for a new pattern
// beyond the limit.
func (p *ProxyRoute) statsFor(stats *routestats.Table, method, name string) *routestats.Route {
	key := proxyStatsKey{knownMethodOr(method, otherMethodInAttribute), name}
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := p.stats[key]; b != nil || name != p.Name && len(p.stats) >= maxPatterns {
		return b
	}
	if p.stats == nil {
		p.stats = make(map[proxyStatsKey]*routestats.Route)
	}
	p.stats[key] = stats.NewProxyRoute(key.method, name, p.Name)
	return p.stats[key]
}

// proxiedRequest says where a request of a ProxyRoute is counted. SetRoutePattern can change that while the request runs.
type proxiedRequest struct {
	route  *ProxyRoute
	method string
	table  *routestats.Table
	stats  *routestats.Route
}

// SetRoutePattern makes a request of a proxy route count under a path pattern, such as /items/{id}, instead of the route's name. That
// applies to metrics, samples, the trace and the list of failed requests. Call it before the response begins.
func SetRoutePattern(w http.ResponseWriter, pattern string) {
	resp := findWriter[*response](w)
	if resp == nil || resp.proxied == nil || len(pattern) > maxPatternLength || !isValidText(pattern) {
		return
	}
	p := resp.proxied
	if stats := p.route.statsFor(p.table, p.method, pattern); stats != nil {
		p.stats.MoveRequest(stats, resp.sampling)
		p.stats = stats
		resp.state.setRoute(knownMethodOr(p.method, otherMethodInName), pattern)
	}
}

// findProxyRoute returns the proxy route that matches a request, or nil. A CORS preflight request is matched by the method that it
// announces, if the route for that method has a CORS policy.
func (d *dispatcher) findProxyRoute(r *http.Request) *ProxyRoute {
	if d.proxyRouter == nil || !strings.HasPrefix(r.URL.Path, "/") {
		return nil
	}
	if IsPreflight(r) {
		announced := r.WithContext(r.Context())
		announced.Method = r.Header.Get("Access-Control-Request-Method")
		p := d.proxyRouter.Find(announced)
		if p != nil && p.CORS != nil || p == nil && d.cors.Load() != nil && d.table.hasRouteFor(announced) {
			return p
		}
	}
	return d.proxyRouter.Find(r)
}

// serveProxyRoute counts a request, sets its time limits and passes it to the route's Handler.
func (d *dispatcher) serveProxyRoute(w *response, r *http.Request, p *ProxyRoute) {
	w.state.setRoute(knownMethodOr(r.Method, otherMethodInName), p.Name)
	m := p.statsFor(d.stats, r.Method, p.Name)
	m.Begin()
	defer func() {
		if w.proxied != nil {
			m = w.proxied.stats
		}
		w.recordStats(m, d.metrics)
	}()
	isCall := p.IsCall != nil && p.IsCall(r)
	if p.AsSent {
		w.restoreHostHeaders()
	}
	if p.Module {
		w.proxied = &proxiedRequest{route: p, method: r.Method, table: d.stats, stats: m}
		s := w.startSample(r.Context(), m, p.Owner, p.Streams || p.Upgrades || isCall)
		defer w.endSample(s)
		if s.IsBrief() {
			r = r.WithContext(calltree.Brief(r.Context()))
		}
	}
	if w.servePreflight(r) {
		return
	}
	if wrong := p.checkProtocol(r, isCall); wrong != nil {
		writeProblem(w, r, wrong)
		return
	}
	switch x := httpserver.ExchangeOf(r.Context()); {
	case x == nil:
	case p.GRPC, isCall:
		x.SetStreaming(httpserver.NoTimeout) // a streaming call may be silent for hours
	case p.Streams, p.Upgrades && r.Header.Get("Upgrade") != "":
		x.SetStreaming(httpserver.StreamChunkTimeout)
	}
	if !d.customConventions && p.Token {
		r = d.conventions.attachToRequest(r) // Identify needs the log, and whether its hints may name the sign-in route
	}
	if p.Module && d.conventions.errors.isCustom() {
		s := &problemConverter{ResponseWriter: w}
		p.Handler.ServeHTTP(s, r)
		s.sendConvertedError(r, d.conventions)
	} else {
		p.Handler.ServeHTTP(w, r)
	}
	if w.status == 0 {
		w.prepareHeaders(http.StatusOK) // net/http is about to send this status, and the statistics take 0 for a panic
	}
}

// serveModule serves a request with the routes of the named module only.
func (d *dispatcher) serveModule(w http.ResponseWriter, r *http.Request, module string) {
	matches := func(r *http.Request) bool {
		_, pattern := d.table.mux.Handler(r)
		return slices.ContainsFunc(d.table.routes, func(route *RouteInfo) bool {
			return route.Module == module && route.Method+" "+route.Path == pattern
		})
	}
	if matches(r) {
		d.serveModuleRoute(w, r)
		return
	}
	if allow := allowedMethods(r, matches); len(allow) > 0 {
		writeProblem(w, r, methodNotAllowed(w, r, allow))
		return
	}
	writeProblem(w, r, ProblemOf(r.Context(), status.New(status.NotFound, "no_route", "module %s has no route for %s", module, r.URL.Path)))
}

// SetSubject stores the ID of the authenticated caller of a proxied request. `holon requests` shows it if the request fails or is
// slow.
func SetSubject(w http.ResponseWriter, subject string) { requestStateOf(w).subject = subject }

// SetTenant stores the ID of a request's tenant for the request's record and log entries. It does not change the request's context.
func SetTenant(w http.ResponseWriter, tenant string) { requestStateOf(w).tenant = tenant }

// ArrivalTime returns when a request arrived, before any wait because the node was overloaded. Outside of an API it returns the
// current time.
func ArrivalTime(w http.ResponseWriter) time.Time {
	state := requestStateOf(w)
	return state.start.Add(-state.queueTime)
}

// SetFailureReason sets the reason that `holon requests` shows for a failed request, unless the request has one already. The client
// does not get the reason.
func SetFailureReason(w http.ResponseWriter, why string) {
	if state := requestStateOf(w); state.reason == "" {
		state.reason = why
	}
}

// SetAbortReason stores why a response is about to be aborted, as an error code and a sentence. `holon requests` shows both.
func SetAbortReason(w http.ResponseWriter, code, why string) {
	state := requestStateOf(w)
	state.abortCode, state.reason = code, why
}
