package proxy

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// serveLocally serves a request with the module's http.Handler in this process. It returns false, and writes nothing, if the handler
// does not accept the request. The handler sees the same request as it would on another node. It runs in its own goroutine, so that
// the client gets a timeout response even if the handler ignores its context. A direct request is the exception.
func (f *forwarder) serveLocally(w *statusWriter, r *http.Request, st *requestState) bool {
	out := asServerRequest(f.rewriter.outgoingRequest(r, r.Header.Clone()))
	if st.direct {
		return directWriter{w.ResponseWriter, f, st}.serve(out)
	}
	writer := &localResponseWriter{forwarder: f, request: st, client: w.ResponseWriter, header: make(http.Header)}
	var bodyErr chan error // stays nil for a request without a body
	if body := st.upstream.body; body != nil {
		body.attachTo(out)
		bodyErr = make(chan error, 1)
		localBody := &localRequestBody{source: out.Body, readErr: bodyErr, writer: writer}
		defer localBody.closed.Store(true)
		out.Body = localBody
	}
	type handlerResult struct {
		served   bool
		panicked any
		// late is the cause of the request's cancellation, if the request was canceled or timed out before the handler returned.
		// Otherwise it is nil.
		late error
	}
	ended := make(chan handlerResult, 1)
	go func() { // Adapter.Wait waits for the handler
		growStack()
		var res handlerResult
		defer func() {
			res.panicked, res.late = recover(), context.Cause(r.Context())
			ended <- res
		}()
		res.served = true // stays true if the handler panics
		res.served = f.service.handlerModule.handlers.ServeLocal(writer, out, f.service.handlerModule.name)
	}()
	var err error
	select {
	case res := <-ended:
		if !res.served {
			return false
		}
		select {
		case err = <-bodyErr: // a response to a truncated request body must not be sent
		default:
			if res.panicked == nil && res.late == nil {
				writer.finish()
				if conn, ok := writer.hijacked.(*watchedConn); ok {
					conn.awaitClose(r.Context())
				}
				return true
			}
			err = cmp.Or(res.late, errUpstreamFailed)
		}
	case err = <-bodyErr:
	case <-r.Context().Done():
		err = context.Cause(r.Context())
	}
	if accessRevokedCause(r.Context()) != nil || st.tenantAccess != nil { // nothing would check the membership from here on
		writer.closeHijackedConn()
	}
	if w.status = writer.disconnectFromClient(); w.status != 0 {
		panic(http.ErrAbortHandler) // a truncated response must not appear complete
	}
	f.errors.write(w, r, err)
	return true
}

// asServerRequest returns a copy of an outgoing request, as the server of another node would parse it. The copy shares its headers.
func asServerRequest(out *http.Request) *http.Request {
	in := *out
	in.RequestURI = out.URL.RequestURI()
	if u, err := url.ParseRequestURI(in.RequestURI); err == nil {
		in.URL = u
	}
	if agent := in.Header["User-Agent"]; len(agent) == 1 && agent[0] == "" {
		in.Header.Del("User-Agent")
	}
	return &in
}

// growStack gives a new goroutine a stack of 16 KiB, which a handler with a query needs. The runtime would otherwise copy the stack
// two or three times in the middle of each request, which took a seventh of the CPU time of a simple read.
//
//go:noinline
func growStack() {
	var frame [10 << 10]byte
	runtime.KeepAlive(&frame)
}

// localResponseWriter is the ResponseWriter of a handler in this process. It writes to the client until the request is abandoned, and
// rejects writes after that. It buffers the start of a response, so that the gateway can still replace the response with an error.
type localResponseWriter struct {
	forwarder *forwarder
	request   *requestState
	client    http.ResponseWriter
	// header is the header map that the module's handler writes to. The gateway copies it when the response starts.
	header http.Header

	mu     sync.Mutex
	status int
	// pendingHeader and pendingBody hold a response that has started but was not sent yet. At all other times pendingHeader is nil.
	pendingHeader http.Header
	pendingBody   []byte
	detached      bool
	// hijacked is the client's connection if the handler has hijacked it.
	hijacked net.Conn
}

