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
	"strings"
	"sync"
	"sync/atomic"
)

// serveLocally has a handler of this process answer, and reports false where it takes no requests. The handler is given what it
// would get on another node. It has a goroutine of its own, so that its client is told when its time is over, whatever it does.
func (f *forwarder) serveLocally(w *statusWriter, r *http.Request, st *requestState) bool {
	out := f.rewriter.outgoingRequest(r, r.Header.Clone())
	out.RequestURI = out.URL.RequestURI()
	if u, err := url.ParseRequestURI(out.RequestURI); err == nil { // as a server reads it
		out.URL = u
	}
	if agent := out.Header["User-Agent"]; len(agent) == 1 && agent[0] == "" {
		out.Header.Del("User-Agent")
	}
	writer := &localWriter{forwarder: f, request: st, client: w.ResponseWriter, header: make(http.Header)}
	localBody := &localRequestBody{readErr: make(chan error, 1), detachWriter: func() { writer.detach() }}
	defer localBody.closed.Store(true)
	if body := st.upstream.body; body != nil {
		body.attachTo(out)
		localBody.source = out.Body
		out.Body = localBody
	}
	type result struct {
		served   bool
		panicked any
		// late is why the request had ended before the handler did, nil if it had not.
		late error
	}
	ended := make(chan result, 1)
	go func() { // Adapter.Wait waits for it
		var res result
		defer func() {
			res.panicked, res.late = recover(), context.Cause(r.Context())
			ended <- res
		}()
		res.served = true // unless it says otherwise: a panic is an answer too
		res.served = f.service.handlerModule.handlers.ServeHere(writer, out, f.service.handlerModule.name)
	}()
	var err error
	select {
	case res := <-ended:
		if !res.served {
			return false
		}
		select {
		case err = <-localBody.readErr: // what it has made of half a body is no answer
		default:
			if res.panicked == nil && res.late == nil {
				writer.finish()
				return true
			}
			err = cmp.Or(res.late, errUpstreamFailed)
		}
	case err = <-localBody.readErr:
	case <-r.Context().Done():
		err = context.Cause(r.Context())
	}
	if accessRevoked(r.Context()) != nil {
		writer.closeHijacked()
	}
	if w.status = writer.detach(); w.status != 0 {
		panic(http.ErrAbortHandler) // half an answer must not look whole
	}
	f.errors.write(w, r, err)
	return true
}

// localWriter is what a handler of this process writes its answer to: the client's connection, for as long as somebody waits for the answer.
type localWriter struct {
	forwarder *forwarder
	request   *requestState
	client    http.ResponseWriter
	// header is the handler's own until the answer begins.
	header http.Header

	mu     sync.Mutex
	status int
	// pendingHeader and unsent are the headers and the beginning of an answer that the gateway can still replace; said is nil otherwise.
	pendingHeader http.Header
	pendingBody   []byte
	detached      bool
	// hijacked is the connection where the handler has taken it over.
	hijacked net.Conn
}

// maxPendingBody is how many bytes of an answer are held back until the handler flushes or returns, as net/http does on another node.
const maxPendingBody = 2 << 10

// isAbandoned reports whether nobody waits for the answer any more. A handler may see its context end before the gateway has left.
func (w *localWriter) isAbandoned() bool { return w.detached || w.request.in.Context().Err() != nil }

func (w *localWriter) Header() http.Header { return w.header }

// WriteHeader begins the answer.
func (w *localWriter) WriteHeader(code int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isAbandoned() || w.status != 0 {
		return
	}
	if code < 200 && code != http.StatusSwitchingProtocols {
		w.writeInterim(code)
		return
	}
	w.startResponse(code)
}

// writeInterim passes an answer on that is not the last.
func (w *localWriter) writeInterim(code int) {
	w.request.idleTimer.restart()
	if code == http.StatusContinue {
		return // the gateway has told the client
	}
	h := w.client.Header()
	gatewayHeader := h.Clone()
	defer func() { // also where there is no such status, of which net/http panics
		clear(h)
		maps.Copy(h, gatewayHeader)
	}()
	w.mergeHeader(w.header.Clone())
	w.client.WriteHeader(code)
}

