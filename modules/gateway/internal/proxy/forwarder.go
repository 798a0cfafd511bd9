package proxy

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http/httpguts"

	"holon/modules/gateway/internal/proxy/internal/http1"
	"holon/modules/gateway/internal/routes"
	"holon/transport/contract"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/peers/balance"
)

// forwarder sends the admitted requests of a route to its service, and copies the responses to the clients. For a gRPC call, a
// grpcCall does that with the forwarder's parts.
type forwarder struct {
	route      *routes.CompiledRoute
	service    *Service
	table      func() *routes.Table
	authorizer *authorizer
	rewriter   *requestRewriter
	errors     *failureReporter
	// proxy forwards the requests that the lightweight client in package http1 cannot send, such as streams and large uploads.
	proxy        *httputil.ReverseProxy
	unaryMethods unaryMethodSet
}

func (f *forwarder) newReverseProxy(log *slog.Logger) *httputil.ReverseProxy {
	p := &httputil.ReverseProxy{
		Rewrite: f.rewriter.rewrite, Transport: perRequestTransport{}, BufferPool: buffers, ErrorHandler: f.handleError, ModifyResponse: f.checkResponse,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	if f.route.Streams || f.route.ToHandler {
		p.FlushInterval = -1 // pass on each write at once
	}
	return p
}

// perRequestTransport is the http.RoundTripper that the gateway gives to httputil.ReverseProxy. It passes each request to a per-request
// RoundTripper in the request's context, which picks an instance and handles retries.
type perRequestTransport struct{}

func (perRequestTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return requestStateFrom(r.Context()).upstream.RoundTrip(r)
}

// serve forwards an admitted request and writes its response. Simple requests go through the lightweight client in package http1.
// Other requests go to a module's http.Handler in this process, or through httputil.ReverseProxy.
func (f *forwarder) serve(w *statusWriter, r *http.Request, st *requestState, body *requestBody) {
	st.begin(w, r, f.route, &upstreamRequest{service: f.service, repeatable: isSafeToRetry(f.route, r), body: body, clientCtx: r.Context(), isStream: isStream(f.route, r)})
	ctx, cancel := f.withCancellation(r, st)
	defer cancel()
	r = r.WithContext(context.WithValue(ctx, requestStateKey{}, st))
	st.in = r
	w.request = st
	completed := false
	defer func() {
		st.recordCallMetrics(w.status, nil)
		if !completed {
			f.errors.reportTruncatedResponse(w, r)
		}
	}()
	switch {
	case f.canUseHTTP1Client(r, body) && principalIsHeaderSafe(st.principal):
		st.upstream.fastPath = true
		f.forwardWithHTTP1Client(w, r, st)
	case !f.service.prefersLocalHandler() || !f.serveLocally(w, r, st):
		w.gatewayHeader = w.Header().Clone()
		f.forwardWithReverseProxy(w, r)
	}
	completed = true
	if tried := st.upstream.tried; isServerFailure(w.status) && len(tried) > 0 && !f.route.ToHandler {
		instance := "the instance at " + st.upstream.target.Host
		if _, version := st.upstream.instanceName(tried[len(tried)-1]); version != "" {
			instance += " (version " + version + ")"
		}
		httpapi.SetFailureReason(w, instance+" answered with this status: see the service's log")
	}
}

// isStream reports whether the response to r may last for hours.
func isStream(c *routes.CompiledRoute, r *http.Request) bool {
	return c.Streams || c.Upgrade && r.Header.Get("Upgrade") != ""
}

// isSafeToRetry reports whether r is safe to retry after an instance may have processed it. The route's settings list the safe methods.
// They may also allow requests with an Idempotency-Key. That is not the default, because the instances might not share the keys that
// they have seen.
func isSafeToRetry(c *routes.CompiledRoute, r *http.Request) bool {
	switch retry := c.Retry; {
	case retry.Off, r.Header.Get("Upgrade") != "":
		return false
	case slices.Contains(retry.Methods, r.Method):
		return true
	default:
		return retry.Keys && r.Header.Get("Idempotency-Key") != ""
	}
}

// withCancellation returns the context for the upstream request, and starts the route's timeout. The context ends when the upstream is
// silent for that long, or when the caller loses its authorization.
//
// Streams differ in two ways. The timeout applies only until the response begins, and the context also ends when the gateway shuts
// down.
func (f *forwarder) withCancellation(r *http.Request, st *requestState) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(r.Context())
	st.idleTimer = newIdleTimer(f.route.Timeout, cancel)
	if f.route.NoTimeout {
		st.idleTimer.stop()
	}
	stopOnDrain := func() bool { return true }
	if st.upstream.isStream {
		stopOnDrain = httpapi.OnDrain(r.Context(), func() { cancel(errGatewayStopping) })
	}
	stopReauthorizing := f.authorizer.reauthorize(r, st, cancel)
	if body := st.upstream.body; body != nil {
		body.idleTimer = st.idleTimer
	}
	return ctx, func() {
		stopOnDrain()
		stopReauthorizing()
		st.idleTimer.stop()
		cancel(nil)
	}
}

