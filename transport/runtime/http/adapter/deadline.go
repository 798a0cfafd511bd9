package adapter

import (
	"fmt"
	"net/http"
	"sync"
	"time"

	"holon/transport/runtime/http/httpserver"
)

// The values of headerDeadline.
const (
	readDeadline  = "read"
	writeDeadline = "write"
)

var (
	errGatewayDeadline = fmt.Errorf("the gateway controls the deadlines, unless the module's handler has AsSent: %w", http.ErrNotSupported)
	errLateDeadline    = fmt.Errorf("the gateway is on another node: set a first deadline before the response begins: %w", http.ErrNotSupported)
)

// deadlines lets a handler replace the deadlines that an application's server has set on the client's connection.
//
// A handler on another node cannot reach that connection. So the node has the gateway clear its deadline, and applies the handler's
// deadlines to the connection between the two nodes.
type deadlines struct {
	writer *responseWriter
	// received is the request as it came from the gateway.
	received *http.Request

	// connMu guards the following fields. It is not the writer's lock, because a deadline must be able to interrupt a write.
	connMu sync.Mutex
	// released is true once the handler has returned. The connection may then serve another request.
	released bool
	// readCleared and writeCleared are true once a gateway on another node has been told to clear its deadline.
	readCleared, writeCleared bool
}

// SetWriteDeadline sets the deadline for the response. A handler without AsSent can only clear it.
func (d *deadlines) SetWriteDeadline(t time.Time) error {
	return d.set(t, writeDeadline, &d.writeCleared, http.NewResponseController(d.writer.inner).SetWriteDeadline)
}

// SetReadDeadline sets the deadline for the request's body. A handler without AsSent can only clear it.
func (d *deadlines) SetReadDeadline(t time.Time) error {
	_, buffered := d.received.Body.(bufferedBody)
	asSent := d.writer.original.AsSent
	clearsOnOwnPort := t.IsZero() && usesOwnPort(d.received)
	switch {
	case asSent && buffered: // after the body's end, a deadline would cancel the request
		return nil
	case asSent && clearsOnOwnPort:
		t = time.Now().Add(httpserver.NoTimeout)
	case clearsOnOwnPort:
		return nil
	}
	return d.set(t, readDeadline, &d.readCleared, http.NewResponseController(d.writer.inner).SetReadDeadline)
}

func (d *deadlines) set(t time.Time, kind string, cleared *bool, setOnConn func(time.Time) error) error {
	w := d.writer
	if !w.original.AsSent && !t.IsZero() {
		return errGatewayDeadline
	}
	d.connMu.Lock()
	defer d.connMu.Unlock()
	if d.released {
		return nil
	}
	err := errLateDeadline
	if w.gatewayConn == nil || *cleared || w.sendInterim(headerDeadline, kind) {
		*cleared = true
		err = setOnConn(t)
	}
	if !w.original.AsSent {
		return nil // programs rely on this success, and holon's own port has no deadline to clear
	}
	return err
}

// releaseConn makes all later deadlines do nothing.
func (d *deadlines) releaseConn() {
	d.connMu.Lock()
	defer d.connMu.Unlock()
	d.released = true
}

// usesOwnPort reports whether r has arrived on the gateway's public port. That server limits only a client's pauses, and takes a
// cleared read deadline for the end of the body.
func usesOwnPort(r *http.Request) bool { return httpserver.ExchangeOf(r.Context()) != nil }

// ClearDeadline clears a deadline of the client's request r, if the interim response in the headers of w asks for that.
func ClearDeadline(w http.ResponseWriter, r *http.Request) {
	switch kind := w.Header().Get(headerDeadline); {
	case kind == writeDeadline:
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // a writer without this feature has no deadline
	case kind == readDeadline && !usesOwnPort(r):
		_ = http.NewResponseController(w).SetReadDeadline(time.Time{})
	}
}
