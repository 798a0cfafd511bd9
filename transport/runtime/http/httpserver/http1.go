package httpserver

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"holon/transport/runtime/http/linger"
)

// newHTTP1Server returns the http.Server for HTTP/1.1 connections.
func newHTTP1Server(l Limits) *http.Server {
	h := &http.Server{
		Handler:           http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { ExchangeOf(r.Context()).conn.serve(w, r) }),
		ReadHeaderTimeout: l.ReadHeaderTimeout,
		// conn sets the real deadlines for reading a body, so this value is only a placeholder. With no ReadTimeout, net/http would
		// clear the deadline of the headers before the handler starts.
		ReadTimeout:    l.ReadHeaderTimeout + MaxBodyStall,
		MaxHeaderBytes: l.MaxHeadBytes,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, exchangeKey{}, &c.(*conn).exchange)
		},
		ConnState: func(c net.Conn, state http.ConnState) { c.(*conn).onStateChange(state) },
		Protocols: new(http.Protocols),
	}
	h.Protocols.SetHTTP1(true)
	return h
}

// serve serves an HTTP/1.1 request. net/http also passes the HTTP/2 preface as a request, and serve then switches the protocol.
func (c *conn) serve(w http.ResponseWriter, r *http.Request) {
	c.beginRequest(r.ContentLength != 0)
	refusal := c.framing.validate(r)
	first := !c.used
	c.used = true
	r.TLS = c.tlsState
	switch preface := first && isHTTP2Preface(r); {
	case preface && (c.negotiatedHTTP2 || c.server.tls == nil && c.server.limits.HTTP2Cleartext):
		c.switchToHTTP2(w)
		return
	case c.negotiatedHTTP2:
		c.exchange.recordFailure(Malformed)
		panic(http.ErrAbortHandler) // the client negotiated HTTP/2, and would not understand an HTTP/1.1 response
	case preface && c.server.tls == nil:
		refusal.Cause = UnwantedHTTP2
	}
	if refusal != nil {
		w.Header().Set("Connection", "close") // the following bytes may not be a request
		c.refused.Store(true)
	}
	defer func() {
		if c.isDuplexBodyArriving() {
			c.bodyAbandoned.Store(true)
		}
	}()
	c.server.serveRequest(w, r, &c.exchange, refusal)
}

// isDuplexBodyArriving reports whether the client may still be sending the body of a full-duplex request.
func (c *conn) isDuplexBodyArriving() bool {
	return c.exchange.duplex && c.currentPhase() != phaseResponding
}

// onStateChange is net/http's ConnState hook. net/http reports StateIdle after every response that keeps the connection open.
func (c *conn) onStateChange(state http.ConnState) {
	switch state {
	case http.StateIdle:
		c.framing = bodyFramingScanner{}
		c.markIdle()
		c.setPhase(phaseIdle)
	case http.StateHijacked:
		c.setPhase(phaseResponding) // HTTP's time limits do not apply to another protocol
	default:
	}
}

// alpnHTTP2 is the name of HTTP/2 in a TLS handshake.
const alpnHTTP2 = "h2"

// handshake performs the TLS handshake, within the deadline of the headers. A client that sends plain HTTP gets an error response that
// explains its mistake.
func (c *conn) handshake() error {
	secure := c.pendingTLS
	c.pendingTLS = nil
	err := secure.HandshakeContext(context.Background()) // the read deadline limits it
	if err == nil {
		c.tlsState = new(secure.ConnectionState())
		c.negotiatedHTTP2 = c.tlsState.NegotiatedProtocol == alpnHTTP2
		return nil
	}
	if record, ok := errors.AsType[tls.RecordHeaderError](err); ok && record.Conn != nil && startsWithMethod(record.RecordHeader[:]) {
		// the connection is closed anyway
		_ = c.writeRefusal(record.Conn, malformedRequest("this port speaks HTTPS, and the request is plain HTTP", "use https:// in the address"))
		_ = linger.Close(record.Conn)
	}
	return err
}

// startsWithMethod reports whether p seems to begin with an HTTP method.
func startsWithMethod(p []byte) bool {
	method, _, _ := bytes.Cut(p, []byte(" "))
	return len(method) >= len("GET") && !bytes.ContainsFunc(method, func(r rune) bool { return r < 'A' || r > 'Z' })
}

