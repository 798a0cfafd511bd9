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
	routes  *routeTable
	outside Outside
	front   http.Handler
	// middleware is the whole API's, nil for none.
	middleware http.Handler
	// pages is what pages of other origins may do on the routes of modules, nil for nothing.
	pages   atomic.Pointer[CORS]
	dialect *dialect
	// custom says that the program has chosen the dialect. Only then does every request carry it, which costs an allocation.
	custom     bool
	limits     Limits
	doorman    Admission
	overloaded rate.Sometimes

	observer observer
	stats    *routestats.Table
	metrics  *serverMetrics
	log      *slog.Logger
}

// serve is the door: it names the request, refuses what is too large to look at or no text, and keeps a panic from
// being more than one failed request.
func (d *dispatcher) serve(rw http.ResponseWriter, r *http.Request) {
	w, ok := rw.(*answer)
	if !ok { // no Server of ours is in front
		w = &answer{ResponseWriter: rw}
	}
	if d.custom {
		r = d.dialect.attach(r)
	}
	if d.doorman != nil && d.doorman.Busy() && !d.vital(r) {
		arrived := time.Now()
		turn, admitted := d.await(r)
		w.visit.queued = time.Since(arrived)
		if !admitted {
			d.tooMany(w, r)
			return
		}
		if turn != 0 {
			defer d.doorman.Leave(turn)
		}
	}
	r = r.WithContext(d.observer.enter(w, r))
	defer d.observer.leave(w, r)
	defer d.recoverPanic(w, r)
	if d.middleware != nil {
		d.around(w, r)
		return
	}
	d.route(w, r)
}

// route passes a request to what serves it.
func (d *dispatcher) route(w *answer, r *http.Request) {
	p := d.find(r)
	d.meet(w, r, p)
	if p := d.tooMuch(r); p != nil {
		d.turnAway(w, r, p)
		return
	}
	if d.dialect.cookies != nil {
		var forged *Problem
		if r, forged = d.dialect.takeCookies(w, r, p); forged != nil {
			d.turnAway(w, r, forged)
			return
		}
	}
	switch {
	case !text(r.URL.Path):
		d.notText(w, r)
	case r.RequestURI == "*", r.Method == http.MethodConnect && r.URL.Path == "":
		d.noRoute(w, r) // the mux would answer by itself
	case p != nil:
		d.pass(w, r, p) // what its query means, nobody here knows
	case isGRPC(r):
		d.noSuchRoute(w, r, "add one with grpc: true to gateway.routes")
	case w.answersPage(r):
		d.stats.CountUnrouted(w.status)
	default:
		d.serveTyped(w, r)
	}
}

// serveTyped passes a request to the typed routes, if its query is text. Databases refuse what is not, as if it were a fault of ours.
func (d *dispatcher) serveTyped(w http.ResponseWriter, r *http.Request) {
	if query, err := url.QueryUnescape(r.URL.RawQuery); err != nil || !text(query) || strings.Count(r.URL.RawQuery, "&") >= maxQueryParams {
		d.notText(w, r)
		return
	}
	if escaped := escapeSemicolons(r.URL.RawQuery); escaped != r.URL.RawQuery {
		r.URL.RawQuery = escaped
	}
	d.routes.mux.ServeHTTP(w, r)
}

// maxQueryParams is how many parameters url.ParseQuery reads. Of a longer query it returns none.
const maxQueryParams = 10_000

// escapeSemicolons keeps a semicolon as a part of its value, as browsers mean it. url.ParseQuery would drop the value.
func escapeSemicolons(query string) string { return strings.ReplaceAll(query, ";", "%3B") }

func text(s string) bool { return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl) }

func (d *dispatcher) notText(w http.ResponseWriter, r *http.Request) {
	d.turnAway(w, r, ProblemOf(r.Context(), status.New(status.Invalid, "", "the request's path or query is not valid text")))
}

// tooMuch refuses a request that is too large to look at.
func (d *dispatcher) tooMuch(r *http.Request) *Problem {
	over := func(l limit, httpStatus int, format string, most int) *Problem {
		d.metrics.countRefusal(l)
		return newProblem(r.Context(), httpStatus, fmt.Sprintf(format, most)).withHint("the limit is " + d.limits.Describe()[l].Setting)
	}
	switch fields, bytes := weigh(r); {
	case len(r.RequestURI) > d.limits.MaxURL:
		return over(maxURL, http.StatusRequestURITooLong, "the request's target is over %d bytes", d.limits.MaxURL)
	case fields > d.limits.MaxHeaderFields:
		return over(maxHeaderFields, http.StatusRequestHeaderFieldsTooLarge, "the request has over %d header fields", d.limits.MaxHeaderFields)
	case bytes > d.limits.MaxHeaderBytes:
		return over(maxHeaderSize, http.StatusRequestHeaderFieldsTooLarge, "the request's headers are over %d bytes", d.limits.MaxHeaderBytes)
	default:
		return nil
	}
}

// weigh returns how many header fields a request has and the bytes they took to send, Host not counted.
func weigh(r *http.Request) (fields, bytes int) {
	for name, values := range r.Header {
		fields += len(values)
		for _, v := range values {
			bytes += len(name) + len(": ") + len(v) + len("\r\n")
		}
	}
	return fields, bytes
}

