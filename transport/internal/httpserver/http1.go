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

	"holon/transport/internal/linger"
)

// newHTTP1 returns the server of conns.
func newHTTP1(l Limits) *http.Server {
	h := &http.Server{
		Handler:           http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { Of(r.Context()).conn.serve(w, r) }),
		ReadHeaderTimeout: l.ReadHeaderTimeout,
		// The connection gives a body its time. Without any here, net/http would take the deadline off that the headers have,
		// before there is a handler.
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

// serve answers a request, or the preface of HTTP/2, which net/http takes for one.
func (c *conn) serve(w http.ResponseWriter, r *http.Request) {
	c.beginRequest(r.ContentLength != 0)
	refusal := c.framing.validate(r)
	first := !c.used
	c.used = true
	switch preface := first && isPreface(r); {
	case preface && (c.negotiatedHTTP2 || c.server.tls == nil && c.server.limits.HTTP2Cleartext):
		c.switchToHTTP2(w)
		return
	case c.negotiatedHTTP2:
		c.exchange.fail(Malformed)
		panic(http.ErrAbortHandler) // the client has asked for HTTP/2, and would not understand an answer
	case preface && c.server.tls == nil:
		refusal.Cause = UnwantedHTTP2
	}
	if refusal != nil {
		w.Header().Set("Connection", "close") // what comes next may not be a request
		c.refused.Store(true)
	}
	defer func() {
		if c.bodyPending() {
			c.bodyAbandoned.Store(true)
		}
	}()
	c.server.serveRequest(w, r, &c.exchange, refusal)
}

// bodyPending reports whether the client may still be sending the body of a full-duplex request.
func (c *conn) bodyPending() bool { return c.exchange.duplex && c.currentPhase() != phaseResponding }

// onStateChange follows net/http. It says idle after every answer that keeps the connection.
func (c *conn) onStateChange(state http.ConnState) {
	switch state {
	case http.StateIdle:
		c.framing = framingScanner{}
		c.markIdle()
		c.setPhase(phaseIdle)
	case http.StateHijacked:
		c.setPhase(phaseResponding) // the client owes nothing in another protocol
	default:
	}
}

// alpnHTTP2 is the name of HTTP/2 in a TLS handshake.
const alpnHTTP2 = "h2"

// handshake does so with a client of TLS, within the time that headers have. It tells one that speaks plain HTTP.
func (c *conn) handshake() error {
	secure := c.pendingTLS
	c.pendingTLS = nil
	err := secure.HandshakeContext(context.Background()) // the read deadline bounds it
	if err == nil {
		c.negotiatedHTTP2 = secure.ConnectionState().NegotiatedProtocol == alpnHTTP2
		return nil
	}
	if record, ok := errors.AsType[tls.RecordHeaderError](err); ok && record.Conn != nil && startsWithMethod(record.RecordHeader[:]) {
		_ = c.writeRefusal(record.Conn, malformedRequest("this port speaks HTTPS, and the request is plain HTTP", "use https:// in the address")) // it is closed anyway
		_ = linger.Close(record.Conn)
	}
	return err
}

// startsWithMethod reports whether bytes begin with what may be a method.
func startsWithMethod(p []byte) bool {
	method, _, _ := bytes.Cut(p, []byte(" "))
	return len(method) >= len("GET") && !bytes.ContainsFunc(method, func(r rune) bool { return r < 'A' || r > 'Z' })
}

// writeWithoutHandler puts a refusal in the place of the text that net/http answers by itself where a request could not be read. It
// writes such an answer in one piece, before any handler was called, and closes the connection. Anything else passes
// as it is.
func (c *conn) writeWithoutHandler(p []byte) (int, error) {
	httpStatus, ok := parseErrorStatus(p)
	switch {
	case !ok:
		_ = c.Conn.SetWriteDeadline(time.Now().Add(MaxResponseStall)) // the write says so
		return c.Conn.Write(p)
	case c.negotiatedHTTP2: // the client has asked for HTTP/2, and would not understand it
		c.exchange.fail(Malformed)
		return len(p), nil
	}
	// Before it closes the connection, net/http reads what a client is still sending, as if a handler had been there.
	_ = c.Conn.SetReadDeadline(time.Now().Add(MaxBodyStall)) // reading says so
	c.refused.Store(true)
	return len(p), c.writeRefusal(c.Conn, refusalForStatus(httpStatus))
}

// writeRefusal answers a request that could not be read.
func (c *conn) writeRefusal(to net.Conn, refusal *Refusal) error {
	c.exchange.fail(refusal.Cause)
	w := &bufferedResponse{Response: http.Response{ProtoMajor: 1, ProtoMinor: 1, Close: true, Header: make(http.Header)}}
	w.Header().Set("Date", time.Now().UTC().Format(http.TimeFormat))
	blank := &http.Request{Method: http.MethodGet, URL: new(url.URL), Header: make(http.Header), Body: http.NoBody, RemoteAddr: c.RemoteAddr().String()}
	c.server.handler.Refuse(w, blank, refusal)
	w.ContentLength, w.Body = int64(w.body.Len()), io.NopCloser(&w.body)
	var whole bytes.Buffer
	_ = w.Response.Write(&whole)                              // memory does not fail
	_ = to.SetWriteDeadline(time.Now().Add(MaxResponseStall)) // the write says so
	_, err := whole.WriteTo(to)
	return err
}

// bufferedResponse is a ResponseWriter that keeps what it is given.
type bufferedResponse struct {
	http.Response
	body bytes.Buffer
}

func (k *bufferedResponse) Header() http.Header { return k.Response.Header }

func (k *bufferedResponse) WriteHeader(httpStatus int) { k.StatusCode = httpStatus }

func (k *bufferedResponse) Write(p []byte) (int, error) { return k.body.Write(p) }

// parseErrorStatus returns the status of an answer that net/http made.
func parseErrorStatus(p []byte) (httpStatus int, ok bool) {
	const version = "HTTP/1.1 " // or HTTP/1.0, where the request was
	if len(p) < len(version)+3 || !bytes.HasPrefix(p, []byte("HTTP/1.")) {
		return 0, false
	}
	httpStatus, err := strconv.Atoi(string(p[len(version) : len(version)+3]))
	return httpStatus, err == nil && httpStatus >= 400
}

// refusalForStatus returns what a request met that net/http has refused. It calls what it does not speak 501 and 505, which would
// be faults of ours; they are the client's.
func refusalForStatus(httpStatus int) *Refusal {
	switch httpStatus {
	case http.StatusRequestHeaderFieldsTooLarge:
		return &Refusal{Cause: LargeHeaders, Status: httpStatus, Detail: "the request's headers are too large"}
	case http.StatusExpectationFailed: // nobody sends it, and it has no limit of its own
		return &Refusal{Cause: Malformed, Status: httpStatus, Detail: "the only supported expectation is 100-continue"}
	case http.StatusNotImplemented:
		return malformedRequest("unsupported transfer encoding of the request body", "send a Content-Length, or Transfer-Encoding: chunked")
	case http.StatusHTTPVersionNotSupported:
		return malformedRequest(unsupportedVersionDetail, unsupportedVersionHint)
	default:
		return malformedRequest("the request is not valid HTTP/1.1", "")
	}
}
