package adapter

import (
	"bufio"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"holon/transport/internal/calltree"
)

// responseWriter is what a handler writes its answer to, until it has returned: what somebody of its own writes later would land in
// somebody else's answer.
type responseWriter struct {
	inner http.ResponseWriter
	// upgradeProtocol is the protocol that the request asks for, "" for none.
	upgradeProtocol string
	// portConn is the request's connection, nil for a gateway of this process.
	portConn *portConn
	// measurement records the calls of the handler, if the gateway has asked for that.
	measurement calltree.Recorder

	mu sync.Mutex
	// status is 0 until the answer begins.
	status   int
	finished bool
	// hijackedConn was handed over to another protocol.
	hijackedConn net.Conn
}

// Header is the handler's until the answer begins.
func (w *responseWriter) Header() http.Header { return w.inner.Header() }

// WriteHeader begins the answer, without what is not a handler's to say.
func (w *responseWriter) WriteHeader(code int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.writeHeaderLocked(code)
}

// writeHeaderLocked is called with mu held.
func (w *responseWriter) writeHeaderLocked(code int) {
	if w.finished {
		return
	}
	if w.status != 0 {
		w.inner.WriteHeader(code) // net/http has something to say of it
		return
	}
	if code == http.StatusSwitchingProtocols && (w.upgradeProtocol == "" || !strings.EqualFold(w.upgradeProtocol, w.Header().Get("Upgrade"))) {
		code = http.StatusInternalServerError // nobody has asked for that protocol
	}
	w.cleanHeaders(code)
	if code >= 200 || code == http.StatusSwitchingProtocols {
		w.status = code
		w.addReportHeader()
	}
	w.inner.WriteHeader(code)
}

// cleanHeaders takes headers out of the answer that are for one connection only, or look like ours.
func (w *responseWriter) cleanHeaders(code int) {
	h := w.Header()
	if code != http.StatusSwitchingProtocols {
		RemoveHopByHop(h)
	}
	if code >= http.StatusOK && w.portConn != nil && w.portConn.distrusted.Load() {
		h.Set("Connection", "close")
	}
	for name := range h {
		if strings.HasPrefix(http.CanonicalHeaderKey(name), HeaderPrefix) {
			delete(h, name)
		}
	}
}

// Write begins the answer with 200 where nothing else did.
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

// FlushError sends what there is.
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

// Flush is FlushError for handlers that know http.Flusher.
func (w *responseWriter) Flush() { _ = w.FlushError() } // an http.Flusher has nobody to tell

// Hijack hands the connection over to another protocol.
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

// EnableFullDuplex has nothing to do: a handler may always read the request body while it writes the answer.
func (w *responseWriter) EnableFullDuplex() error { return nil }

// SetWriteDeadline takes a deadline off that nobody has set, as handlers do that stream; others are the gateway's.
func (w *responseWriter) SetWriteDeadline(t time.Time) error { return w.SetReadDeadline(t) }

// SetReadDeadline is like SetWriteDeadline.
func (w *responseWriter) SetReadDeadline(t time.Time) error {
	if t.IsZero() {
		return nil
	}
	return http.ErrNotSupported
}

// sentStatus is the status, 0 for an answer that has not begun.
func (w *responseWriter) sentStatus() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.status
}

// finish takes the answer away from its handler, which has returned.
func (w *responseWriter) finish() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.status == 0 {
		w.cleanHeaders(http.StatusOK) // the server is about to begin it
		w.addReportHeader()
	}
	w.finished = true
}

// closeHijacked ends a connection that was handed over: nobody else would.
func (w *responseWriter) closeHijacked() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hijackedConn != nil {
		_ = w.hijackedConn.Close() // its handler finds out
	}
}
