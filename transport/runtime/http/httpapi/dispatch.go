package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"time"
	"unicode"
	"unicode/utf8"

	"golang.org/x/time/rate"

	"holon/transport/runtime/http/httpserver"
	"holon/transport/runtime/http/routestats"
	"holon/transport/runtime/tracedetail"
	"holon/transport/status"
)

// # The parts
//
// [New] builds an [API], which has three parts:
//   - The routes. RouteTable (routetable.go) registers each route with huma, the library that describes routes and writes their
//     responses, and keeps the OpenAPI document.
//   - The server. [Server] (server.go) owns the connections. dispatcher (dispatch.go) runs the steps that all requests share, and
//     routeChain (chain.go) runs the steps of one route.
//   - The recorder. requestObserver (observer.go) traces and logs each request, and passes failed and slow requests to the [Recorder]
//     (recorder.go). Package routestats counts and samples the requests of each route.
//
// # The path of a request
//
//   - Package transport/runtime/http/httpserver accepts the connection, reads the request's headers and calls serverHandler.Serve. That
//     method wraps the ResponseWriter in a response (response.go), which carries the request's state from here on, and calls
//     [API.ServeHTTP].
//   - dispatcher.serve makes the request wait if the node is overloaded (overload.go). Then it assigns a request ID, starts the trace
//     and runs [Params.Middleware].
//   - dispatcher.route checks the size of the headers and moves a token from a cookie into the Authorization header (cookie.go). A
//     request for a proxied service or a handler module goes to its [ProxyRoute] (proxyroute.go). All other requests go to the route
//     table's http.ServeMux.
//   - The mux calls huma, which first runs the steps that routeChain.steps lists: [Admit] (admit.go) for authentication and the [Guard]'s
//     rate limits, the roles, [Surface.Middleware] (middleware.go), reading the body (body.go) and the Guard's concurrency limits.
//   - The closure in addRoute lets package binding fill and validate the input. It then calls the function that the module
//     passed to web.Add, and converts an error into a [Problem] (problem.go).
//   - RouteTable.encodeResponse encodes the output or the problem, and huma writes it. response.prepareHeaders adds the CORS, cache and
//     connection headers just before the status is sent.
//   - As the calls return, routeChain.measureRequest counts the request, and requestObserver.endRequest ends the span and records the
//     request.
//
// A step that rejects a request sends the error with writeProblem (errors.go), and the later steps do not run.
//
// # Reasons for this order
//
// Authentication comes before validation, so that error messages show a route's schema only to callers who may use the route. The gateway
// finds out who the user is, and the module's core decides what that user may do. During a long request, [RecheckAccess] repeats the
// check of the caller's access.
//
// The access token moves from its cookie into the Authorization header before routing. All kinds of routes thus find the access token in
// the same place, and no proxied service receives the cookie. The cost is that a handler module cannot read the refresh cookie.

// dispatcher runs the steps that all requests share, and passes each request to a proxy route or to the route table.
type dispatcher struct {
	table       *RouteTable
	proxyRouter ProxyRouter
	frontPage   http.Handler
	// middleware is the program's middleware around the whole API (Params.Middleware), with routing as its inner handler. It is nil if
	// there is none.
	middleware http.Handler
	// cors is the policy for the routes of modules. It holds nil if there is none.
	cors        atomic.Pointer[CORS]
	conventions *authAndErrorSettings
	// customConventions is true if the program has customized how tokens are accepted or errors are written. Only then are these
	// settings put into every request's context, which costs an allocation.
	customConventions bool
	limits            Limits
	admission         Admission
	overloadWarning   rate.Sometimes
	// exemptEmbeddedAsSent is Params.ExemptEmbeddedAsSent.
	exemptEmbeddedAsSent bool

	observer requestObserver
	stats    *routestats.Table
	metrics  *serverMetrics
	log      *slog.Logger
}

