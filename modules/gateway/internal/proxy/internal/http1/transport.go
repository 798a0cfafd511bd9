// Package http1 is the proxy's fast HTTP/1.1 client. It is holon's machinery.
//
// net/http's transport runs two goroutines for each connection. A [Transport] writes the request and reads the response on the
// caller's goroutine, which saves about a third of the CPU time of a proxied GET. In return, it takes only simple requests: no TLS,
// no upgrade, and at most a small body that is in memory.
//
// No goroutine reads from an idle connection. The pool (idle.go) therefore checks with a non-blocking read that a connection is
// still open, which only some systems support: see [Supported].
package http1

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"net/http"
	"time"
)

const (
	// MaxBodySize is the largest request body, in bytes, that this transport can send. The transport writes the whole request before
	// it reads the response. The body must therefore fit into the socket's buffers, in case the server does not read it.
	MaxBodySize = 16 << 10
	// bufferSize is the size, in bytes, of a connection's buffers. A request that fits is sent in one write, so that the server
	// needs only one read.
	bufferSize = 8 << 10
)

// ErrHeaderTooLarge means that the headers of a response exceed Transport.MaxResponseHeaderBytes.
var ErrHeaderTooLarge = errors.New("the response headers are too large")

// RequestSentError wraps the error of a request that was written at least in part, so that the server may have processed it.
type RequestSentError struct{ error }

// Unwrap returns the cause.
func (e RequestSentError) Unwrap() error { return e.error }

// Options supplies the per-request settings and callbacks of a Transport.
type Options interface {
	// IdleTimeout returns how long the connection may be idle, or 0 if it must not be reused. It is called before the request and again
	// after the response, which may have lowered it.
	IdleTimeout() time.Duration
	// Repeatable reports whether the request may be sent again although the server may have received it.
	Repeatable() bool
	// Interim receives each 1xx response that precedes the final one.
	Interim(*http.Response)
}

// Transport is an http.RoundTripper for one server address. It is safe for concurrent use.
type Transport struct {
	// Dial opens a TCP connection for the request that has this context.
	Dial func(context.Context) (net.Conn, error)
	// Options returns the options of the request that has this context.
	Options func(context.Context) Options
	// MaxIdleConns and MaxResponseHeaderBytes are limits like those of http.Transport, but have no defaults.
	MaxIdleConns           int
	MaxResponseHeaderBytes int64

	idle idlePool
}

// RoundTrip sends the request on an idle connection, or else dials. A server may close an idle connection just as it is reused.
// RoundTrip then resends the request on a new connection, but only if the request is repeatable or none of it was written. A request
// with a body must have GetBody.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	ctx := req.Context()
	options := t.Options(ctx)
	sent := false
	for c := t.idle.take(options.IdleTimeout()); ; c = nil {
		reused := c != nil
		if !reused {
			var err error
			if c, err = dialConn(ctx, t.Dial); err != nil {
				return nil, wrapIfSent(err, sent)
			}
		}
		socket := c.socket
		stopWatching := context.AfterFunc(ctx, func() { _ = socket.Close() }) // this interrupts a blocked read or write
		resp, noResponse, err := c.exchange(req, t.MaxResponseHeaderBytes, options)
		if err == nil {
			resp.Body = &responseBody{ReadCloser: resp.Body, transport: t, conn: c, options: options, stopWatching: stopWatching,
				complete: resp.Body == http.NoBody, closeConn: req.Close || resp.Close || resp.StatusCode == http.StatusSwitchingProtocols}
			return resp, nil
		}
		stopWatching()
		_ = socket.Close() // the connection has already failed
		sent = sent || c.wrote
		if ctx.Err() != nil {
			return nil, wrapIfSent(context.Cause(ctx), sent)
		}
		if !reused || !noResponse || c.wrote && !options.Repeatable() {
			return nil, wrapIfSent(err, sent)
		}
		if req.GetBody != nil {
			req = req.WithContext(ctx)  // a RoundTripper must not change the caller's request
			req.Body, _ = req.GetBody() // the body is in memory
		}
	}
}

