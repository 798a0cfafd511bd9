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
	"time"

	"golang.org/x/net/http/httpguts"

	"holon/modules/gateway/internal/proxy/internal/http1"
	"holon/modules/gateway/internal/routes"
	"holon/transport/adapter"
	"holon/transport/balance"
	"holon/transport/contract"
	"holon/transport/web"
)

// forwarder sends the admitted HTTP requests of a route to its service, and copies the responses to the clients.
type forwarder struct {
	route      *routes.Compiled
	service    *Service
	table      func() *routes.Table
	authorizer *authorizer
	rewriter   *rewriter
	errors     *errorWriter
	// proxy serves the requests that cannot take the fast path.
	proxy *httputil.ReverseProxy
}

func (f *forwarder) newReverseProxy(log *slog.Logger) *httputil.ReverseProxy {
	p := &httputil.ReverseProxy{
		Rewrite: f.rewriter.rewrite, Transport: contextTransport{}, BufferPool: buffers, ErrorHandler: f.handleError, ModifyResponse: f.checkResponse,
		ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	if f.route.Streams || f.route.ToHandler {
		p.FlushInterval = -1 // what a handler flushes goes on
	}
	return p
}

// contextTransport finds the trip of a request.
type contextTransport struct{}

func (contextTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	return requestStateFrom(r.Context()).upstream.RoundTrip(r)
}

// serve lets the request go and brings its answer back.
func (f *forwarder) serve(w *statusWriter, r *http.Request, st *requestState, body *requestBody) {
	st.requestID = w.Header().Get(web.RequestIDHeader)
	st.upstream = &upstreamRequest{service: f.service, repeatable: isRepeatable(f.route, r), body: body, clientCtx: r.Context(), isStream: isStream(f.route, r), remoteAddr: r.RemoteAddr}
	if f.route.ToHandler {
		st.upstream.maxWait = min(balance.MaxWait, f.route.Timeout/2)
		st.endCallRecord = adapter.Measure(r, f.route.Service)
	}
	f.service.budget.Earn()
	ctx, cancel := f.withCancellation(r, st)
	defer cancel()
	r = r.WithContext(context.WithValue(ctx, requestStateKey{}, st))
	st.in, st.writer, w.idleTimer = r, w, st.idleTimer
	completed := false
	defer func() {
		st.recordCall(w.status, nil)
		if !completed {
			f.errors.reportTruncated(w, r)
		}
	}()
	switch {
	case f.canUseFastPath(r, body) && fitsInHeaders(st.principal):
		st.upstream.fastPath = true
		f.forwardFast(w, r, st)
	case !f.service.prefersLocal() || !f.serveLocally(w, r, st):
		w.gatewayHeader = w.Header().Clone()
		f.proxy.ServeHTTP(w, r)
	}
	completed = true
	if tried := st.upstream.tried; isServerFailure(w.status) && len(tried) > 0 && !f.route.ToHandler {
		instance := "the instance at " + st.upstream.target.Host
		if _, version := st.upstream.instanceName(tried[len(tried)-1]); version != "" {
			instance += " (version " + version + ")"
		}
		web.Explain(w, instance+" answered with this status: see the service's log")
	}
}

// isStream reports whether the answer to a request may go on for hours.
func isStream(c *routes.Compiled, r *http.Request) bool {
	return (c.Streams || c.Upgrade && r.Header.Get("Upgrade") != "") && !web.Preflight(r)
}

// isRepeatable reports whether a request may be made again when it is not known what came of it. An Idempotency-Key is a word between
// the client and the service: the gateway cannot know that the second instance has heard of what the first has done.
func isRepeatable(c *routes.Compiled, r *http.Request) bool {
	switch retry := c.Retry; {
	case retry.Off, r.Header.Get("Upgrade") != "":
		return false
	case slices.Contains(retry.Methods, r.Method):
		return true
	default:
		return retry.Keys && r.Header.Get("Idempotency-Key") != ""
	}
}

// withCancellation has the answer begin in time, counted from when the request has been sent, and not be silent for longer than that. One that
// streams only has to begin. Whatever lasts ends when its caller may not ask any more.
func (f *forwarder) withCancellation(r *http.Request, st *requestState) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(r.Context())
	st.idleTimer = newIdleTimer(f.route.Timeout, cancel)
	stopOnDrain := func() bool { return true }
	if st.upstream.isStream {
		stopOnDrain = web.OnLeaving(r.Context(), func() { cancel(errGatewayStopping) })
	}
	stopReauthorizing := f.authorizer.reauthorize(r, cancel)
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

// canUseFastPath reports whether a request can go by a wire, as most can: all of it is there, and what comes back is one answer.
func (f *forwarder) canUseFastPath(r *http.Request, body *requestBody) bool {
	return http1.Supported && f.service.snapshot.Load().allPlaintext && !f.route.Streams && r.Header["Upgrade"] == nil &&
		(body == nil || body.buffered && r.ContentLength > 0 && r.ContentLength <= http1.MaxBodySize)
}

// fitsInHeaders reports whether headers can say who asks. Other issuers put into tokens what they like; net/http's transport sends no request
// where they cannot, and a wire would say something else.
func fitsInHeaders(principal contract.Principal) bool {
	return httpguts.ValidHeaderFieldValue(principal.Subject) && httpguts.ValidHeaderFieldValue(principal.Key) &&
		!slices.ContainsFunc(principal.Roles, isInvalidHeaderValue) && !slices.ContainsFunc(principal.Scopes, isInvalidHeaderValue)
}

func isInvalidHeaderValue(text string) bool { return !httpguts.ValidHeaderFieldValue(text) }

// forwardFast does for a plain request what httputil.ReverseProxy does for the others, without a goroutine of its own.
func (f *forwarder) forwardFast(w *statusWriter, r *http.Request, st *requestState) {
	out := f.rewriter.outgoingRequest(r, r.Header) // nobody needs them as they came any more
	resp, err := st.upstream.RoundTrip(out)
	if err == nil {
		if err = f.checkResponse(resp); err != nil {
			_ = resp.Body.Close() // nobody wants it
		}
	}
	if err != nil {
		f.handleError(w, out, err)
		return
	}
	defer func() { _ = resp.Body.Close() }() // all that matters of it has been read
	header := w.Header()
	adapter.DropHop(resp.Header)
	delete(resp.Header, "Trailer") // net/http has read it
	addHeaders(header, resp.Header)
	announced := len(resp.Trailer)
	if announced > 0 {
		header["Trailer"] = append(header["Trailer"], strings.Join(slices.Collect(maps.Keys(resp.Trailer)), ", "))
	}
	w.WriteHeader(resp.StatusCode)
	if err := copyResponseBody(w, resp); err != nil {
		panic(http.ErrAbortHandler) // half an answer must not look whole
	}
	if len(resp.Trailer) == 0 {
		return
	}
	_ = http.NewResponseController(w).Flush() // else net/http could give the answer a length, and then it has no trailers
	for name, values := range resp.Trailer {
		if len(resp.Trailer) != announced {
			name = http.TrailerPrefix + name
		}
		header[name] = append(header[name], values...)
	}
}

// addHeaders adds headers that nobody else uses.
func addHeaders(to, from http.Header) {
	for name, values := range from {
		if existing := to[name]; len(existing) > 0 {
			values = append(existing[:len(existing):len(existing)], values...)
		}
		to[name] = values
	}
}

// copyResponseBody copies the body of an answer. What has no length may be made while it is sent, so the client gets each piece when it comes.
func copyResponseBody(w *statusWriter, resp *http.Response) error {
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

// errUnrequestedUpgrade says that an upstream changed to a protocol that nobody had asked for.
var errUnrequestedUpgrade = errors.New("the upstream switched protocols although no upgrade was requested")

// errInvalidStatus says that an upstream answered with a status that none can have.
var errInvalidStatus = errors.New("the response has an invalid status code")

// checkResponse looks at an answer before it is passed on.
func (f *forwarder) checkResponse(resp *http.Response) error {
	if resp.StatusCode < 100 {
		return errInvalidStatus // net/http would panic
	}
	requested := resp.Request.Header.Get("Upgrade")
	if resp.StatusCode == http.StatusSwitchingProtocols && (requested == "" || !strings.EqualFold(resp.Header.Get("Upgrade"), requested)) {
		return errUnrequestedUpgrade
	}
	f.beginResponse(requestStateFrom(resp.Request.Context()), resp.StatusCode, resp.Header)
	return nil
}

// beginResponse notes that an answer has begun, and takes out of its headers what is the gateway's to say.
func (f *forwarder) beginResponse(st *requestState, code int, header http.Header) {
	st.stopStreamTimeout()
	st.releaseSlot(code)
	st.recordCall(code, header)
	redirectRewriter{route: f.route, service: f.service, table: f.table, in: st.in, upstream: st.upstream.target, forwardedPrefix: st.forwardedPrefix}.rewriteHeaders(header)
	if _, present := header["X-Accel-Buffering"]; !present && strings.HasPrefix(header.Get("Content-Type"), "text/event-stream") {
		header.Set("X-Accel-Buffering", "no") // nginx would keep the events until there are many
	}
	f.rewriter.dropGatewayHeaders(header)
}

// maxLocalRefusals is how often a handler of this process may refuse a request although it serves. One that has restarted in
// that moment takes it the next time; one that has no room refuses each time.
const maxLocalRefusals = 5

// handleError answers in the place of the upstream. What that said is not passed on.
func (f *forwarder) handleError(w http.ResponseWriter, r *http.Request, err error) {
	if errors.Is(err, errServeLocally) {
		st := requestStateFrom(r.Context())
		if f.serveLocally(w.(*statusWriter), st.in, st) {
			return
		}
		if f.service.servesLocally() {
			st.upstream.localRefusals++
		}
		if st.upstream.localRefusals < maxLocalRefusals { // a handler that has just stopped is waited for again
			f.proxy.ServeHTTP(w, st.in)
			return
		}
		err = &noInstanceError{}
	}
	f.errors.write(w, r, err)
}

// requestState is what a request has on its way, under its context.
type requestState struct {
	principal contract.Principal
	requestID string
	upstream  *upstreamRequest
	idleTimer *idleTimer
	// in is the request as it came.
	in     *http.Request
	writer *statusWriter
	// forwardedPrefix is what the service is told in X-Forwarded-Prefix.
	forwardedPrefix string
	// releaseSlot says how the answer began: the request takes no place any more.
	releaseSlot func(httpStatus int)
	// endCallRecord ends the request's call of a module's handler. It is nil for other services.
	endCallRecord func(remote bool, httpStatus int, response http.Header)
}

type requestStateKey struct{}

// requestStateFrom is set by ServeHTTP for all that happens to the request.
func requestStateFrom(ctx context.Context) *requestState {
	return ctx.Value(requestStateKey{}).(*requestState)
}

// recordCall notes the call of a module's handler in the request's journal. The header is nil if the handler gave no response.
func (st *requestState) recordCall(httpStatus int, response http.Header) {
	if st.endCallRecord != nil {
		st.endCallRecord(st.upstream.target != nil || !st.upstream.service.prefersLocal(), httpStatus, response)
	}
}

// stopStreamTimeout stops the timeout of a stream, whose response only has to begin in time.
func (st *requestState) stopStreamTimeout() {
	if st.upstream.isStream {
		st.idleTimer.stop()
	}
}

// IdleTimeout implements http1.Options.
func (st *requestState) IdleTimeout() time.Duration {
	return st.upstream.service.keepAlive.idleTimeout()
}

// Repeatable implements http1.Options.
func (st *requestState) Repeatable() bool { return st.upstream.repeatable }

// Interim passes on a provisional answer. What the gateway says stays for the one that follows.
func (st *requestState) Interim(interim *http.Response) {
	w := st.writer
	h := w.Header()
	gatewayHeader := maps.Clone(h)
	adapter.DropHop(interim.Header)
	addHeaders(h, interim.Header)
	w.WriteHeader(interim.StatusCode)
	clear(h)
	maps.Copy(h, gatewayHeader)
}

// statusWriter knows the status of an answer.
type statusWriter struct {
	http.ResponseWriter
	status int
	// gatewayHeader is what the gateway says: the proxy forgets it behind each provisional answer.
	gatewayHeader http.Header
	// idleTimer is the service's: an interim response restarts it.
	idleTimer *idleTimer
}

func (w *statusWriter) WriteHeader(code int) {
	if code < http.StatusOK {
		w.idleTimer.restart()
	}
	if code == http.StatusContinue {
		return // the gateway has told the client
	}
	if h := w.Header(); code >= 200 || code == http.StatusSwitchingProtocols {
		for name, values := range w.gatewayHeader {
			if _, kept := h[name]; !kept {
				h[name] = values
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
		w.Header()["Content-Type"] = nil // the server would guess one, where the upstream has said none
	}
	w.ResponseWriter.WriteHeader(code)
}

func (w *statusWriter) Write(p []byte) (int, error) {
	if w.status == 0 {
		w.status = http.StatusOK
	}
	return w.ResponseWriter.Write(p)
}

// Hijack hands the connection over to another protocol.
func (w *statusWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.status = http.StatusSwitchingProtocols
	}
	return c, rw, err
}

// Unwrap lets http.ResponseController find the connection.
func (w *statusWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// buffers has the buffers through which response bodies are copied.
var buffers = &bufferPool{sync.Pool{New: func() any { return new(make([]byte, copyBufferSize)) }}}

// bufferPool implements httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte { return *b.pool.Get().(*[]byte) }

func (b *bufferPool) Put(p []byte) { b.pool.Put(&p) }