// meet notes what the page may do that asks, if one does: on a passage, or on the routes of modules for nil.
func (d *dispatcher) meet(w *answer, r *http.Request, p *ProxyRoute) {
	w.origin, w.pages = r.Header.Get("Origin"), d.pages.Load()
	if p != nil {
		w.pages = p.CORS
	}
}

// noRoute answers what no route takes: the front page for a browser at /, 405 with the methods that would do, or 404.
func (d *dispatcher) noRoute(w http.ResponseWriter, r *http.Request) {
	if d.front != nil && r.URL.Path == "/" && wantsPage(r) {
		w.Header().Add("Vary", "Accept")
		d.stats.CountUnrouted(http.StatusOK)
		d.front.ServeHTTP(w, r)
		return
	}
	allow := methodsFor(r, func(probe *http.Request) bool {
		return d.routes.has(probe) || d.outside != nil && d.outside.Find(probe) != nil
	})
	if len(allow) == 0 {
		d.noSuchRoute(w, r, "see /docs for the routes")
		return
	}
	d.turnAway(w, r, wrongMethod(w, r, allow))
}

func (d *dispatcher) noSuchRoute(w http.ResponseWriter, r *http.Request, hint string) {
	d.turnAway(w, r, ProblemOf(r.Context(), status.New(status.NotFound, "no_route", "no route for %s", r.URL.Path).With(status.DetailHint, hint)))
}

// wantsPage reports whether a browser asks for a page. Clients of the API name JSON, or take anything.
func wantsPage(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && strings.Contains(r.Header.Get("Accept"), "text/html")
}

// methodsFor are the methods with which a request would be taken.
func methodsFor(r *http.Request, taken func(probe *http.Request) bool) (allow []string) {
	for _, method := range []string{http.MethodDelete, http.MethodGet, http.MethodHead, http.MethodPatch, http.MethodPost, http.MethodPut} {
		probe := r.WithContext(r.Context())
		probe.Method = method
		if taken(probe) {
			allow = append(allow, method)
		}
	}
	return allow
}

// wrongMethod is the answer to a request that only other methods are for.
func wrongMethod(w http.ResponseWriter, r *http.Request, allow []string) *Problem {
	w.Header().Set("Allow", strings.Join(allow, ", "))
	return newProblem(r.Context(), http.StatusMethodNotAllowed, r.Method+" is not for this path").withHint("use " + strings.Join(allow, " or "))
}

// turnAway answers a request that comes to no route, and counts it: of such come the storms.
func (d *dispatcher) turnAway(w http.ResponseWriter, r *http.Request, p *Problem) {
	d.stats.CountUnrouted(p.Status)
	writeProblem(w, r, p)
}

// recoverPanic answers 500 and logs the stack. A panic by which net/http is told to drop the connection goes on, and
// one in the middle of an answer becomes that: half an answer must not look whole.
func (d *dispatcher) recoverPanic(w *answer, r *http.Request) {
	p := recover()
	if p == nil {
		return
	}
	if err, ok := p.(error); ok && (errors.Is(err, http.ErrAbortHandler) || lost(err)) {
		if w.visit.broke == "" {
			w.visit.broke = aborted
		}
		if w.exchange != nil && w.exchange.Ended(httpserver.SlowReader) {
			w.visit.why = "the client did not read the response (write_timeout: " + stalled(httpserver.AnswerRest) + ")"
		}
		panic(http.ErrAbortHandler)
	}
	d.log.ErrorContext(r.Context(), "request panicked", "err", p, "stack", string(debug.Stack()))
	if w.status != 0 {
		w.visit.broke = panicked
		panic(http.ErrAbortHandler)
	}
	writeProblem(w, r, ProblemOf(r.Context(), status.New(status.Internal, "", "internal error")))
}

// lost reports whether an answer could not be written, which huma panics of. Clients that go away are no event.
func lost(err error) bool {
	_, ok := errors.AsType[net.Error](err)
	return ok
}

// passing is a request on its way through the Middleware of the whole API.
type passing struct {
	// before is the visit as the middleware got it. After is set when routing returns, which may be in another goroutine.
	before visit
	after  atomic.Pointer[visit]
}

type passingKey struct{}

// around serves a request through the middleware, and takes over what routing has noted.
func (d *dispatcher) around(w *answer, r *http.Request) {
	p := &passing{before: w.visit}
	httpStatus := http.StatusInternalServerError // if the middleware panics
	defer func() {
		if noted := p.after.Load(); noted != nil {
			w.visit = *noted
			return
		}
		d.stats.CountUnrouted(httpStatus)
	}()
	d.middleware.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), passingKey{}, p)))
	httpStatus = cmp.Or(w.status, http.StatusOK)
}

// inside is the handler at the end of the middleware.
func (d *dispatcher) inside(w http.ResponseWriter, r *http.Request) {
	p, ok := r.Context().Value(passingKey{}).(*passing)
	if !ok {
		r = d.dialect.attach(r)
		writeProblem(w, r, d.dialect.errors.problem(r.Context(), status.Wrap(errContextReplaced)))
		return
	}
	r = r.WithContext(r.Context()) // the rest changes its fields
	if r.Body == nil {
		r.Body = http.NoBody
	}
	own := &answer{ResponseWriter: w, visit: p.before}
	defer p.after.Store(&own.visit)
	d.route(own, r)
}
