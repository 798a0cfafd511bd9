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

// Outside finds what serves requests that go to services which are no modules.
type Outside interface {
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
	// A GRPC passage takes gRPC calls and no other requests. Their bodies may rest for any time. Handler reports their status with NoteGRPC.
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

	mu      sync.Mutex
	methods map[string]*routestats.Route
}

// bound returns the series of one method.
func (p *ProxyRoute) bound(stats *routestats.Table, method string) *routestats.Route {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := p.methods[method]; b != nil {
		return b
	}
	if p.methods == nil {
		p.methods = make(map[string]*routestats.Route)
	}
	b := stats.NewRoute(method, p.Name, http.StatusOK)
	p.methods[method] = b
	return b
}

// find returns the passage that takes a request, nil where none does or where a module's route does. Before a page of another origin
// sends something, its browser asks by OPTIONS: that is for the route of what is to be sent.
func (d *dispatcher) find(r *http.Request) *ProxyRoute {
	if d.outside == nil || !strings.HasPrefix(r.URL.Path, "/") {
		return nil
	}
	if Preflight(r) {
		sent := r.WithContext(r.Context())
		sent.Method = r.Header.Get("Access-Control-Request-Method")
		p := d.outside.Find(sent)
		if p != nil && p.CORS != nil || p == nil && d.pages.Load() != nil && d.routes.has(sent) {
			return p
		}
	}
	return d.outside.Find(r)
}

// pass serves a request to somewhere outside.
func (d *dispatcher) pass(w *answer, r *http.Request, p *ProxyRoute) {
	w.visit.routed(knownMethodOr(r.Method, otherMethodInName), p.Name)
	m := p.bound(d.stats, knownMethodOr(r.Method, otherMethodInAttribute))
	m.Begin()
	defer w.measured(m, d.metrics)
	if p.Module {
		s := w.sample(r.Context(), m, p.Owner, p.Streams || p.Upgrades)
		defer w.endSample(s)
		if s.IsBrief() {
			r = r.WithContext(calltree.Brief(r.Context()))
		}
	}
	if w.answersPage(r) {
		return
	}
	if wrong := p.wrongProtocol(r); wrong != nil {
		writeProblem(w, r, wrong)
		return
	}
	switch x := httpserver.Of(r.Context()); {
	case x == nil:
	case p.GRPC:
		x.Stream(httpserver.Endless) // a call may have nothing to say for hours
	case p.Streams, p.Upgrades && r.Header.Get("Upgrade") != "":
		x.Stream(httpserver.StreamPiece)
	}
	if !d.custom && !d.dialect.signIn && p.Token {
		r = d.dialect.attach(r) // for the hints of Identify
	}
	if !p.Module || !d.dialect.errors.custom() {
		p.Handler.ServeHTTP(w, r)
		return
	}
	s := &restater{ResponseWriter: w}
	p.Handler.ServeHTTP(s, r)
	s.finish(r, d.dialect)
}

// serveModule serves a request on the public routes of one module, and on no other's.
func (d *dispatcher) serveModule(w http.ResponseWriter, r *http.Request, module string) {
	takes := func(r *http.Request) bool {
		_, pattern := d.routes.mux.Handler(r)
		return slices.ContainsFunc(d.routes.routes, func(route *RouteInfo) bool {
			return route.Module == module && route.Method+" "+route.Path == pattern
		})
	}
	if takes(r) {
		d.serveTyped(w, r)
		return
	}
	if allow := methodsFor(r, takes); len(allow) > 0 {
		writeProblem(w, r, wrongMethod(w, r, allow))
		return
	}
	writeProblem(w, r, ProblemOf(r.Context(), status.New(status.NotFound, "no_route", "module %s has no route for %s", module, r.URL.Path)))
}

// Note says for whom a passage's request is made, for records and logs.
func Note(w http.ResponseWriter, subject string) { visitOf(w).subject = subject }

// Arrived returns when a passage's request arrived, before it waited for an overloaded node.
func Arrived(w http.ResponseWriter) time.Time {
	v := visitOf(w)
	return v.began.Add(-v.queued)
}

// Explain gives the reason for a failed request that holon requests shows, unless the request has one already. The client does not get it.
func Explain(w http.ResponseWriter, why string) {
	if v := visitOf(w); v.why == "" {
		v.why = why
	}
}

// Cut says why an answer is about to break off: a code, and a sentence for records.
func Cut(w http.ResponseWriter, code, why string) {
	v := visitOf(w)
	v.broke, v.why = code, why
}
