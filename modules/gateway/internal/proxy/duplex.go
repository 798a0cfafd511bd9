package proxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
	"time"
)

const (
	// responseGrace is how long a write error is held back, so that the transport can read a response that the upstream sent before it
	// closed the connection.
	responseGrace = time.Second
	// flushGrace is how long a connection stays open for the last bytes of a request body. The transport reports that it has written a
	// request before it flushes those bytes.
	flushGrace = time.Second
)

// duplexConn lets the two directions of a connection end independently. Without it, net/http's transport drops the response when the
// request cannot be written, and drops the remainder of the request 50 ms after the response has ended.
type duplexConn struct {
	net.Conn
	// readDone is closed when the transport has stopped reading.
	readDone    chan struct{}
	stopReading func()

	mu sync.Mutex
	// held is true while a request body is being written, which postpones closing the connection. closeRequested is true once the
	// transport has called Close.
	held, closeRequested bool
}

func newDuplexConn(c net.Conn) *duplexConn {
	d := &duplexConn{Conn: c, readDone: make(chan struct{})}
	d.stopReading = sync.OnceFunc(func() { close(d.readDone) })
	return d
}

func (c *duplexConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.stopReading()
		c.allowClose(0) // the upstream has closed the connection
	}
	return n, err
}

// Write writes to the upstream's connection, but holds back a write error. An upstream may reject an upload and close the connection,
// and net/http must still read that response. Write returns the error once net/http has finished reading, or after responseGrace.
func (c *duplexConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		select {
		case <-c.readDone:
		case <-time.After(responseGrace):
		}
	}
	return n, err
}

// Close closes the connection at once, unless a request body is still being written. In that case allowClose closes it.
func (c *duplexConn) Close() error {
	c.stopReading()
	c.mu.Lock()
	c.closeRequested = true
	held := c.held
	c.mu.Unlock()
	if held {
		return nil
	}
	return c.Conn.Close()
}

// postponeClose keeps the connection open even if Close is called, so that a request body can be written to its end. The connection
// may close again when ctx ends or the returned function is called.
func (c *duplexConn) postponeClose(ctx context.Context) (release func(grace time.Duration)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = !c.closeRequested
	stop := context.AfterFunc(ctx, func() { c.allowClose(0) })
	return func(grace time.Duration) {
		if stop() {
			c.allowClose(grace)
		}
	}
}

// allowClose allows the connection to close again after a request body was written. If Close was called during that write, the
// connection is closed after grace.
func (c *duplexConn) allowClose(grace time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held && c.closeRequested {
		time.AfterFunc(grace, func() { _ = c.Conn.Close() }) // no caller is left to receive the error
	}
	c.held = false
}

// roundTripDuplex sends a request whose upload may continue after the response has begun. If the upstream responds with 2xx and keeps
// the connection open, it intends to read the whole upload (RFC 9110, section 10.1.1). The gateway then delays the end of the response
// until the upload is complete.
func roundTripDuplex(transport http.RoundTripper, out *http.Request, body *requestBody) (*http.Response, error) {
	ctx := out.Context()
	// written and release refer to the connection that the transport currently uses. No lock is needed: the transport tries a second
	// connection only after it has stopped writing to the first.
	var written chan struct{}
	var release func(time.Duration)
	resp, err := transport.RoundTrip(out.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(got httptrace.GotConnInfo) {
			written, release = make(chan struct{}), got.Conn.(*duplexConn).postponeClose(ctx)
		},
		WroteRequest: func(info httptrace.WroteRequestInfo) {
			if info.Err == nil {
				release(flushGrace)
			} else {
				release(0)
			}
			close(written)
		},
	})))
	if err != nil || resp.StatusCode/100 != 2 || resp.Close {
		return resp, err
	}
	wait := sync.OnceValue(func() error {
		select {
		case <-written:
			return body.clientErr() // a write error is ignored: the upstream has responded and needs no more
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
	if resp.Body != http.NoBody {
		resp.Body = &delayedEOFBody{resp.Body, wait}
	} else if err := wait(); err != nil {
		return nil, err
	}
	return resp, nil
}

// delayedEOFBody is a response body that returns io.EOF only after wait has returned. If wait fails, Read returns that error.
type delayedEOFBody struct {
	io.ReadCloser
	wait func() error
}

func (b *delayedEOFBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err == io.EOF {
		if failed := b.wait(); failed != nil {
			return 0, failed
		}
	}
	return n, err
}
