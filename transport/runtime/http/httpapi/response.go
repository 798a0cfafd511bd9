package httpapi

import (
	"bufio"
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/http/binding"
	"holon/transport/runtime/http/httpserver"
	"holon/transport/runtime/http/routestats"
	"holon/transport/runtime/tenancy"
)

// response is the ResponseWriter of every request. It records the status, adds the headers that all responses need, and carries the
// request's state from step to step.
type response struct {
	http.ResponseWriter
	// status is 0 until the response begins.
	status int
	// exchange is the HTTP server's state for this request. It is nil if a middleware lies in between, or if the request came through
	// another kind of server.
	exchange *httpserver.Exchange
	// signedInByCookie is true if the token came from a cookie. The response must then be marked private, because caches recognize a
	// personal response only by the request's Authorization header.
	signedInByCookie bool
	// content is the body or the form of a request to a typed route.
	content binding.Content
	// download is set if the body of a typed route's response may be a user's bytes.
	download *routeOutput
	// statusOverride, if it is not 0, replaces the status that is passed to WriteHeader.
	statusOverride int16
	// blockedCookies is set only for a request from an untrusted origin. It names the token cookies that the response must not set.
	blockedCookies *cookieConfig
	// cors is the policy that applies to the request, or nil if the API adds no CORS headers. origin is the request's Origin header.
	cors   *CORS
	origin string
	state  requestState
	// sampling records the request's calls to modules. It is nil unless the request was chosen as a sample.
	sampling *routestats.Sampling
	// proxied is nil unless the request goes to a module's own http.Handler.
	proxied *proxiedRequest
	// kept is nil unless the node keeps its requests.
	kept *keptExchange
}

// WriteHeader begins the response.
func (w *response) WriteHeader(code int) {
	if w.statusOverride != 0 {
		code = int(w.statusOverride)
	}
	if code != http.StatusContinue && w.status < 200 && w.status != http.StatusSwitchingProtocols {
		w.prepareHeaders(code) // may run again, because an informational status precedes the final one
	}
	w.ResponseWriter.WriteHeader(code)
}

// Write begins the response with status 200 if it has not begun yet.
func (w *response) Write(p []byte) (int, error) {
	if w.lacksDownloadType() {
		w.Header().Set("Content-Type", guessMediaType(p))
	}
	if w.status == 0 {
		w.prepareHeaders(http.StatusOK)
	}
	if w.kept != nil {
		w.kept.response.add(p)
	}
	return w.ResponseWriter.Write(p)
}