// startResponse is called with mu held.
func (w *localWriter) startResponse(code int) {
	w.status, w.pendingHeader = code, w.header.Clone()
	if w.request.upstream.isStream || code < 200 || code > 599 {
		w.sendPending() // a stream may be silent from now on, and of an odd status net/http has something to say
	}
}

// sendPending gives the client what was held back. It is called with mu held.
func (w *localWriter) sendPending() {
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
		_, _ = w.client.Write(w.pendingBody) // it goes into a buffer: whoever flushes that gets the error
	}
}

// canBuffer reports whether more bytes can be held back. Where net/http may refuse them, the handler has to get its error.
func (w *localWriter) canBuffer(more int) bool {
	return w.pendingHeader != nil && len(w.pendingBody)+more <= maxPendingBody && w.pendingHeader["Content-Length"] == nil &&
		w.status != http.StatusNoContent && w.status != http.StatusNotModified
}

// mergeHeader adds what the handler says to what the gateway has said.
func (w *localWriter) mergeHeader(header http.Header) {
	h := w.client.Header()
	for name, values := range header {
		switch {
		case len(values) > 0:
			h[name] = append(h[name], values...)
		case name == "Content-Type":
			h[name] = nil // it wants none, and no guess either
		}
	}
}

// Write begins the answer with 200 where nothing else did.
func (w *localWriter) Write(p []byte) (int, error) {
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
	w.sendPending()
	return w.client.Write(p)
}

// FlushError sends what there is.
func (w *localWriter) FlushError() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isAbandoned() {
		return http.ErrHandlerTimeout
	}
	w.sendPending()
	w.request.idleTimer.pause()
	defer w.request.idleTimer.resume()
	return http.NewResponseController(w.client).Flush()
}

// Hijack hands the client's connection over.
func (w *localWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.isAbandoned() {
		return nil, nil, http.ErrHandlerTimeout
	}
	if w.status != 0 {
		w.sendPending()
	}
	w.request.recordCall(http.StatusSwitchingProtocols, nil)
	c, rw, err := http.NewResponseController(w.client).Hijack()
	if err == nil {
		w.hijacked = c
		w.status = http.StatusSwitchingProtocols
		w.request.stopStreamTimeout()
		w.request.releaseSlot(w.status)
	}
	return c, rw, err
}

// finish ends an answer whose handler has returned: one that has said nothing says 200, and trailers are known only now.
func (w *localWriter) finish() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.sendPending()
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

// closeHijacked ends the connection that the handler has taken over, which may take no notice of anything else.
func (w *localWriter) closeHijacked() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hijacked != nil {
		_ = w.hijacked.Close() // the handler may have closed it
	}
}

// detach has nothing of the handler's come to the client any more, and returns the status that it has got, 0 for none.
func (w *localWriter) detach() (sent int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.detached = true
	if w.pendingHeader != nil {
		return 0
	}
	return w.status
}

// localRequestBody is a request's body in the hands of a handler of this process, which may still read when nobody waits for it any more.
type localRequestBody struct {
	source io.Reader
	// readErr is told, once, when the body cannot be read to its end: the gateway answers then. Before its reader knows of it,
	// stop has been called, so that the reader's answer is not the one.
	readErr      chan error
	detachWriter func()
	closed       atomic.Bool
}

func (b *localRequestBody) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.source.Read(p)
	if err != nil && err != io.EOF {
		b.detachWriter()
		select {
		case b.readErr <- err:
		default:
		}
		err = io.ErrUnexpectedEOF // as a handler on another node sees it
	}
	return n, err
}

// Close leaves the client's body open: the server sees to the rest of it, and ends a Read that waits.
func (b *localRequestBody) Close() error {
	b.closed.Store(true)
	return nil
}