// serve is the entry point of every request. It makes the request wait if the node is overloaded, starts its trace, and routes it. A
// panic fails only this request.
func (d *dispatcher) serve(rw http.ResponseWriter, r *http.Request) {
	w, ok := rw.(*response)
	if !ok { // the API is served by something other than a Server
		w = &response{ResponseWriter: rw}
	}
	if d.customConventions {
		r = d.conventions.attachToRequest(r)
	}
	if d.admission != nil && d.admission.Busy() && !d.exemptFromShedding(r) {
		arrived := time.Now()
		ticket, admitted := d.awaitAdmission(r)
		w.state.queueTime = time.Since(arrived)
		if !admitted {
			d.rejectOverloaded(w, r)
			return
		}
		if ticket != 0 {
			defer d.admission.Leave(ticket)
		}
	}
	r = r.WithContext(d.observer.beginRequest(w, r))
	if tracedetail.Wanted(r.Context()) {
		keepExchange(w, r)
	}
	defer d.observer.endRequest(w, r)
	defer d.recoverPanic(w, r)
	if d.middleware != nil {
		d.serveThroughMiddleware(w, r)
		return
	}
	d.route(w, r)
}

// route passes a request to the handler of its route. It rejects a request that is too large, is forged by another site, or has a path
// that is not valid text.
func (d *dispatcher) route(w *response, r *http.Request) {
	p := d.findProxyRoute(r)
	d.selectCORS(w, r, p)
	asSent := p != nil && p.AsSent
	if !p.isEmbeddedAsSent(r) { // otherwise the application's server has applied its own limits
		if p := d.checkHeadLimits(r); p != nil {
			d.rejectUnrouted(w, r, p)
			return
		}
	}
	if d.conventions.identify != nil {
		r = withRequestIdentity(d.conventions, w, r)
	}
	if d.conventions.cookies != nil {
		var forged *Problem
		if r, forged = d.conventions.authenticateByCookie(w, r, p); forged != nil {
			d.rejectUnrouted(w, r, forged)
			return
		}
	}
	switch {
	case !asSent && !isValidText(r.URL.Path):
		d.rejectInvalidText(w, r)
	case r.RequestURI == "*", r.Method == http.MethodConnect && r.URL.Path == "":
		d.serveUnmatched(w, r) // the mux would send its own plain-text error
	case p != nil:
		d.serveProxyRoute(w, r, p) // the query is not validated: only the upstream can interpret it
	case isGRPC(r):
		d.rejectNoRoute(w, r, "add one with grpc: true to gateway.routes, or list the service in GRPC of a module's handler")
	case w.servePreflight(r):
		d.stats.CountUnrouted(w.status)
	default:
		d.serveModuleRoute(w, r)
	}
}

// serveModuleRoute passes a request to the routes that modules have added. It first refuses a query of which url.ParseQuery would drop
// parts, because a middleware and the route must see the same parameters.
func (d *dispatcher) serveModuleRoute(w http.ResponseWriter, r *http.Request) {
	if _, err := url.QueryUnescape(r.URL.RawQuery); err != nil || strings.Count(r.URL.RawQuery, "&") >= maxQueryParams {
		d.rejectInvalidText(w, r)
		return
	}
	if escaped := escapeSemicolons(r.URL.RawQuery); escaped != r.URL.RawQuery {
		r.URL.RawQuery = escaped
	}
	d.table.mux.ServeHTTP(w, r)
}

// maxQueryParams is how many parameters url.ParseQuery reads. It returns no parameters at all for a longer query.
const maxQueryParams = 10_000

// escapeSemicolons keeps a semicolon as part of a value, as browsers intend. url.ParseQuery would drop the value.
func escapeSemicolons(query string) string { return strings.ReplaceAll(query, ";", "%3B") }

// isValidText reports whether s is UTF-8 without control characters.
func isValidText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

func (d *dispatcher) rejectInvalidText(w http.ResponseWriter, r *http.Request) {
	d.rejectUnrouted(w, r, ProblemOf(r.Context(), status.New(status.Invalid, "", "the request's path or query is not valid text")))
}

