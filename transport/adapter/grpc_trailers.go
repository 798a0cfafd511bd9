package adapter

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
)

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
	if t.standardHeaders.Load() == 0 && slices.Contains(h["Trailer"], "Grpc-Status-Details-Bin") {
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

// moveTrailers must be called before the response begins. If a flush was skipped, it turns the trailers into headers.
func (t *trailersOnly) moveTrailers(h http.Header) {
	if !t.skippedFlush {
		return
	}
	delete(h, "Trailer")
	h["Content-Length"] = nil // a client would treat it as metadata
	for key, values := range h {
		if name, ok := strings.CutPrefix(key, http.TrailerPrefix); ok {
			delete(h, key)
			name = http.CanonicalHeaderKey(name)
			h[name] = append(h[name], values...)
		}
	}
}
