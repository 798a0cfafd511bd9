package adapter

import (
	"bufio"
	"cmp"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"

	"holon/transport/runtime/calls/calltree"
	"holon/transport/runtime/http/httpchain"
)

// responseWriter is the http.ResponseWriter that a module's handler gets. It removes headers that a handler may not send.
//
// It also rejects writes after the handler has returned. A late write from a goroutine of the handler could otherwise end up in
// another request's response.
type responseWriter struct {
	deadlines
	tenantRecheck

	inner    http.ResponseWriter
	original *original
	// request is the request that the handler gets. An http.ServeMux stores the matching pattern in it.
	request *http.Request
	// upgradeProtocol is the value of the request's Upgrade header, or "" if it has none.
	upgradeProtocol string
	// gatewayConn is the request's connection. It is nil if the gateway is in this process.
	gatewayConn *gatewayConn
	// measurement records the handler's calls to modules, if the gateway has requested a report of them.
	measurement calltree.Recorder
	// tenant is the ID of the request's tenant, or nil if it has none. A middleware may run the handler in another goroutine.
	tenant       atomic.Pointer[string]
	trailersOnly trailersOnly

	mu sync.Mutex
	// status is 0 until the final header has been written. finished is true once the handler has returned.
	status   int
	finished bool
	// hijackedConn is the connection that Hijack has returned, if any.
	hijackedConn net.Conn
}

// Header returns the response's headers. The handler may change them until the response begins.
func (w *responseWriter) Header() http.Header {
	h := w.inner.Header()
	if w.original.IsCall {
		w.trailersOnly.observeHeader(h)
	}
	return h
}

// WriteHeader sends the status and the headers, except for those that a handler may not send.
func (w *responseWriter) WriteHeader(code int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.isAborted() {
		w.writeHeaderLocked(code)
	}
}

// writeHeaderLocked sends the status and the headers, like WriteHeader. The caller holds w.mu.
func (w *responseWriter) writeHeaderLocked(code int) {
	if w.finished {
		return
	}
	if w.status != 0 {
		w.inner.WriteHeader(code) // net/http logs the superfluous call
		return
	}
	if code == http.StatusSwitchingProtocols && (w.upgradeProtocol == "" || !strings.EqualFold(w.upgradeProtocol, w.Header().Get("Upgrade"))) {
		code = http.StatusInternalServerError // the client has not requested that protocol
	}
	w.trailersOnly.beginResponse(w.Header())
	w.removeForbiddenHeaders(code)
	if code >= 200 || code == http.StatusSwitchingProtocols {
		w.status = code
		w.hasBegun.Store(true)
		w.addCallReportHeader()
	}
	w.inner.WriteHeader(code)
}

// removeForbiddenHeaders removes the X-Holon- headers from the response, and the hop-by-hop headers unless the response is an upgrade or
// the handler has AsSent. If the peer is no longer trusted, it adds "Connection: close". It keeps or adds the headers with the request's
// pattern and tenant.
func (w *responseWriter) removeForbiddenHeaders(code int) {
	h := w.Header()
	if code != http.StatusSwitchingProtocols && !w.original.AsSent {
		RemoveHopByHop(h)
	}
	if code >= http.StatusOK && w.gatewayConn != nil && w.gatewayConn.distrusted.Load() {
		h.Set("Connection", "close")
	}
	pattern := cmp.Or(h.Get(headerRoute), w.request.Pattern)
	for name := range h {
		if strings.HasPrefix(http.CanonicalHeaderKey(name), HeaderPrefix) {
			delete(h, name)
		}
	}
	if pattern != "" && code >= http.StatusOK {
		h.Set(headerRoute, pattern)
	}
	if tenant := w.tenant.Load(); tenant != nil && code >= http.StatusOK {
		h.Set(headerTenant, url.QueryEscape(*tenant))
	}
}