// checkHeadLimits returns the error response for a request whose URL or headers exceed a limit, and nil otherwise.
func (d *dispatcher) checkHeadLimits(r *http.Request) *Problem {
	exceeded := func(l limitID, httpStatus int, format string, maximum int) *Problem {
		d.metrics.countRefusal(l)
		return newProblem(r.Context(), httpStatus, fmt.Sprintf(format, maximum)).withHint("the limit is " + d.limits.Describe()[l].Setting)
	}
	switch fields, bytes := headerCountAndSize(r); {
	case len(r.RequestURI) > d.limits.MaxURL:
		return exceeded(limitURL, http.StatusRequestURITooLong, "the request's target is over %d bytes", d.limits.MaxURL)
	case fields > d.limits.MaxHeaderFields:
		return exceeded(limitHeaderFields, http.StatusRequestHeaderFieldsTooLarge, "the request has over %d header fields", d.limits.MaxHeaderFields)
	case bytes > d.limits.MaxHeaderBytes:
		return exceeded(limitHeaderSize, http.StatusRequestHeaderFieldsTooLarge, "the request's headers are over %d bytes", d.limits.MaxHeaderBytes)
	default:
		return nil
	}
}

// headerCountAndSize returns the number of a request's header fields, and their size in HTTP/1.1 form. It does not count Host.
func headerCountAndSize(r *http.Request) (fields, bytes int) {
	for name, values := range r.Header {
		fields += len(values)
		for _, v := range values {
			bytes += len(name) + len(": ") + len(v) + len("\r\n")
		}
	}
	return fields, bytes
}

// selectCORS stores the request's origin and the applicable CORS policy in the response. A proxy route p has its own policy. If p is
// nil, the policy for the routes of modules applies.
func (d *dispatcher) selectCORS(w *response, r *http.Request, p *ProxyRoute) {
	w.origin, w.cors = r.Header.Get("Origin"), d.cors.Load()
	if p != nil {
		w.cors = p.CORS
	}
}

// serveUnmatched serves a request that matches no route. A browser that opens / gets the front page. Other requests get 405 if another
// method would match, or else 404.
func (d *dispatcher) serveUnmatched(w http.ResponseWriter, r *http.Request) {
	if d.frontPage != nil && r.URL.Path == "/" && (r.Method == http.MethodGet || r.Method == http.MethodHead) && acceptsHTML(r) {
		w.Header().Add("Vary", "Accept")
		d.stats.CountUnrouted(http.StatusOK)
		d.frontPage.ServeHTTP(w, r)
		return
	}
	allow := allowedMethods(r, func(probe *http.Request) bool {
		return d.table.hasRouteFor(probe) || d.proxyRouter != nil && d.proxyRouter.Find(probe) != nil
	})
	if len(allow) == 0 {
		hint := ""
		if d.table.servesDocs {
			hint = "see /docs for the routes"
		}
		d.rejectNoRoute(w, r, hint)
		return
	}
	d.rejectUnrouted(w, r, methodNotAllowed(w, r, allow))
}

func (d *dispatcher) rejectNoRoute(w http.ResponseWriter, r *http.Request, hint string) {
	d.rejectUnrouted(w, r, ProblemOf(r.Context(), status.New(status.NotFound, "no_route", "no route for %s", r.URL.Path).With(status.DetailHint, hint)))
}

// allowedMethods returns the methods with which the request would match.
func allowedMethods(r *http.Request, matches func(probe *http.Request) bool) (allow []string) {
	for _, method := range []string{http.MethodDelete, http.MethodGet, http.MethodHead, http.MethodPatch, http.MethodPost, http.MethodPut} {
		probe := r.WithContext(r.Context())
		probe.Method = method
		if matches(probe) {
			allow = append(allow, method)
		}
	}
	return allow
}

