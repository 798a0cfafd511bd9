package web

import (
	"bufio"
	"cmp"
	"context"
	"net"
	"net/http"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/internal/httpserver"
	"holon/transport/web/internal/routestats"
)

// answer is a response that remembers whether it has begun, and with which status.
type answer struct {
	http.ResponseWriter
	// status is 0 until the answer begins.
	status int
	// exchange is nil outside of a Server.
	exchange *httpserver.Exchange
	// private says that a cookie has signed the request in. Caches know by the Authorization header alone that an answer is for one client.
	private bool
	// instead replaces the status that the answer begins with, unless it is 0.
	instead int16
	// withheld are the cookies that the answer may not set, because a page that is not trusted has asked. It is nil for other requests.
	withheld *cookies
	// pages is what pages of other origins may, nil where that is not for the edge to say; origin is that of the one that asks.
	pages  *CORS
	origin string
	// visit is what the edge knows of the request.
	visit visit
	// sampling is nil unless the request is measured.
	sampling *routestats.Sampling
}

// WriteHeader begins the answer.
func (a *answer) WriteHeader(code int) {
	if a.instead != 0 {
		code = int(a.instead)
	}
	if code != http.StatusContinue && a.status < 200 && a.status != http.StatusSwitchingProtocols {
		a.begin(code) // a provisional answer is not the answer
	}
	a.ResponseWriter.WriteHeader(code)
}

// Write begins the answer with 200 where nothing else did.
func (a *answer) Write(p []byte) (int, error) {
	if a.status == 0 {
		a.begin(http.StatusOK)
	}
	return a.ResponseWriter.Write(p)
}

// FlushError sends what there is, which begins the answer too. http.ResponseController finds it.
func (a *answer) FlushError() error {
	if a.status == 0 {
		a.begin(http.StatusOK)
	}
	return http.NewResponseController(a.ResponseWriter).Flush()
}

// begin says what belongs to every answer: to pages of other origins that they may read it, and to the client of a server that stops
// to come back on another connection.
func (a *answer) begin(code int) {
	a.status = code
	a.sampling.ResponseBegins(code)
	if a.pages != nil && code >= http.StatusOK {
		a.pages.tell(a.Header(), a.origin)
	}
	if a.private && code >= http.StatusOK {
		keepPrivate(a.Header())
	}
	if a.withheld != nil {
		a.withheld.withhold(a.Header())
	}
	if a.exchange != nil {
		a.exchange.Answer(a.Header(), code)
	}
}

// EnableFullDuplex lets the handler read the request body while it writes the answer. http.ResponseController finds it.
func (a *answer) EnableFullDuplex() error {
	if a.exchange != nil {
		a.exchange.Duplex()
	}
	return http.NewResponseController(a.ResponseWriter).EnableFullDuplex()
}

// Hijack hands the connection over to another protocol.
func (a *answer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, rw, err := http.NewResponseController(a.ResponseWriter).Hijack()
	if err == nil {
		a.status = http.StatusSwitchingProtocols
		a.sampling.ResponseBegins(a.status)
	}
	return c, rw, err
}

// Unwrap lets http.ResponseController find the connection.
func (a *answer) Unwrap() http.ResponseWriter { return a.ResponseWriter }

// sample begins to measure a request that a route has taken, if the route wants another sample.
func (a *answer) sample(ctx context.Context, m *routestats.Route, module string, mayStream bool) *routestats.Sampling {
	s := m.StartSampling(ctx, a.visit.journal, a.visit.began, module, mayStream)
	if s != nil {
		a.sampling = s
	}
	return s
}

// endSample is called when the route returns or panics.
func (a *answer) endSample(s *routestats.Sampling) {
	s.End(cmp.Or(a.outcome(), http.StatusInternalServerError))
}

// measured counts a request that a route took.
func (a *answer) measured(m *routestats.Route, limits *serverMetrics) {
	v := &a.visit
	v.took = time.Since(v.began)
	m.End(a.outcome(), v.began, v.took)
	if a.status == http.StatusGatewayTimeout {
		limits.countRefusal(requestTimeout)
	}
}

// answersPage answers a browser's question, where it is for the edge to answer.
func (w *answer) answersPage(r *http.Request) bool {
	if w.pages == nil || !Preflight(r) {
		return false
	}
	if c, h := w.pages, w.Header(); c.allows(w.origin) { // without the headers it is a no
		h.Set("Access-Control-Allow-Methods", orElse(c.Methods, pageMethods))
		h.Set("Access-Control-Allow-Headers", orElse(c.Headers, pageSends))
		h.Set("Access-Control-Max-Age", strconv.Itoa(int(c.MaxAge/time.Second)))
	}
	w.WriteHeader(http.StatusNoContent)
	return true
}

// outcome is the status that metrics and records show for a response.
func (a *answer) outcome() int {
	if s := a.visit.grpc.httpStatus; s != 0 {
		return int(s)
	}
	return a.status
}

// streamBegins ends the measurement of a request before its stream runs. Middleware may have wrapped the response.
func streamBegins(w http.ResponseWriter) {
	for a := unwrap[*answer](w); a != nil; a = unwrap[*answer](a.ResponseWriter) {
		a.sampling.End(http.StatusOK)
	}
}

// visit is what the edge remembers of a request until it has been answered.
type visit struct {
	began time.Time
	// queued is how long the request waited for an overloaded node before that.
	queued time.Duration
	// took is set by the route's clock, 0 where there is no route.
	took time.Duration
	// waited is the part of it in which the client's body arrived, read that in which the client took the answer.
	waited, read time.Duration
	id           string
	route        string
	// subject is who asks, once that is known.
	subject string
	// broke is aborted, panicked or a code of Cut where the answer broke off.
	broke string
	// why says in a sentence what went wrong, "" where the code says it all.
	why string
	// denied is the code with which the client's token was refused.
	denied string
	grpc   grpcEnd
	// journal and span are nil where nobody keeps them.
	journal *contract.Journal
	span    trace.Span
}

// How an answer may break off.
const (
	// aborted: by the client, or by a handler that wanted it.
	aborted = "aborted"
	// panicked: half of it was out when the handler panicked.
	panicked = "panicked"
)

// routed names the request's span once the route is known. A path would make a name of every id.
func (v *visit) routed(method, route string) {
	v.route = route
	if v.span != nil {
		v.span.SetName(method + " " + route)
		v.span.SetAttributes(attribute.String("http.route", route))
	}
}

// visitOf finds the visit of an answer, however it is wrapped. Outside of an API it returns a new one.
func visitOf(w http.ResponseWriter) *visit {
	if a := unwrap[*answer](w); a != nil {
		return &a.visit
	}
	return &visit{began: time.Now()}
}

// unwrap finds the writer of a type among those that w wraps, the zero W where there is none.
func unwrap[W http.ResponseWriter](w http.ResponseWriter) (none W) {
	for {
		switch of := w.(type) {
		case W:
			return of
		case interface{ Unwrap() http.ResponseWriter }:
			w = of.Unwrap()
		default:
			return none
		}
	}
}
