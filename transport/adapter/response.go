package adapter

import (
	"bufio"
	"cmp"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"holon/transport/internal/calltree"
)

// responseWriter is the http.ResponseWriter that a module's handler gets. It removes headers that a handler may not send.
//
// It also rejects writes after the handler has returned. A late write from a goroutine of the handler could otherwise end up in
// another request's response.
type responseWriter struct {
	inner http.ResponseWriter
	// request is the request that the handler gets. An http.ServeMux stores the matching pattern in it.
	request *http.Request
	// upgradeProtocol is the value of the request's Upgrade header, or "" if it has none.
	upgradeProtocol string
	// gatewayConn is the request's connection. It is nil if the gateway is in this process.
	gatewayConn *gatewayConn
	// measurement records the handler's calls to modules, if the gateway has requested a report of them.
	measurement calltree.Recorder

	mu sync.Mutex
	// status is 0 until the final header has been written. finished is true once the handler has returned.
	status   int
	finished bool
	// hijackedConn is the connection that Hijack has returned, if any.
	hijackedConn net.Conn
}

// Header returns the response's headers. The handler may change them until the response begins.
func (w *responseWriter) Header() http.Header { return w.inner.Header() }

// WriteHeader sends the status and the headers, except for those that a handler may not send.
func (w *responseWriter) WriteHeader(code int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writeHeaderLocked(code)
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
	w.removeForbiddenHeaders(code)
	if code >= 200 || code == http.StatusSwitchingProtocols {
		w.status = code
		w.addCallReportHeader()
	}
	w.inner.WriteHeader(code)
}

// removeForbiddenHeaders removes the X-Holon- headers from the response, and the hop-by-hop headers unless the response is an upgrade. If the
// peer is no longer trusted, it adds "Connection: close". It keeps or adds the header with the request's pattern.
func (w *responseWriter) removeForbiddenHeaders(code int) {
	h := w.Header()
	if code != http.StatusSwitchingProtocols {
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
}

// Write writes to the body. It first sends status 200 if the handler has not sent a status.
func (w *responseWriter) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.finished {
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
	if w.finished {
		return http.ErrHandlerTimeout
	}
	if w.status == 0 {
		w.writeHeaderLocked(http.StatusOK)
	}
	return http.NewResponseController(w.inner).Flush()
}

// Flush sends the buffered part of the response, and ignores any error.
func (w *responseWriter) Flush() { _ = w.FlushError() } // http.Flusher cannot return an error

// Hijack lets the handler take over the connection. It fails unless the request has an Upgrade header.
func (w *responseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.upgradeProtocol == "" || w.finished {
		return nil, nil, http.ErrNotSupported
	}
	c, rw, err := http.NewResponseController(w.inner).Hijack()
	if err == nil {
		w.status, w.hijackedConn = http.StatusSwitchingProtocols, c
		w.measurement.End()
	}
	return c, rw, err
}

// EnableFullDuplex does nothing, because a handler may always read the request's body while it writes the response.
func (w *responseWriter) EnableFullDuplex() error { return nil }

// SetWriteDeadline accepts only the zero time, which streaming handlers pass to clear the deadline. The gateway controls the real
// deadlines.
func (w *responseWriter) SetWriteDeadline(t time.Time) error { return w.SetReadDeadline(t) }

// SetReadDeadline accepts only the zero time, which means no deadline. The gateway controls the real deadlines.
func (w *responseWriter) SetReadDeadline(t time.Time) error {
	if t.IsZero() {
		return nil
	}
	return http.ErrNotSupported
}

// sentStatus returns the response's status, or 0 if the response has not begun.
func (w *responseWriter) sentStatus() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.status
}

// rejectFurtherWrites is called when the handler has returned. It makes all later writes fail.
func (w *responseWriter) rejectFurtherWrites() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.status == 0 {
		w.removeForbiddenHeaders(http.StatusOK) // the server is about to send the implicit 200
		w.addCallReportHeader()
	}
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