// writeOutsideHandler handles a write that happens while no handler runs. If net/http cannot parse a request, it writes a plain-text
// error in one piece and closes the connection. writeOutsideHandler replaces that error with the Handler's refusal. It passes other
// bytes on unchanged.
func (c *conn) writeOutsideHandler(p []byte) (int, error) {
	httpStatus, ok := parseErrorStatus(p)
	switch {
	case !ok:
		_ = c.Conn.SetWriteDeadline(time.Now().Add(MaxResponseStall)) // the write reports any error
		return c.Conn.Write(p)
	case c.negotiatedHTTP2: // the client would not understand an HTTP/1.1 response
		c.exchange.recordFailure(Malformed)
		return len(p), nil
	}
	// Before net/http closes the connection, it reads the bytes that the client is still sending. That read needs a deadline.
	_ = c.Conn.SetReadDeadline(time.Now().Add(MaxBodyStall)) // the next read reports any error
	c.refused.Store(true)
	return len(p), c.writeRefusal(c.Conn, refusalForStatus(httpStatus))
}

// writeRefusal sends the error response for a request that could not be parsed. The Handler builds the response.
func (c *conn) writeRefusal(to net.Conn, refusal *Refusal) error {
	c.exchange.recordFailure(refusal.Cause)
	w := &bufferedResponse{Response: http.Response{ProtoMajor: 1, ProtoMinor: 1, Close: true, Header: make(http.Header)}}
	w.Header().Set("Date", time.Now().UTC().Format(http.TimeFormat))
	blank := &http.Request{Method: http.MethodGet, URL: new(url.URL), Header: make(http.Header), Body: http.NoBody, RemoteAddr: c.RemoteAddr().String()}
	c.server.handler.Refuse(w, blank, refusal)
	w.ContentLength, w.Body = int64(w.body.Len()), io.NopCloser(&w.body)
	var whole bytes.Buffer
	_ = w.Response.Write(&whole)                              // writing to memory cannot fail
	_ = to.SetWriteDeadline(time.Now().Add(MaxResponseStall)) // the write reports any error
	_, err := whole.WriteTo(to)
	return err
}

// bufferedResponse is a ResponseWriter that collects a response in memory.
type bufferedResponse struct {
	http.Response
	body bytes.Buffer
}

func (b *bufferedResponse) Header() http.Header { return b.Response.Header }

func (b *bufferedResponse) WriteHeader(httpStatus int) { b.StatusCode = httpStatus }

func (b *bufferedResponse) Write(p []byte) (int, error) { return b.body.Write(p) }

// parseErrorStatus returns the status of a raw response. ok is true only if p begins with the status line of an error.
func parseErrorStatus(p []byte) (httpStatus int, ok bool) {
	const version = "HTTP/1.1 " // HTTP/1.0 has the same length
	if len(p) < len(version)+3 || !bytes.HasPrefix(p, []byte("HTTP/1.")) {
		return 0, false
	}
	httpStatus, err := strconv.Atoi(string(p[len(version) : len(version)+3]))
	return httpStatus, err == nil && httpStatus >= 400
}

// refusalForStatus returns the error response to send in place of net/http's plain-text error with this status. The statuses 501 and
// 505, for unsupported features, become 400, because the fault is the client's.
func refusalForStatus(httpStatus int) *Refusal {
	switch httpStatus {
	case http.StatusRequestHeaderFieldsTooLarge:
		return &Refusal{Cause: LargeHeaders, Status: httpStatus, Detail: "the request's headers are too large"}
	case http.StatusExpectationFailed: // too rare for a Cause of its own
		return &Refusal{Cause: Malformed, Status: httpStatus, Detail: "the only supported expectation is 100-continue"}
	case http.StatusNotImplemented:
		return malformedRequest("unsupported transfer encoding of the request body", "send a Content-Length, or Transfer-Encoding: chunked")
	case http.StatusHTTPVersionNotSupported:
		return malformedRequest(unsupportedVersionDetail, unsupportedVersionHint)
	default:
		return malformedRequest("the request is not valid HTTP/1.1", "")
	}
}