// Write writes to the body. It first sends status 200 if the handler has not sent a status.
func (w *responseWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.finished || w.isAborted() {
		return 0, http.ErrHandlerTimeout
	}
	if w.status == 0 {
		w.writeHeaderLocked(http.StatusOK)
	}
	return w.inner.Write(p)
}

// FlushError sends the buffered part of the response.
func (w *responseWriter) FlushError() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.finished || w.isAborted() {
		return http.ErrHandlerTimeout
	}
	if w.status == 0 {
		if w.trailersOnly.skipFlush(w.inner.Header()) {
			return nil
		}
		w.writeHeaderLocked(http.StatusOK)
	}
	return http.NewResponseController(w.inner).Flush()
}

// Flush sends the buffered part of the response, and ignores any error.
func (w *responseWriter) Flush() { _ = w.FlushError() } // http.Flusher cannot return an error

// Hijack lets the handler take over the connection. It fails unless the request has an Upgrade header, or the handler has AsSent.
func (w *responseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	mayHijack := w.upgradeProtocol != "" || w.original.AsSent
	if !mayHijack || w.finished || w.isAborted() {
		return nil, nil, http.ErrNotSupported
	}
	c, rw, err := http.NewResponseController(w.inner).Hijack()
	if err == nil {
		c = w.watchClose(c)
		w.status, w.hijackedConn = http.StatusSwitchingProtocols, c
		w.hasBegun.Store(true)
		w.measurement.End()
	}
	return c, rw, err
}

// EnableFullDuplex lets the handler read the request's body while it writes the response. Only a handler with AsSent needs to call it.
func (w *responseWriter) EnableFullDuplex() error {
	if w.original.AsSent && w.gatewayConn == nil {
		_ = http.NewResponseController(w.inner).EnableFullDuplex() // a writer without this feature discards nothing
	}
	return nil
}

// CloseNotify is needed by routers that expect it of every writer, such as gin.
func (w *responseWriter) CloseNotify() <-chan bool { return httpchain.CloseNotify(w.request.Context()) }

// ReadFrom is needed by middleware that keeps a writer's optional methods only if it has all of net/http's.
func (w *responseWriter) ReadFrom(r io.Reader) (int64, error) {
	return io.Copy(struct{ io.Writer }{w}, r)
}

// sendInterim sends a header to the gateway, in a response that the client does not see. It returns false if the final response has begun.
func (w *responseWriter) sendInterim(name, value string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.status != 0 {
		return false
	}
	if w.received.ProtoMajor == 1 { // bypasses the map of headers, which another goroutine of the handler may be using
		_, err := io.WriteString(w.gatewayConn, "HTTP/1.1 100 Continue\r\n"+name+": "+value+"\r\n\r\n")
		return err == nil
	}
	w.Header().Set(name, value)
	w.inner.WriteHeader(http.StatusContinue)
	w.Header().Del(name)
	return true
}

// isAborted reports whether the handler may write no more, and the response must not appear complete. That is so if the request has lost
// its tenant, or is a cancelled call of a gRPC service. The gateway then sends a call's status, because the handler's own could be OK.
func (w *responseWriter) isAborted() bool {
	return w.hasLostTenant.Load() || (w.original.IsCall && w.request.Context().Err() != nil)
}

// sentStatus returns the response's status, or 0 if the response has not begun.
func (w *responseWriter) sentStatus() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.status
}

// rejectFurtherWrites is called when the handler has returned. It makes all later writes fail.
func (w *responseWriter) rejectFurtherWrites() {
	w.releaseConn()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.status == 0 {
		w.trailersOnly.beginResponse(w.Header())
		w.removeForbiddenHeaders(http.StatusOK) // the server is about to send the implicit 200
		w.addCallReportHeader()
	}
	w.trailersOnly.endResponse(w.Header())
	w.finished = true
}

// closeHijackedConn closes a hijacked connection. The HTTP server no longer tracks such a connection, and would leave it open.
func (w *responseWriter) closeHijackedConn() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hijackedConn != nil {
		_ = w.hijackedConn.Close() // the handler's next read or write fails
	}
}
