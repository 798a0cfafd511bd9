package web

import (
	"net/http"
	"slices"
	"sync"
	"time"

	"holon/transport/internal/calltree"
	"holon/transport/internal/httpserver"
	"holon/transport/status"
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
	methods map[string]*routeMetrics
}

// GoOutside has the API ask o about every request. It is called once, before the API serves.
func (a *API) GoOutside(o Outside) { a.outside = o }

// ServeModule serves a request on the public routes of one module, and on no other's.
func (a *API) ServeModule(w http.ResponseWriter, r *http.Request, module string) {
	takes := func(r *http.Request) bool {
		_, pattern := a.mux.Handler(r)
		return slices.ContainsFunc(a.routes, func(route *RouteInfo) bool {
			return route.Module == module && route.Method+" "+route.Path == pattern
		})
	}
	if takes(r) {
		a.serveTyped(w, r)
		return
	}
	if allow := methodsFor(r, takes); len(allow) > 0 {
		writeProblem(w, r, wrongMethod(w, r, allow))
		return
	}
	writeProblem(w, r, ProblemOf(r.Context(), status.New(status.NotFound, "no_route", "module %s has no route for %s", module, r.URL.Path)))
}

// Forget ends the series of a passage that is no more.
func (a *API) Forget(p *ProxyRoute) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for method := range p.methods {
		a.metrics.unbind(method, p.Name)
	}
	p.methods = nil
}

// pass serves a request to somewhere outside.
func (a *API) pass(w *answer, r *http.Request, p *ProxyRoute) {
	w.visit.routed(Route{Method: methodName(r.Method), Path: p.Name})
	m := p.bound(a.metrics, methodAttribute(r.Method))
	m.begin()
	defer a.measured(w, m)
	if p.Module {
		s := w.sample(r.Context(), m, p.Owner, p.Streams || p.Upgrades)
		defer s.end(w)
		if s.isBrief() {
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
	if !a.custom && !a.dialect.signIn && p.Token {
		r = a.dialect.attach(r) // for the hints of Identify
	}
	if !p.Module || a.dialect.errors.body == nil {
		p.Handler.ServeHTTP(w, r)
		return
	}
	s := &restater{ResponseWriter: w}
	p.Handler.ServeHTTP(s, r)
	s.finish(r, a.dialect)
}

// bound returns the series of one method.
func (p *ProxyRoute) bound(m *metrics, method string) *routeMetrics {
	p.mu.Lock()
	defer p.mu.Unlock()
	if b := p.methods[method]; b != nil {
		return b
	}
	if p.methods == nil {
		p.methods = make(map[string]*routeMetrics)
	}
	b := m.bind(Route{Method: method, Path: p.Name})
	p.methods[method] = b
	return b
}

// Note says for whom a passage's request is made, for records and logs.
func Note(w http.ResponseWriter, subject string) {
	if v := visitOf(w); v != nil {
		v.subject = subject
	}
}

// Arrived returns when a passage's request arrived, before it waited for an overloaded node.
func Arrived(w http.ResponseWriter) time.Time {
	if v := visitOf(w); v != nil {
		return v.began.Add(-v.queued)
	}
	return time.Now()
}

// Explain gives the reason for a failed request that holon requests shows, unless the request has one already. The client does not get it.
func Explain(w http.ResponseWriter, why string) {
	if v := visitOf(w); v != nil && v.why == "" {
		v.why = why
	}
}

// Cut says why an answer is about to break off: a code, and a sentence for records.
func Cut(w http.ResponseWriter, code, why string) {
	if v := visitOf(w); v != nil {
		v.broke, v.why = code, why
	}
}
