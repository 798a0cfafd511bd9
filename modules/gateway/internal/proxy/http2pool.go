package proxy

import (
	"context"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"net"
	"net/http"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http2"
)

const (
	// http2IdleTimeout is how long an HTTP/2 connection without calls is kept. A service announces that it closes one, so no call is lost then.
	http2IdleTimeout = 90 * time.Second
	// pingAfter is the silence after which a connection is pinged. gRPC servers hang up on clients that ping more often than every 5 minutes.
	pingAfter = 5*time.Minute + 10*time.Second
	// tcpUserTimeout is how long a service's machine may leave bytes or TCP keep-alive probes unacknowledged.
	tcpUserTimeout = 20 * time.Second
	// settingsTimeout is how long a service may take to begin HTTP/2 on a new connection.
	settingsTimeout = 2 * time.Second
	// streamWindow is how much of a response the gateway holds for a client that reads slowly.
	streamWindow = 1 << 20
)

// errNoHTTP2 says that a service accepts connections, but cannot take gRPC calls on them.
var errNoHTTP2 = errors.New("it does not speak HTTP/2 (check the port, and whether it needs https)")

// http2Pool keeps the HTTP/2 connections to services. It opens one at a time to an address, and another when all have as many streams as
// the service allows. net/http's own pool would dial once for each waiting call, and repeat calls on the same address for a minute.
type http2Pool struct {
	dialPlain, dialTLS dialFunc
	// ctx ends the dials.
	ctx     context.Context
	cancel  context.CancelFunc
	dialing sync.WaitGroup

	mu    sync.Mutex
	conns map[origin][]*http.ClientConn
	dials map[origin]*pendingDial
}

// origin is what calls must have in common to share a connection.
type origin struct{ scheme, host string }

// pendingDial is a connection that is being opened. Err is set when done is closed.
type pendingDial struct {
	done chan struct{}
	err  error
}

func newHTTP2Pool(dial dialFunc, roots *x509.CertPool) *http2Pool {
	plain := func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err == nil {
			limitUnacknowledged(c, tcpUserTimeout)
		}
		return c, err
	}
	p := &http2Pool{dialPlain: plain, dialTLS: withTLS(plain, roots, http2.NextProtoTLS), conns: map[origin][]*http.ClientConn{}, dials: map[origin]*pendingDial{}}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// reserve returns a connection that has room for one call of RoundTrip.
