package proxy

import (
	"bufio"
	"net"
	"net/http"

	"holon/transport/runtime/http/httpapi"
)

// directWriter is the ResponseWriter of a handler that runs on the request's own goroutine. That is possible if the gateway never has
// to respond while the handler runs. The handler then has the client's body and headers to itself, as it has without a gateway.
type directWriter struct {
	http.ResponseWriter
	forwarder *forwarder
	request   *requestState
}

// serve passes out to the module's handler in this process. It returns false if the handler does not accept the request.
func (w directWriter) serve(out *http.Request) bool {
	out.Body = w.request.in.Body
	module := w.forwarder.service.handlerModule
	if !module.handlers.ServeLocal(w, out, module.name) {
		return false
	}
	w.beginResponse(http.StatusOK)
	return true
}

// beginResponse prepares the headers of the final response, once.
func (w directWriter) beginResponse(code int) {
	st := w.request
	isFinal := code >= http.StatusOK || code == http.StatusSwitchingProtocols
	if !isFinal || st.writer.status != 0 {
		return
	}
	st.writer.status = code
	w.forwarder.beginResponse(st, code, w.Header())
	if !w.forwarder.route.AsSent {
		w.Header().Set(httpapi.RequestIDHeader, st.requestID)
	}
}

// WriteHeader begins the response. The adapter calls it before the first write.
func (w directWriter) WriteHeader(code int) {
	w.beginResponse(code)
	w.ResponseWriter.WriteHeader(code)
}

// Hijack gives the client's connection to the handler.
func (w directWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	c, rw, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err == nil {
		w.beginResponse(http.StatusSwitchingProtocols)
	}
	return c, rw, err
}

// Unwrap lets http.ResponseController find the connection.
func (w directWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