// canUseHTTP1Client reports whether the lightweight client in package http1 can send the request, which is true for most. Any body must
// be small and buffered. Streams, protocol upgrades and services with a TLS instance are excluded.
func (f *forwarder) canUseHTTP1Client(r *http.Request, body *requestBody) bool {
	return http1.Supported && f.service.snapshot.Load().allPlaintext && !f.route.Streams && r.Header["Upgrade"] == nil &&
		(body == nil || body.buffered && r.ContentLength > 0 && r.ContentLength <= http1.MaxBodySize)
}

// principalIsHeaderSafe reports whether the principal's fields are valid header values. Tokens of external issuers can contain any
// character. net/http's transport refuses an invalid value, but the client in package http1 would silently change it.
func principalIsHeaderSafe(principal contract.Principal) bool {
	return httpguts.ValidHeaderFieldValue(principal.Subject) && httpguts.ValidHeaderFieldValue(principal.Key) &&
		!slices.ContainsFunc(principal.Roles, isInvalidHeaderValue) && !slices.ContainsFunc(principal.Scopes, isInvalidHeaderValue)
}

func isInvalidHeaderValue(text string) bool { return !httpguts.ValidHeaderFieldValue(text) }

// forwardWithReverseProxy forwards a request with httputil.ReverseProxy, but keeps it from closing the client's body. Closing waits for
// the client's next bytes, which would hold back a response that ends before the upload does.
func (f *forwarder) forwardWithReverseProxy(w http.ResponseWriter, r *http.Request) {
	if r.Body != nil && r.Body != http.NoBody {
		r = new(*r)
		r.Body = io.NopCloser(r.Body)
	}
	f.proxy.ServeHTTP(w, r)
}

// forwardWithHTTP1Client forwards a request with the lightweight client in package http1, and copies the response back. It behaves like
// httputil.ReverseProxy, but starts no goroutine.
func (f *forwarder) forwardWithHTTP1Client(w *statusWriter, r *http.Request, st *requestState) {
	out := f.rewriter.outgoingRequest(r, r.Header) // no copy: the original headers are not needed again
	resp, err := st.upstream.RoundTrip(out)
	if err == nil {
		if err = f.checkResponse(resp); err != nil {
			_ = resp.Body.Close() // the response is discarded
		}
	}
	if err != nil {
		f.handleError(w, out, err)
		return
	}
	defer func() { _ = resp.Body.Close() }() // an error here cannot affect the client
	header := w.Header()
	adapter.RemoveHopByHop(resp.Header)
	delete(resp.Header, "Trailer") // net/http has parsed this header into resp.Trailer
	addHeaders(header, resp.Header)
	announced := len(resp.Trailer)
	if announced > 0 {
		header["Trailer"] = append(header["Trailer"], strings.Join(slices.Collect(maps.Keys(resp.Trailer)), ", "))
	}
	w.WriteHeader(resp.StatusCode)
	if err := copyResponseBody(w, resp); err != nil {
		panic(http.ErrAbortHandler) // a truncated response must not appear complete
	}
	if len(resp.Trailer) == 0 {
		return
	}
	_ = http.NewResponseController(w).Flush() // otherwise net/http might set Content-Length, which rules out trailers
	for name, values := range resp.Trailer {
		if len(resp.Trailer) != announced {
			name = http.TrailerPrefix + name
		}
		header[name] = append(header[name], values...)
	}
}

// addHeaders appends the values of from to those of to. It may share the slices of from, so the caller must not use them afterwards.
func addHeaders(to, from http.Header) {
	for name, values := range from {
		if existing := to[name]; len(existing) > 0 {
			values = append(existing[:len(existing):len(existing)], values...)
		}
		to[name] = values
	}
}

