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

// serveHere has a handler of this process answer, and reports false where it takes no requests. The handler is given what it
// would get on another node. It has a goroutine of its own, so that its client is told when its time is over, whatever it does.
func (f *forwarder) serveHere(w *watched, r *http.Request, e *errand) bool {
	out := f.rewriter.outgoing(r, r.Header.Clone())
	out.RequestURI = out.URL.RequestURI()
	if u, err := url.ParseRequestURI(out.RequestURI); err == nil { // as a server reads it
		out.URL = u
	}
	if agent := out.Header["User-Agent"]; len(agent) == 1 && agent[0] == "" {
		out.Header.Del("User-Agent")
	}
	here := &direct{forwarder: f, errand: e, to: w.ResponseWriter, header: make(http.Header)}
	lent := &lent{broken: make(chan error, 1), stop: func() { here.leave() }}
	defer lent.closed.Store(true)
	if body := e.trip.body; body != nil {
		body.putInto(out)
		lent.from = out.Body
		out.Body = lent
	}
	type end struct {
		served   bool
		panicked any
		// late is why the request had ended before the handler did, nil if it had not.
		late error
	}
	ended := make(chan end, 1)
	go func() { // Adapter.Wait waits for it
		var is end
		defer func() {
			is.panicked, is.late = recover(), context.Cause(r.Context())
			ended <- is
		}()
		is.served = true // unless it says otherwise: a panic is an answer too
		is.served = f.service.adapted.handlers.ServeHere(here, out, f.service.adapted.module)
	}()
	var err error
	select {
	case is := <-ended:
		if !is.served {
			return false
		}
		select {
		case err = <-lent.broken: // what it has made of half a body is no answer
		default:
			if is.panicked == nil && is.late == nil {
				here.finish()
				return true
			}
			err = cmp.Or(is.late, errFailed)
		}
	case err = <-lent.broken:
	case <-r.Context().Done():
		err = context.Cause(r.Context())
	}
	if dismissed(r.Context()) != nil {
		here.cut()
	}
	if w.status = here.leave(); w.status != 0 {
		panic(http.ErrAbortHandler) // half an answer must not look whole
	}
	f.errors.write(w, r, err)
	return true
}

// direct is what a handler of this process writes its answer to: the client's connection, for as long as somebody waits for the answer.
type direct struct {
	forwarder *forwarder
	errand    *errand
	to        http.ResponseWriter
	// header is the handler's own until the answer begins.
	header http.Header

	mu     sync.Mutex
	status int
	// said and unsent are the headers and the beginning of an answer that the gateway can still replace; said is nil otherwise.
	said   http.Header
	unsent []byte
	left   bool
	// taken is the connection where the handler has taken it over.
	taken net.Conn
}

// unsentLimit is how many bytes of an answer are held back until the handler flushes or returns, as net/http does on another node.
const unsentLimit = 2 << 10

// over reports whether nobody waits for the answer any more. A handler may see its context end before the gateway has left.
func (d *direct) over() bool { return d.left || d.errand.in.Context().Err() != nil }

func (d *direct) Header() http.Header { return d.header }

// WriteHeader begins the answer.
func (d *direct) WriteHeader(code int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.over() || d.status != 0 {
		return
	}
	if code < 200 && code != http.StatusSwitchingProtocols {
		d.provisional(code)
		return
	}
	d.begin(code)
}

// provisional passes an answer on that is not the last.
func (d *direct) provisional(code int) {
	d.errand.clock.restart()
	if code == http.StatusContinue {
		return // the gateway has told the client
	}
	h := d.to.Header()
	own := h.Clone()
	defer func() { // also where there is no such status, of which net/http panics
		clear(h)
		maps.Copy(h, own)
	}()
	d.merge(d.header.Clone())
	d.to.WriteHeader(code)
}

// begin is called with mu held.
func (d *direct) begin(code int) {
	d.status, d.said = code, d.header.Clone()
	if d.errand.trip.streams || code < 200 || code > 599 {
		d.send() // a stream may be silent from now on, and of an odd status net/http has something to say
	}
}

