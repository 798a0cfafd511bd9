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
	// responseGrace is how long a write error waits for the response that the service has sent before it hung up.
	responseGrace = time.Second
	// flushGrace is how long a connection stays open for the last bytes of a body: the transport reports that it has written a
	// request before it flushes them.
	flushGrace = time.Second
)

// duplexConn is a connection of net/http's transport whose two directions end independently. The transport drops the response when
// the request cannot be written, and the rest of the request 50 ms after the response has ended.
type duplexConn struct {
	net.Conn
	// readDone is closed when the transport will read no more.
	readDone    chan struct{}
	stopReading func()

	mu sync.Mutex
	// held says that a request body is being written, closing that the transport has called Close meanwhile.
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
		c.release(0) // the service has hung up
	}
	return n, err
}

// Write returns an error only when the transport has read what there is: a service may refuse an upload and hang up.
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

// Close takes effect when no request body holds the connection.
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

// hold keeps the connection open until ctx ends or release is called.
func (c *duplexConn) hold(ctx context.Context) (release func(grace time.Duration)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held = !c.closeRequested
	stop := context.AfterFunc(ctx, func() { c.release(0) })
	return func(grace time.Duration) {
		if stop() {
			c.release(grace)
		}
	}
}

// release closes the connection after a grace, if the transport has asked for that.
func (c *duplexConn) release(grace time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.held && c.closeRequested {
		time.AfterFunc(grace, func() { _ = c.Conn.Close() }) // nobody is left to tell
	}
	c.held = false
}

// roundTripDuplex sends a request whose body may take longer than the response. A success on a connection that the service keeps open means
// that the service reads on (RFC 9110, section 10.1.1): such a response ends for the client only when all of the body has been sent.
func roundTripDuplex(transport http.RoundTripper, out *http.Request, body *requestBody) (*http.Response, error) {
	ctx := out.Context()
	// Both are of the last connection: the transport tries a second one only when it has ended its writes to the first.
	var written chan struct{}
	var release func(time.Duration)
	resp, err := transport.RoundTrip(out.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(got httptrace.GotConnInfo) {
			written, release = make(chan struct{}), got.Conn.(*duplexConn).hold(ctx)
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
			return body.clientErr() // an error of the connection is none here: the service has answered, and wants no more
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

// delayedEOFBody is a response body that keeps its end back until wait returns, and fails if that does.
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