// FlushError sends the buffered data, which also begins the response. http.ResponseController calls it.
func (w *response) FlushError() error {
	if w.status == 0 {
		w.prepareHeaders(http.StatusOK)
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// prepareHeaders records the status, and makes the last changes to the headers before they are sent. These concern CORS, caching, cookies and
// whether the connection stays open.
func (w *response) prepareHeaders(code int) {
	w.status = code
	w.sampling.ResponseBegins(code)
	if w.lacksDownloadType() && code >= http.StatusOK && code != http.StatusNoContent && code != http.StatusNotModified {
		w.Header().Set("Content-Type", binaryMediaType)
	}
	if w.download != nil && code >= http.StatusOK {
		w.download.sandbox(w.Header())
	}
	if w.cors != nil && code >= http.StatusOK {
		w.cors.setHeaders(w.Header(), w.origin)
	}
	if w.signedInByCookie && code >= http.StatusOK {
		markCachePrivate(w.Header())
	}
	if w.blockedCookies != nil {
		w.blockedCookies.removeSetCookie(w.Header())
	}
	if w.exchange != nil {
		w.exchange.PrepareHeader(w.Header(), code)
	}
}

// lacksDownloadType reports whether a typed route's handler writes the body itself, and has set no media type. net/http must not guess one.
func (w *response) lacksDownloadType() bool {
	return w.download != nil && w.download.isDownload && w.Header()["Content-Type"] == nil
}

// restoreHostHeaders takes back the two headers that the gateway sets on every response, unless a middleware has changed them.
func (w *response) restoreHostHeaders() {
	restore := func(name, own string, host []string) {
		switch h := w.Header(); {
		case h.Get(name) != own:
		case host == nil:
			delete(h, name)
		default:
			h[name] = host
		}
	}
	restore("X-Content-Type-Options", "nosniff", w.state.hostNosniff)
	restore(RequestIDHeader, w.state.id, w.state.hostRequestID)
}

// EnableFullDuplex lets the handler read the request body while it writes the response. http.ResponseController calls it.
func (w *response) EnableFullDuplex() error {
	if w.exchange != nil {
		w.exchange.EnableDuplex()
	}
	return http.NewResponseController(w.ResponseWriter).EnableFullDuplex()
}

// Hijack lets the handler take over the connection for another protocol. The request then counts as status 101.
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

// startSample begins to record the request's duration and its calls to modules, as a sample for the route's statistics. It returns nil
// if the request has no journal, or if the route has enough samples for now.
func (w *response) startSample(ctx context.Context, m *routestats.Route, module string, mayStream bool) *routestats.Sampling {
	s := m.StartSampling(ctx, w.state.journal, w.state.start, module, mayStream)
	if s != nil {
		w.sampling = s
	}
	return s
}

// endSample stores the recorded calls of a sampled request, and does nothing if s is nil. It is called when the route returns or
// panics.
func (w *response) endSample(s *routestats.Sampling) {
	s.End(cmp.Or(w.reportedStatus(), http.StatusInternalServerError))
}

// recordStats counts a finished request in its route's statistics.
func (w *response) recordStats(m *routestats.Route, metrics *serverMetrics) {
	state := &w.state
	state.duration = time.Since(state.start)
	m.End(w.reportedStatus(), state.start, state.duration)
	if w.status == http.StatusGatewayTimeout {
		metrics.countRefusal(limitRequestTimeout)
	}
}

// servePreflight responds to a CORS preflight request if the API has a policy for it, and reports whether it did.
func (w *response) servePreflight(r *http.Request) bool {
	if w.cors == nil || !IsPreflight(r) {
		return false
	}
	if c, h := w.cors, w.Header(); c.allows(w.origin) { // a response without these headers denies the request
		h.Set("Access-Control-Allow-Methods", joinOrDefault(c.Methods, defaultCORSMethods))
		h.Set("Access-Control-Allow-Headers", joinOrDefault(c.Headers, defaultCORSHeaders))
		h.Set("Access-Control-Max-Age", strconv.Itoa(int(c.MaxAge/time.Second)))
	}
	w.WriteHeader(http.StatusNoContent)
	return true
}

// reportedStatus returns the HTTP status to show in metrics and logs. For a gRPC call, it is derived from the grpc-status.
func (w *response) reportedStatus() int {
	if s := w.state.grpc.httpStatus; s != 0 {
		return int(s)
	}
	return w.status
}

// endSampleBeforeStream stops recording a request's calls and duration before its response starts to stream. With middleware, a
// request has several nested writers, and recording stops in all of them.
func endSampleBeforeStream(w http.ResponseWriter) {
	for a := findWriter[*response](w); a != nil; a = findWriter[*response](a.ResponseWriter) {
		a.sampling.End(http.StatusOK)
	}
}

// requestState collects facts about a request, such as its route, caller and duration. They are traced and logged when the request
// ends.
type requestState struct {
	start time.Time
	// queueTime is how long the request had to wait because the node was overloaded. The field start is the time after that wait.
	queueTime time.Duration
	// duration is how long the request took. It is set when the route's handler returns, or at the very end if no route matched.
	duration time.Duration
	// bodyWait and responseWait are the parts of duration that were spent waiting for the client to send the body and to read the
	// response.
	bodyWait, responseWait time.Duration
	id                     string
	route                  string
	// hostNosniff and hostRequestID are the response headers that an application had set before the gateway replaced them.
	hostNosniff, hostRequestID []string
	// subject is the caller's ID, once the caller is authenticated.
	subject string
	// tenant is the ID of the tenant with which the request has reached a module's handler.
	tenant string
	// abortCode is set if the response was aborted. It is codeAborted, codePanicked or a code from SetAbortReason.
	abortCode string
	// reason explains a failure in a sentence. It is empty if the error code is explanation enough.
	reason string
	// denialCode is the error code with which the client's token was refused.
	denialCode string
	grpc       grpcResult
	// journal lists the request's calls to modules, and is nil unless Params.Recorder is set. span is the request's trace span, and is
	// nil unless the trace is recorded.
	journal *callctx.Journal
	span    trace.Span
	// log is the API's logger, for WriteProblem.
	log *slog.Logger
}

// The values of requestState.abortCode.
const (
	// codeAborted means that the client disconnected, or that the handler aborted the response on purpose.
	codeAborted = "aborted"
	// codePanicked means that the handler panicked after the response had begun.
	codePanicked = "panicked"
)

// logAttrs returns attrs, followed by the request's tenant if it has one. The context outside a module's middleware lacks the tenant.
func (s *requestState) logAttrs(attrs ...any) []any {
	if s.tenant != "" {
		return append(attrs, tenancy.LogKey, s.tenant)
	}
	return attrs
}

// setRoute stores the route's pattern and names the span after it. Naming the span after the path would create a name for every ID.
func (s *requestState) setRoute(method, route string) {
	s.route = route
	if s.span != nil {
		s.span.SetName(method + " " + route)
		s.span.SetAttributes(attribute.String("http.route", route))
	}
}

// requestStateOf returns the request state of a response, even if middleware has wrapped the writer. Outside of an API it returns a
// throwaway state, so callers need no nil check.
func requestStateOf(w http.ResponseWriter) *requestState {
	if a := findWriter[*response](w); a != nil {
		return &a.state
	}
	return &requestState{start: time.Now()}
}

// findWriter follows the Unwrap methods from w, and returns the first writer of type W. It returns the zero W if there is none.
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
