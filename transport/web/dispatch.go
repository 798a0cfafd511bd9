package web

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

	"holon/transport/internal/httpserver"
	"holon/transport/status"
	"holon/transport/web/internal/routestats"
)

// dispatcher takes each request through the steps that all requests share, and passes it to its route.
type dispatcher struct {
	table       *routeTable
	proxyRouter ProxyRouter
	frontPage   http.Handler
	// middleware is the whole API's, nil for none.
	middleware http.Handler
	// cors is what pages of other origins may do on the routes of modules, nil for nothing.
	cors        atomic.Pointer[CORS]
	conventions *conventions
	// customConventions says that the program has chosen the dialect. Only then does every request carry it, which costs an allocation.
	customConventions bool
	limits            Limits
	admission         Admission
	overloadWarning   rate.Sometimes

	observer observer
	stats    *routestats.Table
	metrics  *serverMetrics
	log      *slog.Logger
}

// serve is the door: it names the request, refuses what is too large to look at or no text, and keeps a panic from
// being more than one failed request.
func (d *dispatcher) serve(rw http.ResponseWriter, r *http.Request) {
	w, ok := rw.(*response)
	if !ok { // no Server of ours is in front
		w = &response{ResponseWriter: rw}
	}
	if d.customConventions {
		r = d.conventions.attach(r)
	}
	if d.admission != nil && d.admission.Busy() && !d.exemptFromShedding(r) {
		arrived := time.Now()
		turn, admitted := d.awaitAdmission(r)
		w.state.queueTime = time.Since(arrived)
		if !admitted {
			d.rejectOverloaded(w, r)
			return
		}
		if turn != 0 {
			defer d.admission.Leave(turn)
		}
	}
	r = r.WithContext(d.observer.begin(w, r))
	defer d.observer.end(w, r)
	defer d.recoverPanic(w, r)
	if d.middleware != nil {
		d.serveThroughMiddleware(w, r)
		return
	}
	d.route(w, r)
}

// route passes a request to what serves it.
func (d *dispatcher) route(w *response, r *http.Request) {
	p := d.findProxyRoute(r)
	d.selectCORS(w, r, p)
	if p := d.checkHeadLimits(r); p != nil {
		d.rejectUnrouted(w, r, p)
		return
	}
	if d.conventions.cookies != nil {
		var forged *Problem
		if r, forged = d.conventions.authenticateByCookie(w, r, p); forged != nil {
			d.rejectUnrouted(w, r, forged)
			return
		}
	}
	switch {
	case !isValidText(r.URL.Path):
		d.rejectInvalidText(w, r)
	case r.RequestURI == "*", r.Method == http.MethodConnect && r.URL.Path == "":
		d.serveUnmatched(w, r) // the mux would answer by itself
	case p != nil:
		d.serveProxyRoute(w, r, p) // what its query means, nobody here knows
	case isGRPC(r):
		d.rejectNoRoute(w, r, "add one with grpc: true to gateway.routes")
	case w.servePreflight(r):
		d.stats.CountUnrouted(w.status)
	default:
		d.serveModuleRoute(w, r)
	}
}

// serveModuleRoute passes a request to the typed routes, if its query is text. Databases refuse what is not, as if it were a fault of ours.
func (d *dispatcher) serveModuleRoute(w http.ResponseWriter, r *http.Request) {
	if query, err := url.QueryUnescape(r.URL.RawQuery); err != nil || !isValidText(query) || strings.Count(r.URL.RawQuery, "&") >= maxQueryParams {
		d.rejectInvalidText(w, r)
		return
	}
	if escaped := escapeSemicolons(r.URL.RawQuery); escaped != r.URL.RawQuery {
		r.URL.RawQuery = escaped
	}
	d.table.mux.ServeHTTP(w, r)
}

// maxQueryParams is how many parameters url.ParseQuery reads. Of a longer query it returns none.
const maxQueryParams = 10_000

// escapeSemicolons keeps a semicolon as a part of its value, as browsers mean it. url.ParseQuery would drop the value.
func escapeSemicolons(query string) string { return strings.ReplaceAll(query, ";", "%3B") }

func isValidText(s string) bool {
	return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl)
}

func (d *dispatcher) rejectInvalidText(w http.ResponseWriter, r *http.Request) {
	d.rejectUnrouted(w, r, ProblemOf(r.Context(), status.New(status.Invalid, "", "the request's path or query is not valid text")))
}