func (p *http2Pool) reserve(ctx context.Context, target *url.URL) (*http.ClientConn, error) {
	key := origin{target.Scheme, target.Host}
	for waited := 0; ; waited++ {
		p.mu.Lock()
		conns := p.conns[key]
		p.mu.Unlock()
		for _, c := range conns {
			if c.Err() == nil && c.Reserve() == nil {
				return c, nil
			}
		}
		if waited == maxDialsPerCall {
			return nil, refusedError{"it takes no calls on new connections"}
		}
		d := p.dial(ctx, key, dialAddress(target), conns)
		if d == nil {
			continue
		}
		select {
		case <-d.done:
			if d.err != nil {
				return nil, d.err
			}
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
}

// maxDialsPerCall is how many new connections a call waits for that others fill, or that the service closes at once.
const maxDialsPerCall = 64

// dial starts a connection or joins the one that is being opened. It returns nil if the connections are no longer those that were full.
// The dial outlasts the call that starts it: others wait for it too.
func (p *http2Pool) dial(ctx context.Context, key origin, address string, full []*http.ClientConn) *pendingDial {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(p.conns[key], full) {
		return nil
	}
	if d := p.dials[key]; d != nil {
		return d
	}
	d := &pendingDial{done: make(chan struct{})}
	if d.err = p.ctx.Err(); d.err != nil {
		close(d.done)
		return d
	}
	p.dials[key] = d
	p.dialing.Go(func() {
		defer close(d.done)
		c, err := p.open(context.WithValue(p.ctx, requestStateKey{}, ctx.Value(requestStateKey{})), key.scheme, address)
		p.mu.Lock()
		delete(p.dials, key)
		if d.err = err; err == nil {
			p.conns[key] = append(slices.Clip(p.conns[key]), c)
		}
		p.mu.Unlock()
		if err == nil {
			c.SetStateHook(func(c *http.ClientConn) { p.forgetClosed(key, c) })
		}
	})
	return d
}

// open returns a connection on which the service has sent its settings. Until then nothing of a call is sent, so that it can go elsewhere.
func (p *http2Pool) open(ctx context.Context, scheme, address string) (*http.ClientConn, error) {
	dial := p.dialPlain
	if scheme == "https" {
		dial = p.dialTLS
	}
	raw, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	conn := &settingsConn{Conn: newBatchedConn(raw), result: make(chan error, 1)}
	t := &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		Protocols:   new(http.Protocols), IdleConnTimeout: http2IdleTimeout, DisableCompression: true, MaxResponseHeaderBytes: maxResponseHeaderBytes,
		HTTP2: &http.HTTP2Config{SendPingTimeout: pingAfter, MaxReceiveBufferPerStream: streamWindow},
	}
	t.Protocols.SetUnencryptedHTTP2(true) // TLS, if any, is below
	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	c, err := t.NewClientConn(ctx, "http", address)
	if err == nil {
		select {
		case err = <-conn.result:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err != nil {
		_ = conn.Close() // which also ends c
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: raw.RemoteAddr(), Err: err}
	}
	return c, nil
}

// checkHandshake returns when the service has begun HTTP/2 on a new connection. A ping would be cheaper, but gRPC servers hang up on frequent ones.
func (p *http2Pool) checkHandshake(ctx context.Context, target *url.URL) error {
	c, err := p.open(ctx, target.Scheme, dialAddress(target))
	if err == nil {
		_ = c.Close() // it has no calls
	}
	return err
}

func (p *http2Pool) forgetClosed(key origin, c *http.ClientConn) {
	if c.Err() == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.conns[key] = slices.DeleteFunc(slices.Clone(p.conns[key]), func(other *http.ClientConn) bool { return other == c })
	if len(p.conns[key]) == 0 {
		delete(p.conns, key)
	}
}

// close ends all connections.
func (p *http2Pool) close() {
	p.mu.Lock()
	p.cancel()
	p.mu.Unlock()
	p.dialing.Wait()
	p.mu.Lock()
	all := p.conns
	p.conns = map[origin][]*http.ClientConn{}
	p.mu.Unlock()
	for _, conns := range all {
		for _, c := range conns {
			_ = c.Close() // nobody is left to tell
		}
	}
}

// settingsConn reports when net/http has applied the SETTINGS frame with which every HTTP/2 server begins, or why there is none.
type settingsConn struct {
	net.Conn
	result   chan error
	reported bool
	// head has the length and the type of the first frame; seen counts the bytes that were read.
	head      [4]byte
	bytesRead int
}

// frameHeaderSize is the size of a frame without its payload.
const frameHeaderSize = 9

func (c *settingsConn) Read(p []byte) (int, error) {
	if !c.reported && c.bytesRead >= frameHeaderSize+int(binary.BigEndian.Uint32(c.head[:])>>8) {
		c.report(nil) // net/http reads on only when it has handled what it has
	}
	n, err := c.Conn.Read(p)
	if c.reported {
		return n, err
	}
	copy(c.head[min(c.bytesRead, len(c.head)):], p[:n])
	switch c.bytesRead += n; {
	case err != nil && strings.Contains(err.Error(), "remote error: tls"):
		c.report(refusedError{"it refuses the TLS connection, as services do that require a client certificate"})
	case err != nil, c.bytesRead >= len(c.head) && http2.FrameType(c.head[3]) != http2.FrameSettings:
		c.report(errNoHTTP2)
	}
	return n, err
}

func (c *settingsConn) report(err error) {
	c.reported = true
	c.result <- err
}

// isUnprocessed reports whether a service has said that it did nothing of a call: by REFUSED_STREAM, or by a GOAWAY that leaves it out.
// net/http does not export the error for the second.
func isUnprocessed(err error) bool {
	return resetCode(err) == http2.ErrCodeRefusedStream ||
		err.Error() == "http2: Transport received Server's graceful shutdown GOAWAY"
}

// maxBatchSize is how many bytes may wait for the next write before Write blocks.
const maxBatchSize = 64 << 10

// batchedConn joins the writes of concurrent calls. net/http's HTTP/2 client makes a system call for each frame, and so does
// the service that reads them.
type batchedConn struct {
	net.Conn
	writing sync.WaitGroup

	mu      sync.Mutex
	changed sync.Cond
	pending []byte
	err     error
}

func newBatchedConn(c net.Conn) *batchedConn {
	b := &batchedConn{Conn: c}
	b.changed.L = &b.mu
	b.writing.Go(b.writeLoop)
	return b
}

// Write returns the error of an earlier write, if there was one.
func (b *batchedConn) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.pending) >= maxBatchSize && b.err == nil {
		b.changed.Wait()
	}
	if b.err != nil {
		return 0, b.err
	}
	b.pending = append(b.pending, p...)
	b.changed.Broadcast()
	return len(p), nil
}

func (b *batchedConn) writeLoop() {
	var batch []byte
	for b.waitForData() {
		runtime.Gosched() // calls that are ready to run add their frames
		b.mu.Lock()
		batch, b.pending = b.pending, batch[:0]
		b.changed.Broadcast()
		b.mu.Unlock()
		if _, err := b.Conn.Write(batch); err != nil {
			b.fail(err) // the reader still gets what the service has sent, and then the same error
		}
	}
}

// waitForData reports whether there is something to write, and false at the end.
func (b *batchedConn) waitForData() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.pending) == 0 && b.err == nil {
		b.changed.Wait()
	}
	return b.err == nil
}

func (b *batchedConn) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
	b.changed.Broadcast()
}

// Close drops what waits: the calls have ended, or end with the connection.
func (b *batchedConn) Close() error {
	b.fail(net.ErrClosed)
	err := b.Conn.Close()
	b.writing.Wait()
	return err
}
