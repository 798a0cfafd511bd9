package proxy

import (
	"bufio"
	"bytes"
	"context"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"holon/transport/runtime/http/grpcwire"
)

// callWriter passes the response of a call to the client, and finds its status. A module's handler in this process writes to it
// directly. Once the call's context has ended, it passes on nothing more, so that the gateway can send its own status.
type callWriter struct {
	http.ResponseWriter
	call *grpcCall

	// httpStatus is 0 until the headers have been written. trailersOnly is true if they hold the call's status.
	httpStatus   int
	trailersOnly bool
	protocol     grpcwire.Protocol
	// partial holds the bytes of a module's message that is still incomplete. However its node fails, the call can then end with a
	// status. A service's messages are not held, because the gateway cannot trust their size.
	partial bytes.Buffer
	// code is the call's status, once hasStatus is true.
	code      codes.Code
	hasStatus bool
}

func (w *callWriter) hasBegun() bool { return w.httpStatus != 0 }

// WriteHeader begins the response, and finds out whether it consists of messages. Calls have no use for a 1xx response.
func (w *callWriter) WriteHeader(httpStatus int) {
	if w.hasBegun() || httpStatus < http.StatusOK || w.call.ctx.Err() != nil {
		return
	}
	w.httpStatus = httpStatus
	h := w.Header()
	w.code, w.hasStatus = grpcwire.ParseStatus(h[grpcwire.StatusHeader])
	w.trailersOnly = w.hasStatus
	switch {
	case !w.call.forwarder.route.ToHandler:
		w.protocol = grpcwire.GRPC
	case httpStatus == http.StatusOK && h["Content-Encoding"] == nil:
		w.protocol = grpcwire.ProtocolOf(h)
	}
	if w.protocol != grpcwire.Unframed { // clients would treat these headers as metadata
		h["Date"] = nil
		h["Content-Length"] = nil
	}
	w.call.beginResponse(w, httpStatus)
	w.ResponseWriter.WriteHeader(httpStatus)
}

// Write passes p on, up to the end of a message at which the call has to stop.
func (w *callWriter) Write(p []byte) (written int, err error) {
	if err := context.Cause(w.call.ctx); err != nil {
		return 0, err
	}
	if w.protocol == grpcwire.Unframed {
		written, err = w.ResponseWriter.Write(p)
		return written, asClientError(err)
	}
	for written < len(p) && err == nil {
		n, endsMessage, stopped := w.call.watcher.countResponse(p[written:])
		if stopped != nil {
			return written, stopped
		}
		err = w.writePiece(p[written:written+n], endsMessage)
		written += n
	}
	return written, asClientError(err)
}

// writePiece passes on the next bytes of one message.
func (w *callWriter) writePiece(piece []byte, endsMessage bool) error {
	if !w.call.forwarder.route.ToHandler {
		_, err := w.ResponseWriter.Write(piece)
		return err
	}
	w.partial.Write(piece)
	if !endsMessage {
		return nil
	}
	w.code, w.hasStatus = w.protocol.ParseEnd(w.partial.Bytes())
	_, err := w.partial.WriteTo(w.ResponseWriter)
	return err
}

// FlushError sends what has been passed on. Headers that hold the status must wait, because their frame has to end the stream.
func (w *callWriter) FlushError() error {
	if !w.hasBegun() || w.trailersOnly {
		return nil
	}
	return asClientError(http.NewResponseController(w.ResponseWriter).Flush())
}

// Hijack fails, because the gateway is reading from the connection.
func (w *callWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return nil, nil, http.ErrNotSupported
}

// Unwrap lets http.ResponseController find the connection.
func (w *callWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// finish is called when the upstream has ended its response, and the trailers are in the headers. After an error, the client has not
// received a status yet.
func (w *callWriter) finish() error {
	w.WriteHeader(http.StatusOK)
	if w.hasStatus {
		return nil
	}
	if err := context.Cause(w.call.ctx); err != nil {
		return err
	}
	if w.protocol == grpcwire.Unframed {
		return nil
	}
	h := w.Header()
	w.code, w.hasStatus = grpcwire.ParseStatus(slices.Concat(h[http.TrailerPrefix+grpcwire.StatusHeader], h[grpcwire.StatusHeader]))
	if !w.hasStatus {
		return w.call.nonGRPCResponseError(http.StatusInternalServerError, "ended its response without a grpc-status")
	}
	if w.code == codes.OK && w.partial.Len() > 0 {
		w.hasStatus = false
		return w.call.nonGRPCResponseError(http.StatusInternalServerError, "ended its response inside a message")
	}
	return nil
}

// prepareForError removes any status that the upstream has set, so that the gateway can send its own. A response that has no messages
// has no place for a status once it has begun, so prepareForError aborts it.
func (w *callWriter) prepareForError() {
	if w.hasBegun() && w.protocol == grpcwire.Unframed {
		panic(http.ErrAbortHandler) // a truncated response must not appear complete
	}
	h := w.Header()
	maps.DeleteFunc(h, func(name string, _ []string) bool {
		mayHoldStatus := strings.HasPrefix(name, "Grpc-") || strings.HasPrefix(name, "Trailer")
		return mayHoldStatus || strings.HasPrefix(name, holonHeaderPrefix) || name == "Content-Encoding"
	})
	if !w.hasBegun() {
		w.call.body.closeConnIfUnread(h)
	}
}

// blamesServer reports whether the response has ended with a fault of its server.
func (w *callWriter) blamesServer() bool {
	if w.hasStatus {
		return isServerFault(w.code)
	}
	return isServerFailure(w.httpStatus)
}
