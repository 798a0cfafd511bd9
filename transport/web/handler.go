package web

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"runtime/debug"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/google/uuid"

	"holon/transport/internal/httpserver"
	"holon/transport/status"
)

// RequestIDHeader carries the id that the edge gives to every request. A client's own is not taken over: it would be
// a way to write into our logs.
const RequestIDHeader = "X-Request-Id"

// ServeHTTP is the door: it names the request, refuses what is too large to look at or no text, and keeps a panic from
// being more than one failed request.
func (a *API) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	w, ok := rw.(*answer)
	if !ok { // no Server of ours is in front
		w = &answer{ResponseWriter: rw}
	}
	if a.custom {
		r = a.dialect.attach(r)
	}
	if a.doorman != nil && a.doorman.Busy() && !a.vital(r) {
		arrived := time.Now()
		turn, admitted := a.await(r)
		w.visit.queued = time.Since(arrived)
		if !admitted {
			a.tooMany(w, r)
			return
		}
		if turn != 0 {
			defer a.doorman.Leave(turn)
		}
	}
	r = r.WithContext(a.enter(w, r))
	defer a.leave(w, r)
	defer a.recoverPanic(w, r)
	if a.middleware != nil {
		a.around(w, r)
		return
	}
	a.route(w, r)
}

// route passes a request to what serves it.
func (a *API) route(w *answer, r *http.Request) {
	p := a.find(r)
	a.meet(w, r, p)
	if p := a.tooMuch(r); p != nil {
		a.turnAway(w, r, p)
		return
	}
	if a.dialect.cookies != nil {
		var forged *Problem
		if r, forged = a.dialect.takeCookies(w, r, p); forged != nil {
			a.turnAway(w, r, forged)
			return
		}
	}
	switch {
	case !text(r.URL.Path):
		a.notText(w, r)
	case r.RequestURI == "*", r.Method == http.MethodConnect && r.URL.Path == "":
		a.noRoute(w, r) // the mux would answer by itself
	case p != nil:
		a.pass(w, r, p) // what its query means, nobody here knows
	case isGRPC(r):
		a.turnAway(w, r, noGRPCRoute(r))
	case w.answersPage(r):
		a.metrics.requests.WithLabelValues(noRoutePattern, noRoutePattern, statusLabel(w.status)).Inc()
	default:
		a.serveTyped(w, r)
	}
}

// tooMuch refuses a request that is too large to look at.
func (a *API) tooMuch(r *http.Request) *Problem {
	over := func(l limit, httpStatus int, format string, most int) *Problem {
		a.metrics.refused.count(l)
		p := newProblem(r.Context(), httpStatus, fmt.Sprintf(format, most))
		p.Hint = "the limit is " + a.limits.Describe()[l].Setting
		return p
	}
	switch fields, bytes := weigh(r); {
	case len(r.RequestURI) > a.limits.MaxURL:
		return over(maxURL, http.StatusRequestURITooLong, "the request's target is over %d bytes", a.limits.MaxURL)
	case fields > a.limits.MaxHeaderFields:
		return over(maxHeaderFields, http.StatusRequestHeaderFieldsTooLarge, "the request has over %d header fields", a.limits.MaxHeaderFields)
	case bytes > a.limits.MaxHeaderBytes:
		return over(maxHeaderSize, http.StatusRequestHeaderFieldsTooLarge, "the request's headers are over %d bytes", a.limits.MaxHeaderBytes)
	default:
		return nil
	}
}

// turnAway answers a request that comes to no route, and counts it: of such come the storms.
func (a *API) turnAway(w http.ResponseWriter, r *http.Request, p *Problem) {
	a.metrics.requests.WithLabelValues(noRoutePattern, noRoutePattern, statusLabel(p.Status)).Inc()
	writeProblem(w, r, p)
}

// recoverPanic answers 500 and logs the stack. A panic by which net/http is told to drop the connection goes on, and
// one in the middle of an answer becomes that: half an answer must not look whole.
func (a *API) recoverPanic(w *answer, r *http.Request) {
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
	a.log.ErrorContext(r.Context(), "request panicked", "err", p, "stack", string(debug.Stack()))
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

func (a *API) notText(w http.ResponseWriter, r *http.Request) {
	a.turnAway(w, r, ProblemOf(r.Context(), status.New(status.Invalid, "", "the request's path or query is not valid text")))
}

// serveTyped passes a request to the typed routes, if its query is text. Databases refuse what is not, as if it were a fault of ours.
func (a *API) serveTyped(w http.ResponseWriter, r *http.Request) {
	if query, err := url.QueryUnescape(r.URL.RawQuery); err != nil || !text(query) || strings.Count(r.URL.RawQuery, "&") >= maxQueryParams {
		a.notText(w, r)
		return
	}
	if escaped := escapeSemicolons(r.URL.RawQuery); escaped != r.URL.RawQuery {
		r.URL.RawQuery = escaped
	}
	a.mux.ServeHTTP(w, r)
}

// maxQueryParams is how many parameters url.ParseQuery reads. Of a longer query it returns none.
const maxQueryParams = 10_000

// escapeSemicolons keeps a semicolon as a part of its value, as browsers mean it. url.ParseQuery would drop the value.
func escapeSemicolons(query string) string { return strings.ReplaceAll(query, ";", "%3B") }

func text(s string) bool { return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl) }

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

func requestID() string {
	id, err := uuid.NewV7()
	if err != nil {
		return uuid.Nil.String() // no randomness left: the request matters more than its name
	}
	return id.String()
}
