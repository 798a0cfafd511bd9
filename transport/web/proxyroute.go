package web

import (
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"holon/transport/internal/calltree"
	"holon/transport/internal/httpserver"
	"holon/transport/status"
	"holon/transport/web/internal/routestats"
)

// ProxyRouter finds what serves requests that go to services which are no modules.
type ProxyRouter interface {
	// Find returns the passage that takes a request, nil where none does or where a module's route does. It is asked for
	// every request, before the modules' routes are.
	Find(r *http.Request) *ProxyRoute
}

// ProxyRoute is a route to somewhere outside. It is made once and kept while there is such a route.
type ProxyRoute struct {
	// Name is the route's in metrics, traces and records.
	Name string
	// Timeout is how long the service may be silent, and MaxBody what a request's body may have in bytes. Handler sees to both.
	Timeout time.Duration
	MaxBody int64
	// A passage that Streams gives each piece of a body and of an answer a time of its own, and so does an upgrade where it Upgrades.
	Streams  bool
	Upgrades bool
	// A GRPC passage takes gRPC calls and no other requests. Their bodies may rest for any time. Handler reports their status with SetGRPCStatus.
	GRPC bool
	// Vital passages are open also while the node is overloaded.
	Vital bool
	// Token says that Handler checks the request's token or passes it on. It then gets that of a Cookie too, in the Authorization header.
	Token bool
	// Module says that a module's plain handler answers. Its problems are sent in the API's ErrorFormat.
	Module bool
	// Owner is the name of that module, if Module is set.
	Owner string
	// CORS is what pages of other origins may, nil where the service behind it says so itself.
	CORS *CORS
	// Handler serves the requests. It writes its errors with WriteProblem and says who asks with Note.
	Handler http.Handler

	mu            sync.Mutex
	statsByMethod map[string]*routestats.Route
}

// statsFor returns the series of one method.
func (p *ProxyRoute) statsFor(stats *routestats.Table, method string) *routestats.Route {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := p.statsByMethod[method]; b != nil {
		return b
	}
	if p.statsByMethod == nil {
		p.statsByMethod = make(map[string]*routestats.Route)
	}
	b := stats.NewRoute(method, p.Name, http.StatusOK)
	p.statsByMethod[method] = b
	return b
}

// findProxyRoute returns the passage that takes a request, nil where none does or where a module's route does. Before a page of another origin
// sends something, its browser asks by OPTIONS: that is for the route of what is to be sent.
func (d *dispatcher) findProxyRoute(r *http.Request) *ProxyRoute {
	if d.proxyRouter == nil || !strings.HasPrefix(r.URL.Path, "/") {
		return nil
	}
	if IsPreflight(r) {
		announced := r.WithContext(r.Context())
		announced.Method = r.Header.Get("Access-Control-Request-Method")
		p := d.proxyRouter.Find(announced)
		if p != nil && p.CORS != nil || p == nil && d.cors.Load() != nil && d.table.matches(announced) {
			return p
		}
	}
	return d.proxyRouter.Find(r)
}

// serveProxyRoute serves a request to somewhere outside.
func (d *dispatcher) serveProxyRoute(w *response, r *http.Request, p *ProxyRoute) {
	w.state.setRoute(knownMethodOr(r.Method, otherMethodInName), p.Name)
	m := p.statsFor(d.stats, knownMethodOr(r.Method, otherMethodInAttribute))
	m.Begin()
	defer w.recordStats(m, d.metrics)
	if p.Module {
		s := w.startSample(r.Context(), m, p.Owner, p.Streams || p.Upgrades)
		defer w.endSample(s)
		if s.IsBrief() {
			r = r.WithContext(calltree.Brief(r.Context()))
		}
	}
	if w.servePreflight(r) {
		return
	}
	if wrong := p.checkProtocol(r); wrong != nil {
		writeProblem(w, r, wrong)
		return
	}
	switch x := httpserver.Of(r.Context()); {
	case x == nil:
	case p.GRPC:
		x.SetStreaming(httpserver.NoTimeout) // a call may have nothing to say for hours
	case p.Streams, p.Upgrades && r.Header.Get("Upgrade") != "":
		x.SetStreaming(httpserver.StreamChunkTimeout)
	}
	if !d.customConventions && !d.conventions.hasSignInRoute && p.Token {
		r = d.conventions.attach(r) // for the hints of Identify
	}
	if !p.Module || !d.conventions.errors.isCustom() {
		p.Handler.ServeHTTP(w, r)
		return
	}
	s := &problemConverter{ResponseWriter: w}
	p.Handler.ServeHTTP(s, r)
	s.finish(r, d.conventions)
}

// serveModule serves a request on the public routes of one module, and on no other's.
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

// SetSubject says for whom a passage's request is made, for records and logs.
func SetSubject(w http.ResponseWriter, subject string) { stateOf(w).subject = subject }

// ArrivalTime returns when a passage's request arrived, before it waited for an overloaded node.
func ArrivalTime(w http.ResponseWriter) time.Time {
	v := stateOf(w)
	return v.start.Add(-v.queueTime)
}

// SetFailureReason gives the reason for a failed request that holon requests shows, unless the request has one already. The client does not get it.
func SetFailureReason(w http.ResponseWriter, why string) {
	if v := stateOf(w); v.reason == "" {
		v.reason = why
	}
}

// SetAbortReason says why an answer is about to break off: a code, and a sentence for records.
func SetAbortReason(w http.ResponseWriter, code, why string) {
	v := stateOf(w)
	v.abortCode, v.reason = code, why
}
