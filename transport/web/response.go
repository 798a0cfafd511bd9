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

// response is a response that remembers whether it has begun, and with which status.
type response struct {
	http.ResponseWriter
	// status is 0 until the answer begins.
	status int
	// exchange is nil outside of a Server.
	exchange *httpserver.Exchange
	// signedInByCookie says that a cookie has signed the request in. Caches know by the Authorization header alone that an answer is for one client.
	signedInByCookie bool
	// statusOverride replaces the status that the answer begins with, unless it is 0.
	statusOverride int16
	// blockedCookies are the cookies that the answer may not set, because a page that is not trusted has asked. It is nil for other requests.
	blockedCookies *cookieConfig
	// cors is what pages of other origins may, nil where that is not for the edge to say; origin is that of the one that asks.
	cors   *CORS
	origin string
	// state is what the edge knows of the request.
	state requestState
	// sampling is nil unless the request is measured.
	sampling *routestats.Sampling
}

// WriteHeader begins the answer.
func (w *response) WriteHeader(code int) {
	if w.statusOverride != 0 {
		code = int(w.statusOverride)
	}
	if code != http.StatusContinue && w.status < 200 && w.status != http.StatusSwitchingProtocols {
		w.begin(code) // a provisional answer is not the answer
	}
	w.ResponseWriter.WriteHeader(code)
}

// Write begins the answer with 200 where nothing else did.
func (w *response) Write(p []byte) (int, error) {
	if w.status == 0 {
		w.begin(http.StatusOK)
	}
	return w.ResponseWriter.Write(p)
}

// FlushError sends what there is, which begins the answer too. http.ResponseController finds it.
func (w *response) FlushError() error {
	if w.status == 0 {
		w.begin(http.StatusOK)
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// begin says what belongs to every answer: to pages of other origins that they may read it, and to the client of a server that stops
// to come back on another connection.
func (w *response) begin(code int) {
	w.status = code
	w.sampling.ResponseBegins(code)
	if w.cors != nil && code >= http.StatusOK {
		w.cors.setHeaders(w.Header(), w.origin)
	}
	if w.signedInByCookie && code >= http.StatusOK {
		markPrivate(w.Header())
	}
	if w.blockedCookies != nil {
		w.blockedCookies.removeSetCookie(w.Header())
	}
	if w.exchange != nil {
		w.exchange.PrepareHeader(w.Header(), code)
	}
}

// EnableFullDuplex lets the handler read the request body while it writes the answer. http.ResponseController finds it.
func (w *response) EnableFullDuplex() error {
	if w.exchange != nil {
		w.exchange.EnableDuplex()
	}
	return http.NewResponseController(w.ResponseWriter).EnableFullDuplex()
}

// Hijack hands the connection over to another protocol.
func (w *response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.status = http.StatusSwitchingProtocols
		w.sampling.ResponseBegins(w.status)
	}
	return c, rw, err
}

// Unwrap lets http.ResponseController find the connection.
func (w *response) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// startSample begins to measure a request that a route has taken, if the route wants another sample.
func (w *response) startSample(ctx context.Context, m *routestats.Route, module string, mayStream bool) *routestats.Sampling {
	s := m.StartSampling(ctx, w.state.journal, w.state.start, module, mayStream)
	if s != nil {
		w.sampling = s
	}
	return s
}

// endSample is called when the route returns or panics.
func (w *response) endSample(s *routestats.Sampling) {
	s.End(cmp.Or(w.reportedStatus(), http.StatusInternalServerError))
}

// recordStats counts a request that a route took.
func (w *response) recordStats(m *routestats.Route, metrics *serverMetrics) {
	v := &w.state
	v.duration = time.Since(v.start)
	m.End(w.reportedStatus(), v.start, v.duration)
	if w.status == http.StatusGatewayTimeout {
		metrics.countRefusal(limitRequestTimeout)
	}
}

// servePreflight answers a browser's question, where it is for the edge to answer.
func (w *response) servePreflight(r *http.Request) bool {
	if w.cors == nil || !IsPreflight(r) {
		return false
	}
	if c, h := w.cors, w.Header(); c.allows(w.origin) { // without the headers it is a no
		h.Set("Access-Control-Allow-Methods", joinOrDefault(c.Methods, defaultCORSMethods))
		h.Set("Access-Control-Allow-Headers", joinOrDefault(c.Headers, defaultCORSHeaders))
		h.Set("Access-Control-Max-Age", strconv.Itoa(int(c.MaxAge/time.Second)))
	}
	w.WriteHeader(http.StatusNoContent)
	return true
}

// reportedStatus is the status that metrics and records show for a response.
func (w *response) reportedStatus() int {
	if s := w.state.grpc.httpStatus; s != 0 {
		return int(s)
	}
	return w.status
}

// endSampleAtStream ends the measurement of a request before its stream runs. Middleware may have wrapped the response.
func endSampleAtStream(w http.ResponseWriter) {
	for a := findWriter[*response](w); a != nil; a = findWriter[*response](a.ResponseWriter) {
		a.sampling.End(http.StatusOK)
	}
}

// requestState is what the edge remembers of a request until it has been answered.
type requestState struct {
	start time.Time
	// queueTime is how long the request waited for an overloaded node before that.
	queueTime time.Duration
	// duration is set by the route's clock, 0 where there is no route.
	duration time.Duration
	// bodyWait is the part of it in which the client's body arrived, read that in which the client took the answer.
	bodyWait, responseWait time.Duration
	id                     string
	route                  string
	// subject is who asks, once that is known.
	subject string
	// abortCode is aborted, panicked or a code of Cut where the answer broke off.
	abortCode string
	// reason says in a sentence what went wrong, "" where the code says it all.
	reason string
	// denialCode is the code with which the client's token was refused.
	denialCode string
	grpc       grpcResult
	// journal and span are nil where nobody keeps them.
	journal *contract.Journal
	span    trace.Span
}

// How an answer may break off.
const (
	// aborted: by the client, or by a handler that wanted it.
	codeAborted = "aborted"
	// panicked: half of it was out when the handler panicked.
	codePanicked = "panicked"
)

// setRoute names the request's span once the route is known. A path would make a name of every id.
func (v *requestState) setRoute(method, route string) {
	v.route = route
	if v.span != nil {
		v.span.SetName(method + " " + route)
		v.span.SetAttributes(attribute.String("http.route", route))
	}
}

// stateOf finds the visit of an answer, however it is wrapped. Outside of an API it returns a new one.
func stateOf(w http.ResponseWriter) *requestState {
	if a := findWriter[*response](w); a != nil {
		return &a.state
	}
	return &requestState{start: time.Now()}
}

// findWriter finds the writer of a type among those that w wraps, the zero W where there is none.
func findWriter[W http.ResponseWriter](w http.ResponseWriter) (none W) {
	for {
		switch writer := w.(type) {
		case W:
			return writer
		case interface{ Unwrap() http.ResponseWriter }:
			w = writer.Unwrap()
		default:
			return none
		}
	}
}
