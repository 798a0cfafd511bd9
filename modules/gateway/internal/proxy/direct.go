package proxy

import (
	"bufio"
	"maps"
	"net"
	"net/http"
	"strings"
	"sync"
)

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