// checkHeadLimits refuses a request that is too large to look at.
func (d *dispatcher) checkHeadLimits(r *http.Request) *Problem {
	exceeded := func(l limitID, httpStatus int, format string, maximum int) *Problem {
		d.metrics.countRefusal(l)
		return newProblem(r.Context(), httpStatus, fmt.Sprintf(format, maximum)).withHint("the limit is " + d.limits.Describe()[l].Setting)
	}
	switch fields, bytes := headerSize(r); {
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

// headerSize returns how many header fields a request has and the bytes they took to send, Host not counted.
func headerSize(r *http.Request) (fields, bytes int) {
	for name, values := range r.Header {
		fields += len(values)
		for _, v := range values {
			bytes += len(name) + len(": ") + len(v) + len("\r\n")
		}
	}
	return fields, bytes
}

// selectCORS notes what the page may do that asks, if one does: on a passage, or on the routes of modules for nil.
func (d *dispatcher) selectCORS(w *response, r *http.Request, p *ProxyRoute) {
	w.origin, w.cors = r.Header.Get("Origin"), d.cors.Load()
	if p != nil {
		w.cors = p.CORS
	}
}

// serveUnmatched answers what no route takes: the front page for a browser at /, 405 with the methods that would do, or 404.
func (d *dispatcher) serveUnmatched(w http.ResponseWriter, r *http.Request) {
	if d.frontPage != nil && r.URL.Path == "/" && wantsHTML(r) {
		w.Header().Add("Vary", "Accept")
		d.stats.CountUnrouted(http.StatusOK)
		d.frontPage.ServeHTTP(w, r)
		return
	}
	allow := allowedMethods(r, func(probe *http.Request) bool {
		return d.table.matches(probe) || d.proxyRouter != nil && d.proxyRouter.Find(probe) != nil
	})
	if len(allow) == 0 {
		d.rejectNoRoute(w, r, "see /docs for the routes")
		return
	}
	d.rejectUnrouted(w, r, methodNotAllowed(w, r, allow))
}

func (d *dispatcher) rejectNoRoute(w http.ResponseWriter, r *http.Request, hint string) {
	d.rejectUnrouted(w, r, ProblemOf(r.Context(), status.New(status.NotFound, "no_route", "no route for %s", r.URL.Path).With(status.DetailHint, hint)))
}

// wantsHTML reports whether a browser asks for a page. Clients of the API name JSON, or take anything.
func wantsHTML(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && strings.Contains(r.Header.Get("Accept"), "text/html")
}

// allowedMethods are the methods with which a request would be taken.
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

// methodNotAllowed is the answer to a request that only other methods are for.
func methodNotAllowed(w http.ResponseWriter, r *http.Request, allow []string) *Problem {
	w.Header().Set("Allow", strings.Join(allow, ", "))
	return newProblem(r.Context(), http.StatusMethodNotAllowed, r.Method+" is not allowed for this path").withHint("use " + strings.Join(allow, " or "))
}

// rejectUnrouted answers a request that comes to no route, and counts it: of such come the storms.
func (d *dispatcher) rejectUnrouted(w http.ResponseWriter, r *http.Request, p *Problem) {
	d.stats.CountUnrouted(p.Status)
	writeProblem(w, r, p)
}

// recoverPanic answers 500 and logs the stack. A panic by which net/http is told to drop the connection goes on, and
// one in the middle of an answer becomes that: half an answer must not look whole.
func (d *dispatcher) recoverPanic(w *response, r *http.Request) {
	p := recover()
	if p == nil {
		return
	}
	if err, ok := p.(error); ok && (errors.Is(err, http.ErrAbortHandler) || isConnectionError(err)) {
		if w.state.abortCode == "" {
			w.state.abortCode = codeAborted
		}
		if w.exchange != nil && w.exchange.EndedBy(httpserver.SlowReader) {
			w.state.reason = "the client did not read the response (write_timeout: " + describeStallLimit(httpserver.MaxResponseStall) + ")"
		}
		panic(http.ErrAbortHandler)
	}
	d.log.ErrorContext(r.Context(), "request panicked", "err", p, "stack", string(debug.Stack()))
	if w.status != 0 {
		w.state.abortCode = codePanicked
		panic(http.ErrAbortHandler)
	}
	writeProblem(w, r, ProblemOf(r.Context(), status.New(status.Internal, "", "internal error")))
}

// isConnectionError reports whether an answer could not be written, which huma panics of. Clients that go away are no event.
func isConnectionError(err error) bool {
	_, ok := errors.AsType[net.Error](err)
	return ok
}

// middlewareCall is a request on its way through the Middleware of the whole API.
type middlewareCall struct {
	// before is the visit as the middleware got it. After is set when routing returns, which may be in another goroutine.
	before requestState
	after  atomic.Pointer[requestState]
}

type middlewareCallKey struct{}

// serveThroughMiddleware serves a request through the middleware, and takes over what routing has noted.
func (d *dispatcher) serveThroughMiddleware(w *response, r *http.Request) {
	p := &middlewareCall{before: w.state}
	httpStatus := http.StatusInternalServerError // if the middleware panics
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

// resumeAfterMiddleware is the handler at the end of the middleware.
func (d *dispatcher) resumeAfterMiddleware(w http.ResponseWriter, r *http.Request) {
	p, ok := r.Context().Value(middlewareCallKey{}).(*middlewareCall)
	if !ok {
		r = d.conventions.attach(r)
		writeProblem(w, r, d.conventions.errors.logAndConvert(r.Context(), status.Wrap(errContextReplaced)))
		return
	}
	r = r.WithContext(r.Context()) // the rest changes its fields
	if r.Body == nil {
		r.Body = http.NoBody
	}
	resp := &response{ResponseWriter: w, state: p.before}
	defer p.after.Store(&resp.state)
	d.route(resp, r)
}
