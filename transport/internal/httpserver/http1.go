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
		ReadTimeout:    l.ReadHeaderTimeout + BodyRest,
		MaxHeaderBytes: l.MaxHead,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, exchangeKey{}, &c.(*conn).present)
		},
		ConnState: func(c net.Conn, state http.ConnState) { c.(*conn).changed(state) },
		Protocols: new(http.Protocols),
	}
	h.Protocols.SetHTTP1(true)
	return h
}

// serve answers a request, or the preface of HTTP/2, which net/http takes for one.
func (c *conn) serve(w http.ResponseWriter, r *http.Request) {
	c.begin(r.ContentLength != 0)
	fault := c.framing.fault(r)
	first := !c.used
	c.used = true
	switch preface := first && isPreface(r); {
	case preface && (c.agreed || c.server.tls == nil && c.server.limits.HTTP2InClear):
		c.upgrade(w)
		return
	case c.agreed:
		c.present.met(Malformed)
		panic(http.ErrAbortHandler) // the client has asked for HTTP/2, and would not understand an answer
	case preface && c.server.tls == nil:
		fault.Cause = UnwantedHTTP2
	}
	if fault != nil {
		w.Header().Set("Connection", "close") // what comes next may not be a request
		c.refused.Store(true)
	}
	defer func() {
		if c.early() {
			c.abandoned.Store(true)
		}
	}()
	c.server.answer(w, r, &c.present, fault)
}

// early reports whether the client may still be sending the body of a full-duplex request.
func (c *conn) early() bool { return c.present.duplex && c.now() != answering }

// changed follows net/http. It says idle after every answer that keeps the connection.
func (c *conn) changed(state http.ConnState) {
	switch state {
	case http.StateIdle:
		c.framing = framing{}
		c.rests()
		c.to(idle)
	case http.StateHijacked:
		c.to(answering) // the client owes nothing in another protocol
	default:
	}
}

// alpnHTTP2 is the name of HTTP/2 in a TLS handshake.
const alpnHTTP2 = "h2"

// shakeHands does so with a client of TLS, within the time that headers have. It tells one that speaks plain HTTP.
func (c *conn) shakeHands() error {
	secure := c.greeting
	c.greeting = nil
	err := secure.HandshakeContext(context.Background()) // the read deadline bounds it
	if err == nil {
		c.agreed = secure.ConnectionState().NegotiatedProtocol == alpnHTTP2
		return nil
	}
	if record, ok := errors.AsType[tls.RecordHeaderError](err); ok && record.Conn != nil && beginsRequest(record.RecordHeader[:]) {
		_ = c.refuse(record.Conn, malformed("this port speaks HTTPS, and the request is plain HTTP", "use https:// in the address")) // it is closed anyway
		_ = linger.Close(record.Conn)
	}
	return err
}

// beginsRequest reports whether bytes begin with what may be a method.
func beginsRequest(p []byte) bool {
	method, _, _ := bytes.Cut(p, []byte(" "))
	return len(method) >= len("GET") && !bytes.ContainsFunc(method, func(r rune) bool { return r < 'A' || r > 'Z' })
}

// speak puts a refusal in the place of the text that net/http answers by itself where a request could not be read. It
// writes such an answer in one piece, before any handler was called, and closes the connection. Anything else passes
// as it is.
func (c *conn) speak(p []byte) (int, error) {
	httpStatus, ok := ownAnswer(p)
	switch {
	case !ok:
		_ = c.Conn.SetWriteDeadline(time.Now().Add(AnswerRest)) // the write says so
		return c.Conn.Write(p)
	case c.agreed: // the client has asked for HTTP/2, and would not understand it
		c.present.met(Malformed)
		return len(p), nil
	}
	// Before it closes the connection, net/http reads what a client is still sending, as if a handler had been there.
	_ = c.Conn.SetReadDeadline(time.Now().Add(BodyRest)) // reading says so
	c.refused.Store(true)
	return len(p), c.refuse(c.Conn, unread(httpStatus))
}

// refuse answers a request that could not be read.
func (c *conn) refuse(to net.Conn, f *Refusal) error {
	c.present.met(f.Cause)
	w := &kept{Response: http.Response{ProtoMajor: 1, ProtoMinor: 1, Close: true, Header: make(http.Header)}}
	w.Header().Set("Date", time.Now().UTC().Format(http.TimeFormat))
	blank := &http.Request{Method: http.MethodGet, URL: new(url.URL), Header: make(http.Header), Body: http.NoBody, RemoteAddr: c.RemoteAddr().String()}
	c.server.front.Refuse(w, blank, f)
	w.ContentLength, w.Body = int64(w.body.Len()), io.NopCloser(&w.body)
	var whole bytes.Buffer
	_ = w.Response.Write(&whole)                        // memory does not fail
	_ = to.SetWriteDeadline(time.Now().Add(AnswerRest)) // the write says so
	_, err := whole.WriteTo(to)
	return err
}

// kept is a ResponseWriter that keeps what it is given.
type kept struct {
	http.Response
	body bytes.Buffer
}

func (k *kept) Header() http.Header { return k.Response.Header }

func (k *kept) WriteHeader(httpStatus int) { k.StatusCode = httpStatus }

func (k *kept) Write(p []byte) (int, error) { return k.body.Write(p) }

// ownAnswer returns the status of an answer that net/http made.
func ownAnswer(p []byte) (httpStatus int, ok bool) {
	const version = "HTTP/1.1 " // or HTTP/1.0, where the request was
	if len(p) < len(version)+3 || !bytes.HasPrefix(p, []byte("HTTP/1.")) {
		return 0, false
	}
	httpStatus, err := strconv.Atoi(string(p[len(version) : len(version)+3]))
	return httpStatus, err == nil && httpStatus >= 400
}

// unread returns what a request met that net/http has refused. It calls what it does not speak 501 and 505, which would
// be faults of ours; they are the client's.
func unread(httpStatus int) *Refusal {
	switch httpStatus {
	case http.StatusRequestHeaderFieldsTooLarge:
		return &Refusal{Cause: LargeHeaders, Status: httpStatus, Detail: "the request's headers are too large"}
	case http.StatusExpectationFailed: // nobody sends it, and it has no limit of its own
		return &Refusal{Cause: Malformed, Status: httpStatus, Detail: "the only supported expectation is 100-continue"}
	case http.StatusNotImplemented:
		return malformed("unsupported transfer encoding of the request body", "send a Content-Length, or Transfer-Encoding: chunked")
	case http.StatusHTTPVersionNotSupported:
		return malformed(otherVersion, oneVersion)
	default:
		return malformed("the request is not valid HTTP/1.1", "")
	}
}