// copyResponseBody copies the response body to the client. A body of unknown length or an event stream may be produced gradually, so
// each chunk of it is flushed.
func copyResponseBody(w http.ResponseWriter, resp *http.Response) error {
	if resp.Body == http.NoBody {
		return nil
	}
	flushEachRead := resp.ContentLength < 0 || strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream")
	control := http.NewResponseController(w)
	buffer := buffers.Get()
	defer buffers.Put(buffer)
	for {
		if flushEachRead {
			if err := control.Flush(); err != nil {
				return err
			}
		}
		n, err := resp.Body.Read(buffer)
		if n > 0 {
			if _, err := w.Write(buffer[:n]); err != nil {
				return err
			}
		}
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// errUnrequestedUpgrade means that the upstream switched to a protocol that the client did not request.
var errUnrequestedUpgrade = errors.New("the upstream switched protocols although no upgrade was requested")

// errInvalidStatus means that the upstream responded with a status code below 100.
var errInvalidStatus = errors.New("the response has an invalid status code")

// checkResponse validates an upstream's response, and prepares it for the client with beginResponse. If it returns an error, the
// response must not reach the client.
func (f *forwarder) checkResponse(resp *http.Response) error {
	if resp.StatusCode < 100 {
		return errInvalidStatus // WriteHeader would panic
	}
	requested := resp.Request.Header.Get("Upgrade")
	if resp.StatusCode == http.StatusSwitchingProtocols && (requested == "" || !strings.EqualFold(resp.Header.Get("Upgrade"), requested)) {
		return errUnrequestedUpgrade
	}
	f.beginResponse(requestStateFrom(resp.Request.Context()), resp.StatusCode, resp.Header)
	return nil
}

// beginResponse runs just before a response is sent to the client. It frees the request's slot in the concurrency limit, and records
// the call for metrics. It then rewrites redirects, and removes the headers that only the gateway may set.
func (f *forwarder) beginResponse(st *requestState, code int, header http.Header) {
	st.stopStreamTimeout()
	st.releaseSlot(code)
	st.recordCallMetrics(code, header)
	if f.route.ToHandler {
		recordHandlerReport(&st.writer, f.route, header, true)
	}
	redirectRewriter{route: f.route, service: f.service, table: f.table, in: st.in, upstream: st.upstream.target, forwardedPrefix: st.forwardedPrefix}.rewriteHeaders(header)
	if _, present := header["X-Accel-Buffering"]; !present && !f.route.AsSent && strings.HasPrefix(header.Get("Content-Type"), "text/event-stream") {
		header.Set("X-Accel-Buffering", "no") // otherwise nginx would buffer the events
	}
	f.rewriter.dropGatewayHeaders(header)
}

// recordHandlerReport records the tenant that a module's handler reports in its response, and with usePattern also the pattern of its route.
func recordHandlerReport(w http.ResponseWriter, route *routes.CompiledRoute, response http.Header, usePattern bool) {
	if tenant := adapter.ReportedTenant(response); tenant != "" { // a shared module reports none, even if its rule has set one
		httpapi.SetTenant(w, tenant)
	}
	if !usePattern || !route.Implicit { // a route of the configuration keeps the name that the operator gave it
		return
	}
	// A pattern outside the module's prefix, such as /, could be mistaken for a route of another module.
	if pattern := route.Strip + adapter.RoutePattern(response); strings.HasPrefix(pattern, strings.TrimSuffix(route.Path, "{rest...}")) {
		httpapi.SetRoutePattern(w, pattern)
	}
}

// handleError writes the error response for a request that could not be forwarded. The exception is errServeLocally, for which it
// calls the module's http.Handler in this process instead.
func (f *forwarder) handleError(w http.ResponseWriter, r *http.Request, err error) {
	if errors.Is(err, errServeLocally) {
		st := requestStateFrom(r.Context())
		if f.serveLocally(w.(*statusWriter), st.in, st) {
			return
		}
		err = st.upstream.countLocalRefusal()
		if err == nil { // start over, which waits for a handler that has just stopped
			f.forwardWithReverseProxy(w, st.in)
			return
		}
	}
	f.errors.write(w, r, err)
}

// requestState is the state of one proxied request. It travels in the request's context, where the callbacks of httputil.ReverseProxy
// and the dialers find it.
type requestState struct {
	principal contract.Principal
	// tenantAccess is nil unless the route leads to a handler module with a rule for tenants.
	tenantAccess *httpapi.TenantAccess
	requestID    string
	upstream     *upstreamRequest
	idleTimer    *idleTimer
	// direct is true if a handler in this process may run on the request's own goroutine; see directWriter.
	direct bool
	// in is the client's request.
	in     *http.Request
	writer statusWriter
	// forwardedPrefix is the X-Forwarded-Prefix that was sent upstream.
	forwardedPrefix string
	// leaveLimiter frees the request's slot in the concurrency limit. releaseSlot calls it once.
	leaveLimiter func(httpStatus int)
	slotReleased atomic.Bool
	// endCallRecord records the duration and the result of a call to a module's http.Handler. It is nil if the request goes to an
	// external service.
	endCallRecord func(remote bool, httpStatus int, response http.Header)
}

type requestStateKey struct{}

// requestStateFrom returns the state that the forwarder has put into ctx. It panics for any other context.
func requestStateFrom(ctx context.Context) *requestState {
	return ctx.Value(requestStateKey{}).(*requestState)
}

// begin prepares an admitted request for its upstream, and counts it toward the service's retry budget.
func (st *requestState) begin(w http.ResponseWriter, r *http.Request, route *routes.CompiledRoute, upstream *upstreamRequest) {
	st.in = r
	st.requestID = w.Header().Get(httpapi.RequestIDHeader)
	st.upstream = upstream
	upstream.service.budget.Earn()
	if !route.AsSent {
		w.Header().Del("X-Content-Type-Options") // the upstream decides this header for its own responses
	}
	if route.ToHandler {
		st.upstream.remoteAddr = r.RemoteAddr
		st.upstream.maxWait = min(balance.MaxWait, route.Timeout/2)
		st.endCallRecord = adapter.RecordCall(r, route.Service)
	}
}

// releaseSlot frees the request's slot in the concurrency limit, and reports the status to the limiter. Only its first call counts.
func (st *requestState) releaseSlot(httpStatus int) {
	if !st.slotReleased.Swap(true) {
		st.leaveLimiter(httpStatus)
	}
}

// recordCallMetrics records the result of a call to a module's http.Handler, for the request's metrics. response is nil if the handler
// did not respond.
func (st *requestState) recordCallMetrics(httpStatus int, response http.Header) {
	if st.endCallRecord != nil {
		st.endCallRecord(st.upstream.target != nil || !st.upstream.service.prefersLocalHandler(), httpStatus, response)
	}
}

// stopStreamTimeout turns the timeout off if the request is a stream. For a stream, the timeout applies only until the response
// begins.
func (st *requestState) stopStreamTimeout() {
	if st.upstream.isStream {
		st.idleTimer.stop()
	}
}

// IdleTimeout returns how long the request's connection may stay idle afterwards. It implements http1.Options.
func (st *requestState) IdleTimeout() time.Duration {
	return st.upstream.service.keepAlive.idleTimeout()
}

// Repeatable reports whether the request is safe to send again after the upstream may have received it. It implements http1.Options.
func (st *requestState) Repeatable() bool { return st.upstream.repeatable }

// Interim implements http1.Options. It sends a 1xx response to the client, and then restores the gateway's own headers for the final
// response.
func (st *requestState) Interim(interim *http.Response) {
	w := &st.writer
	h := w.Header()
	gatewayHeader := maps.Clone(h)
	adapter.RemoveHopByHop(interim.Header)
	addHeaders(h, interim.Header)
	w.WriteHeader(interim.StatusCode)
	clear(h)
	maps.Copy(h, gatewayHeader)
}

// statusWriter wraps the client's ResponseWriter to record the response status. It also restores the gateway's headers after a 1xx
// response. The status that package web records may come too late for the proxy, because the conversion of error formats can delay a
// response.
type statusWriter struct {
	http.ResponseWriter
	status int
	// gatewayHeader holds the headers that the gateway has set. httputil.ReverseProxy clears the header map after each 1xx response,
	// so WriteHeader restores them.
	gatewayHeader http.Header
	headerCleared bool
	request       *requestState
}

func (w *statusWriter) WriteHeader(code int) {
	if code < http.StatusOK {
		w.request.idleTimer.restart()
		w.headerCleared = true
	}
	if code == http.StatusContinue {
		if w.request.upstream.service.handlerModule != nil {
			adapter.ClearDeadline(w, w.request.in)
		}
		return // the gateway sends its own 100 Continue
	}
	if h := w.Header(); code >= 200 || code == http.StatusSwitchingProtocols {
		for name, values := range w.gatewayHeader {
			if w.headerCleared {
				h[name] = slices.Concat(values, h[name])
			}
		}
	} else {
		for name := range h {
			if strings.HasPrefix(name, holonHeaderPrefix) {
				delete(h, name)
			}
		}
	}
	if w.status < 200 {
		w.status = code
	}
	if _, present := w.Header()["Content-Type"]; !present {
		w.Header()["Content-Type"] = nil // keeps net/http from guessing a type that the upstream did not send
	}
	w.ResponseWriter.WriteHeader(code)
}

func (w *statusWriter) Write(p []byte) (int, error) {
	if w.status == 0 {
		w.status = http.StatusOK
	}
	return w.ResponseWriter.Write(p)
}

// Hijack records the switch of protocols as status 101.
func (w *statusWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.status = http.StatusSwitchingProtocols
	}
	return c, rw, err
}

// Unwrap lets http.ResponseController find the connection.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// buffers is the pool of the buffers through which response bodies are copied.
var buffers = &bufferPool{sync.Pool{New: func() any { return new(make([]byte, copyBufferSize)) }}}

// bufferPool reuses the buffers through which httputil.ReverseProxy copies response bodies.
type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte { return *b.pool.Get().(*[]byte) }

func (b *bufferPool) Put(p []byte) { b.pool.Put(&p) }