// methodNotAllowed sets the Allow header and returns the error response with status 405.
func methodNotAllowed(w http.ResponseWriter, r *http.Request, allow []string) *Problem {
	w.Header().Set("Allow", strings.Join(allow, ", "))
	return newProblem(r.Context(), http.StatusMethodNotAllowed, r.Method+" is not allowed for this path").withHint("use " + strings.Join(allow, " or "))
}

// rejectUnrouted sends an error for a request that reached no route. It counts the request, because floods often consist of such
// requests.
func (d *dispatcher) rejectUnrouted(w http.ResponseWriter, r *http.Request, p *Problem) {
	d.stats.CountUnrouted(p.Status)
	writeProblem(w, r, p)
}

// recoverPanic logs a panic with its stack and sends 500. If the response has already begun, it aborts the response with
// http.ErrAbortHandler instead, so that a partial response cannot seem complete. A deliberate abort or a failed write also aborts the
// response, but is not logged.
func (d *dispatcher) recoverPanic(w *response, r *http.Request) {
	p := recover()
	if p == nil {
		return
	}
	if err, ok := p.(error); ok && (errors.Is(err, http.ErrAbortHandler) || isConnectionError(err)) {
		if w.state.abortCode == "" {
			w.state.abortCode = codeAborted
		}
		if w.exchange != nil && w.exchange.WasAbortedFor(httpserver.SlowReader) {
			w.state.reason = "the client did not read the response (write_timeout: " + describeStallLimit(httpserver.MaxResponseStall) + ")"
		}
		panic(http.ErrAbortHandler)
	}
	d.log.ErrorContext(tracedetail.AsCause(r.Context()), "request panicked", w.state.logAttrs("err", p, "stack", string(debug.Stack()))...)
	if w.status != 0 {
		w.state.abortCode = codePanicked
		panic(http.ErrAbortHandler)
	}
	writeProblem(w, r, ProblemOf(r.Context(), status.New(status.Internal, "", "internal error")))
}

// isConnectionError reports whether err is a network error. Huma panics with such an error if it cannot write a response, usually
// because the client has disconnected.
func isConnectionError(err error) bool {
	_, ok := errors.AsType[net.Error](err)
	return ok
}

// middlewareCall carries a request's state through Params.Middleware, which may replace the ResponseWriter.
type middlewareCall struct {
	// before is the state when the middleware was called. after is set when routing returns, possibly in another goroutine.
	before requestState
	after  atomic.Pointer[requestState]
}

type middlewareCallKey struct{}

// serveThroughMiddleware serves a request through Params.Middleware. Afterwards it copies back the request's state, such as the
// matched route, for logs and metrics. If routing has not finished, as when a middleware responds itself, the request counts as having
// no route.
func (d *dispatcher) serveThroughMiddleware(w *response, r *http.Request) {
	p := &middlewareCall{before: w.state}
	httpStatus := http.StatusInternalServerError // remains if the middleware panics
	defer func() {
		if result := p.after.Load(); result != nil {
			w.state = *result
			return
		}
		d.stats.CountUnrouted(httpStatus)
	}()
	d.middleware.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), middlewareCallKey{}, p)))
	httpStatus = cmp.Or(w.status, http.StatusOK)
}

// resumeAfterMiddleware routes a request that has passed the program's middleware (Params.Middleware). It wraps that middleware's
// ResponseWriter again, so that later steps find the request's state.
func (d *dispatcher) resumeAfterMiddleware(w http.ResponseWriter, r *http.Request) {
	p, ok := r.Context().Value(middlewareCallKey{}).(*middlewareCall)
	if !ok {
		r = d.conventions.attachToRequest(r)
		writeProblem(w, r, d.conventions.errors.logAndConvertToProblem(r.Context(), status.Wrap(errContextReplaced)))
		return
	}
	r = r.WithContext(r.Context()) // a copy, because later steps change its fields
	if r.Body == nil {
		r.Body = http.NoBody
	}
	resp := &response{ResponseWriter: w, state: p.before}
	defer p.after.Store(&resp.state)
	d.route(resp, r)
}