// send gives the client what was held back. It is called with mu held.
func (d *direct) send() {
	if d.status == 0 {
		d.begin(http.StatusOK)
	}
	said := d.said
	if said == nil {
		return
	}
	d.said = nil
	d.forwarder.answered(d.errand, d.status, said)
	d.merge(said)
	d.to.WriteHeader(d.status)
	if len(d.unsent) > 0 {
		_, _ = d.to.Write(d.unsent) // it goes into a buffer: whoever flushes that gets the error
	}
}

// holds reports whether more bytes can be held back. Where net/http may refuse them, the handler has to get its error.
func (d *direct) holds(more int) bool {
	return d.said != nil && len(d.unsent)+more <= unsentLimit && d.said["Content-Length"] == nil &&
		d.status != http.StatusNoContent && d.status != http.StatusNotModified
}

// merge adds what the handler says to what the gateway has said.
func (d *direct) merge(said http.Header) {
	h := d.to.Header()
	for name, values := range said {
		switch {
		case len(values) > 0:
			h[name] = append(h[name], values...)
		case name == "Content-Type":
			h[name] = nil // it wants none, and no guess either
		}
	}
}

// Write begins the answer with 200 where nothing else did.
func (d *direct) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.over() {
		return 0, http.ErrHandlerTimeout
	}
	if d.status == 0 {
		d.begin(http.StatusOK)
	}
	d.errand.clock.pause()
	defer d.errand.clock.resume()
	if d.holds(len(p)) {
		d.unsent = append(d.unsent, p...)
		return len(p), nil
	}
	d.send()
	return d.to.Write(p)
}

// FlushError sends what there is.
func (d *direct) FlushError() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.over() {
		return http.ErrHandlerTimeout
	}
	d.send()
	d.errand.clock.pause()
	defer d.errand.clock.resume()
	return http.NewResponseController(d.to).Flush()
}

// Hijack hands the client's connection over.
func (d *direct) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.over() {
		return nil, nil, http.ErrHandlerTimeout
	}
	if d.status != 0 {
		d.send()
	}
	d.errand.called(http.StatusSwitchingProtocols, nil)
	c, rw, err := http.NewResponseController(d.to).Hijack()
	if err == nil {
		d.taken = c
		d.status = http.StatusSwitchingProtocols
		d.errand.began()
		d.errand.leave(d.status)
	}
	return c, rw, err
}

// finish ends an answer whose handler has returned: one that has said nothing says 200, and trailers are known only now.
func (d *direct) finish() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.send()
	if d.status == http.StatusSwitchingProtocols {
		return
	}
	h := d.to.Header()
	for _, line := range d.header["Trailer"] {
		for name := range strings.SplitSeq(line, ",") {
			name = http.CanonicalHeaderKey(strings.TrimSpace(name))
			if values := d.header[name]; len(values) > 0 {
				h[name] = values
			}
		}
	}
	for name, values := range d.header {
		if strings.HasPrefix(name, http.TrailerPrefix) {
			h[name] = values
		}
	}
	d.left = true
}

// cut ends the connection that the handler has taken over, which may take no notice of anything else.
func (d *direct) cut() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.taken != nil {
		_ = d.taken.Close() // the handler may have closed it
	}
}

// leave has nothing of the handler's come to the client any more, and returns the status that it has got, 0 for none.
func (d *direct) leave() (sent int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.left = true
	if d.said != nil {
		return 0
	}
	return d.status
}

// lent is a request's body in the hands of a handler of this process, which may still read when nobody waits for it any more.
type lent struct {
	from io.Reader
	// broken is told, once, when the body cannot be read to its end: the gateway answers then. Before its reader knows of it,
	// stop has been called, so that the reader's answer is not the one.
	broken chan error
	stop   func()
	closed atomic.Bool
}

func (l *lent) Read(p []byte) (int, error) {
	if l.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := l.from.Read(p)
	if err != nil && err != io.EOF {
		l.stop()
		select {
		case l.broken <- err:
		default:
		}
		err = io.ErrUnexpectedEOF // as a handler on another node sees it
	}
	return n, err
}

// Close leaves the client's body open: the server sees to the rest of it, and ends a Read that waits.
func (l *lent) Close() error {
	l.closed.Store(true)
	return nil
}