// Close closes the idle connections. Those in use are closed when their responses end.
func (t *Transport) Close() { t.idle.close() }

func wrapIfSent(err error, sent bool) error {
	if sent {
		return RequestSentError{err}
	}
	return err
}

// conn is a connection that serves one request at a time.
type conn struct {
	socket net.Conn
	// isUsable reports, without blocking, whether the idle connection can take another request.
	isUsable func() bool
	// reader and writer buffer the connection. They call conn.Read and conn.Write, which limit the header size and record whether
	// anything was written.
	reader *bufio.Reader
	writer *bufio.Writer
	// readLimit is how many more bytes may be read. It limits the response headers.
	readLimit int64
	// wrote is true once any byte of the current request has been written.
	wrote bool
	// idleSince is when the connection entered the idle pool, and expiresAt is when the pool closes it.
	idleSince, expiresAt time.Time
}

func dialConn(ctx context.Context, dial func(context.Context) (net.Conn, error)) (*conn, error) {
	socket, err := dial(ctx)
	if err != nil {
		return nil, err
	}
	c := &conn{socket: socket}
	if c.isUsable, err = newIdleConnCheck(socket); err != nil {
		return nil, errors.Join(err, socket.Close())
	}
	c.reader, c.writer = bufio.NewReaderSize(c, bufferSize), bufio.NewWriterSize(c, bufferSize)
	return c, nil
}

// exchange sends a request and reads the headers of the final response. With an error, noResponse is true if no byte was received.
func (c *conn) exchange(req *http.Request, maxHeaderBytes int64, options Options) (resp *http.Response, noResponse bool, err error) {
	c.readLimit, c.wrote = maxHeaderBytes, false
	writeErr := req.Write(c.writer)
	if writeErr == nil {
		writeErr = c.writer.Flush()
	}
	if writeErr != nil && !c.wrote {
		return nil, true, writeErr
	}
	// Read even after a write error: a server may respond to the start of a request and then close the connection.
	if _, err := c.reader.Peek(1); err != nil {
		return nil, true, cmp.Or(writeErr, err)
	}
	for {
		resp, err := http.ReadResponse(c.reader, req)
		if err != nil {
			return nil, false, err
		}
		if resp.StatusCode/100 != 1 || resp.StatusCode == http.StatusSwitchingProtocols {
			c.readLimit = math.MaxInt64
			resp.Close = resp.Close || writeErr != nil
			return resp, false, nil
		}
		options.Interim(resp)
		c.readLimit = maxHeaderBytes
	}
}

func (c *conn) Read(p []byte) (int, error) {
	if c.readLimit <= 0 {
		return 0, ErrHeaderTooLarge
	}
	n, err := c.socket.Read(p[:min(int64(len(p)), c.readLimit)])
	c.readLimit -= int64(n)
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	n, err := c.socket.Write(p)
	c.wrote = c.wrote || n > 0
	return n, err
}

// responseBody returns its connection to the idle pool if it is closed after it was read to the end.
type responseBody struct {
	io.ReadCloser
	transport *Transport
	conn      *conn
	options   Options
	// stopWatching stops watching the request's context. It returns false if the context has ended, which closes the connection.
	stopWatching func() bool
	// complete is true once the body has been read to the end, and closeConn if the connection cannot take another request.
	complete, closeConn, closed bool
}

func (b *responseBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.complete = b.complete || err == io.EOF
	return n, err
}

func (b *responseBody) Close() error {
	if b.closed {
		return nil
	}
	b.closed = true
	reusable := b.stopWatching() && b.complete && !b.closeConn && b.conn.reader.Buffered() == 0
	if reusable && b.transport.idle.put(b.conn, b.options.IdleTimeout(), b.transport.MaxIdleConns) {
		return nil
	}
	return b.conn.socket.Close()
}
