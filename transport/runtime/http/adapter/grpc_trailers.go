package adapter

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
)

const grpcDetailsTrailer = "Grpc-Status-Details-Bin"

// grpcTrailers are the trailers that grpc-go's ServeHTTP announces in the header Trailer.
var grpcTrailers = []string{"Grpc-Status", "Grpc-Message", grpcDetailsTrailer}

// trailersOnly lets a method of grpc-go fail with a response of one frame, as it does under Server.Serve. A client's retry policy
// applies only to such a response.
//
// ServeHTTP always flushes the headers before it sets the status. That is its only flush without a WriteHeader or a Write before it.
// So the responseWriter skips that flush, unless the method has set headers of its own, and later moves the trailers into the headers.
// The zero value is ready for use.
type trailersOnly struct {
	// standardHeaders is the number of headers after grpc-go has set its own, and before it adds those of the method. It is 0 until then,
	// and for any other handler.
	standardHeaders atomic.Int32
	// skippedFlush is guarded by the responseWriter's lock.
	skippedFlush bool
}

// observeHeader must be called each time that the handler gets the response's headers.
func (t *trailersOnly) observeHeader(h http.Header) {
	if t.standardHeaders.Load() == 0 && slices.Contains(h["Trailer"], grpcDetailsTrailer) {
		t.standardHeaders.Store(int32(len(h)))
	}
}

// skipFlush reports whether a flush must not begin the response, because only a status will follow.
func (t *trailersOnly) skipFlush(h http.Header) bool {
	standard := int(t.standardHeaders.Load())
	if standard > 0 && len(h) == standard {
		t.skippedFlush = true
	}
	return t.skippedFlush
}

// beginResponse must be called before the headers are sent. It removes the announcement of grpc-go's trailers, which a client would treat
// as metadata. If a flush was skipped, it turns the trailers into headers.
func (t *trailersOnly) beginResponse(h http.Header) {
	if t.standardHeaders.Load() == 0 {
		return
	}
	h["Trailer"] = slices.DeleteFunc(h["Trailer"], func(name string) bool { return slices.Contains(grpcTrailers, name) })
	if !t.skippedFlush {
		return
	}
	h["Content-Length"] = nil // a client would treat it as metadata too
	for key, values := range h {
		if name, ok := strings.CutPrefix(key, http.TrailerPrefix); ok {
			delete(h, key)
			name = http.CanonicalHeaderKey(name)
			h[name] = append(h[name], values...)
		}
	}
}

// endResponse must be called when the handler has returned. It has net/http send the trailers that are no longer announced.
func (t *trailersOnly) endResponse(h http.Header) {
	if t.standardHeaders.Load() == 0 || t.skippedFlush {
		return
	}
	for _, name := range grpcTrailers {
		if values := h[name]; values != nil {
			h[http.TrailerPrefix+name] = values
		}
	}
}