// maxPendingBody is how many bytes of a response are buffered until the handler flushes or returns. On another node, net/http buffers
// the same amount.
const maxPendingBody = 2 << 10

// isAbandoned reports whether the response is no longer wanted. It checks the context too, because a handler may see its context end
// before serveLocally has called disconnectFromClient. The caller holds mu.
func (w *localResponseWriter) isAbandoned() bool {
	return w.detached || w.request.in.Context().Err() != nil
}

func (w *localResponseWriter) Header() http.Header { return w.header }

// WriteHeader sends a 1xx response at once, and buffers a final one.
func (w *localResponseWriter) WriteHeader(code int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isAbandoned() || w.status != 0 {
		return
	}
	if code < 200 && code != http.StatusSwitchingProtocols {
		w.write1xxResponse(code)
		return
	}
	w.startResponse(code)
}

// write1xxResponse sends a 1xx response, and then restores the gateway's own headers. The caller holds mu.
func (w *localResponseWriter) write1xxResponse(code int) {
	w.request.idleTimer.restart()
	if code == http.StatusContinue {
		return // the gateway sends its own 100 Continue
	}
	h := w.client.Header()
	gatewayHeader := h.Clone()
	defer func() { // deferred, because net/http panics on an invalid status
		clear(h)
		maps.Copy(h, gatewayHeader)
	}()
	w.mergeHeader(w.header.Clone())
	w.client.WriteHeader(code)
}

// startResponse records the response's status and headers, which the handler cannot change afterwards. The caller holds mu.
func (w *localResponseWriter) startResponse(code int) {
	w.status, w.pendingHeader = code, w.header.Clone()
	if w.request.upstream.isStream || code < 200 || code > 599 {
		w.sendBufferedResponse() // this stops a stream's timeout, and lets net/http handle an unusual status at once
	}
}

// sendBufferedResponse sends the buffered part of the response to the client. The caller holds mu.
func (w *localResponseWriter) sendBufferedResponse() {
	if w.status == 0 {
		w.startResponse(http.StatusOK)
	}
	header := w.pendingHeader
	if header == nil {
		return
	}
	w.pendingHeader = nil
	w.forwarder.beginResponse(w.request, w.status, header)
	w.mergeHeader(header)
	w.client.WriteHeader(w.status)
	if len(w.pendingBody) > 0 {
		_, _ = w.client.Write(w.pendingBody) // the write is buffered, so an error shows at the flush
	}
}

// canBuffer reports whether a write of the given size can be buffered instead of sent to the client. A write that net/http might
// reject is never buffered, because the handler must receive that error.
func (w *localResponseWriter) canBuffer(size int) bool {
	return w.pendingHeader != nil && len(w.pendingBody)+size <= maxPendingBody && w.pendingHeader["Content-Length"] == nil &&
		w.status != http.StatusNoContent && w.status != http.StatusNotModified
}

// mergeHeader adds the handler's headers to those that the gateway has set.
func (w *localResponseWriter) mergeHeader(header http.Header) {
	h := w.client.Header()
	for name, values := range header {
		switch {
		case len(values) > 0 && h[name] == nil:
			h[name] = values // header is a copy, which nothing else uses
		case len(values) > 0:
			h[name] = append(h[name], values...)
		case name == "Content-Type":
			h[name] = nil // the handler wants no Content-Type, not even a guessed one
		}
	}
}

// Write starts the response with status 200 if it has not started yet.
func (w *localResponseWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isAbandoned() {
		return 0, http.ErrHandlerTimeout
	}
	if w.status == 0 {
		w.startResponse(http.StatusOK)
	}
	w.request.idleTimer.pause()
	defer w.request.idleTimer.resume()
	if w.canBuffer(len(p)) {
		w.pendingBody = append(w.pendingBody, p...)
		return len(p), nil
	}
	w.sendBufferedResponse()
	return w.client.Write(p)
}

// FlushError sends the buffered response and flushes the client's connection.
func (w *localResponseWriter) FlushError() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isAbandoned() {
		return http.ErrHandlerTimeout
	}
	w.sendBufferedResponse()
	w.request.idleTimer.pause()
	defer w.request.idleTimer.resume()
	return http.NewResponseController(w.client).Flush()
}

// SetWriteDeadline sets the deadline on the client's connection.
func (w *localResponseWriter) SetWriteDeadline(t time.Time) error {
	return w.setDeadline((*http.ResponseController).SetWriteDeadline, t)
}

// SetReadDeadline sets the deadline on the client's connection, unless the whole body has arrived.
func (w *localResponseWriter) SetReadDeadline(t time.Time) error {
	if body := w.request.upstream.body; body == nil || body.buffered {
		return nil
	}
	return w.setDeadline((*http.ResponseController).SetReadDeadline, t)
}

func (w *localResponseWriter) setDeadline(set func(*http.ResponseController, time.Time) error, t time.Time) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isAbandoned() {
		return http.ErrHandlerTimeout
	}
	return set(http.NewResponseController(w.client), t)
}

// Hijack gives the client's connection to the handler.
func (w *localResponseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isAbandoned() {
		return nil, nil, http.ErrHandlerTimeout
	}
	if w.status != 0 {
		w.sendBufferedResponse()
	}
	w.request.recordCallMetrics(http.StatusSwitchingProtocols, nil)
	c, rw, err := http.NewResponseController(w.client).Hijack()
	if err == nil {
		if w.request.tenantAccess != nil {
			c = newWatchedConn(c)
		}
		w.hijacked = c
		w.status = http.StatusSwitchingProtocols
		w.request.stopStreamTimeout()
		w.request.releaseSlot(w.status)
	}
	return c, rw, err
}

// finish completes the response after the handler has returned. It sends 200 if the handler wrote nothing, and copies the trailers.
func (w *localResponseWriter) finish() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sendBufferedResponse()
	if w.status == http.StatusSwitchingProtocols {
		return
	}
	h := w.client.Header()
	for _, line := range w.header["Trailer"] {
		for name := range strings.SplitSeq(line, ",") {
			name = http.CanonicalHeaderKey(strings.TrimSpace(name))
			if values := w.header[name]; len(values) > 0 {
				h[name] = values
			}
		}
	}
	for name, values := range w.header {
		if strings.HasPrefix(name, http.TrailerPrefix) {
			h[name] = values
		}
	}
	w.detached = true
}

// closeHijackedConn closes the connection if the handler has hijacked it. Such a handler may ignore its context.
func (w *localResponseWriter) closeHijackedConn() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hijacked != nil {
		_ = w.hijacked.Close() // the handler may have closed it already
	}
}

// disconnectFromClient keeps further output of the handler from reaching the client. It returns the status that the client has
// received, or 0 if none was sent.
func (w *localResponseWriter) disconnectFromClient() (sentStatus int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.detached = true
	if w.pendingHeader != nil {
		return 0
	}
	return w.status
}

// localRequestBody is the request body for a handler in this process. It guards the client's body against a handler that still reads
// after the request has ended.
type localRequestBody struct {
	source io.Reader
	// These fields handle a failure to read the client's body. readErr receives the first such error, which the gateway reports to the
	// client. Read then disconnects writer to discard the handler's further output, because the handler saw only a truncated body.
	readErr chan error
	writer  *localResponseWriter
	closed  atomic.Bool
}

func (b *localRequestBody) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.source.Read(p)
	if err != nil && err != io.EOF {
		b.writer.disconnectFromClient()
		select {
		case b.readErr <- err:
		default:
		}
		err = io.ErrUnexpectedEOF // the error that a handler on another node would see
	}
	return n, err
}

// Close leaves the client's body open. The server deals with its remainder, and interrupts a blocked Read.
func (b *localRequestBody) Close() error {
	b.closed.Store(true)
	return nil
}
