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
	// http2IdleTimeout is how long an HTTP/2 connection without calls is kept. The upstream may close it earlier without losing a
	// call, because it sends GOAWAY first.
	http2IdleTimeout = 90 * time.Second
	// pingAfter is how long a connection may be silent before it is pinged. gRPC servers disconnect clients that ping more often than
	// every 5 minutes.
	pingAfter = 5*time.Minute + 10*time.Second
	// tcpUserTimeout is how long the upstream's machine may leave data or TCP keep-alive probes unacknowledged.
	tcpUserTimeout = 20 * time.Second
	// settingsTimeout is how long an upstream may take to send its SETTINGS frame on a new connection.
	settingsTimeout = 2 * time.Second
	// streamWindow is how many bytes of a response the gateway buffers for a client that reads slowly.
	streamWindow = 1 << 20
)

// errNoHTTP2 means that an upstream accepts connections but cannot take gRPC calls on them.
var errNoHTTP2 = errors.New("it does not speak HTTP/2 (check the port, and whether it needs https)")

// http2Pool holds the HTTP/2 connections to gRPC upstreams. It dials one connection at a time for each address, and adds another only
// when all have reached the upstream's stream limit. net/http's own pool would dial once for each waiting call, and would retry calls
// on the same address for a minute.
type http2Pool struct {
	dialPlain, dialTLS dialFunc
	pingAfter          time.Duration
	// maxHeaderBytes limits the headers of a response, and its trailers.
	maxHeaderBytes int64
	// ctx is canceled by close, which aborts the running dials.
	ctx     context.Context
	cancel  context.CancelFunc
	dialing sync.WaitGroup

	mu    sync.Mutex
	conns map[origin][]*http.ClientConn
	dials map[origin]*pendingDial
}

// origin identifies an upstream server by scheme and host. gRPC calls to the same origin share HTTP/2 connections.
type origin struct{ scheme, host string }

// pendingDial is a connection that is being opened. Read err only after done is closed.
type pendingDial struct {
	done chan struct{}
	err  error
}

func newHTTP2Pool(dial dialFunc, roots *x509.CertPool) *http2Pool {
	plain := func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err == nil {
			setTCPUserTimeout(c, tcpUserTimeout)
		}
		return c, err
	}
	p := &http2Pool{pingAfter: pingAfter, maxHeaderBytes: maxResponseHeaderBytes, dialPlain: plain, dialTLS: withTLS(plain, roots, http2.NextProtoTLS),
		conns: map[origin][]*http.ClientConn{}, dials: map[origin]*pendingDial{}}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	return p
}

// reserveStream returns a connection on which one stream is reserved for the caller's RoundTrip.
func (p *http2Pool) reserveStream(ctx context.Context, target *url.URL) (*http.ClientConn, error) {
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

// maxDialsPerCall limits how many new connections one gRPC call waits for before it fails. A call may need several, because other
// calls can use up a new connection's streams, or the upstream can close it at once.
const maxDialsPerCall = 64

// dial opens a new HTTP/2 connection in the background, or joins a dial that is in progress. fullConns lists the connections on which
// the caller found no free stream. If the pool's connections no longer match that list, dial returns nil, and the caller should search
// the pool again. Canceling ctx does not stop the dial, because other calls wait for it too.
func (p *http2Pool) dial(ctx context.Context, key origin, address string, fullConns []*http.ClientConn) *pendingDial {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !slices.Equal(p.conns[key], fullConns) {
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
			c.SetStateHook(func(c *http.ClientConn) { p.removeIfClosed(key, c) })
		}
	})
	return d
}

// open dials an upstream, and returns the connection once the upstream's HTTP/2 SETTINGS frame has arrived. No call is sent earlier,
// so a call can safely go to another instance if the handshake fails.
func (p *http2Pool) open(ctx context.Context, scheme, address string) (*http.ClientConn, error) {
	dial := p.dialPlain
	if scheme == "https" {
		dial = p.dialTLS
	}
	raw, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	conn := &http2HandshakeConn{Conn: newWriteBatchingConn(raw), result: make(chan error, 1)}
	t := &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		Protocols:   new(http.Protocols), IdleConnTimeout: http2IdleTimeout, DisableCompression: true, MaxResponseHeaderBytes: p.maxHeaderBytes,
		HTTP2: &http.HTTP2Config{SendPingTimeout: p.pingAfter, MaxReceiveBufferPerStream: streamWindow},
	}
	t.Protocols.SetUnencryptedHTTP2(true) // dial has already added TLS, if any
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
		_ = conn.Close() // this also closes c
		return nil, &net.OpError{Op: "dial", Net: "tcp", Addr: raw.RemoteAddr(), Err: err}
	}
	return c, nil
}

// checkHandshake opens and closes a connection to see whether the upstream responds. A ping would be cheaper, but gRPC servers
// disconnect clients that ping often.
func (p *http2Pool) checkHandshake(ctx context.Context, target *url.URL) error {
	c, err := p.open(ctx, target.Scheme, dialAddress(target))
	if err == nil {
		_ = c.Close() // the connection has no calls
	}
	return err
}

// removeIfClosed removes c from the pool if it is closed. net/http calls it at each change of the connection's state.
func (p *http2Pool) removeIfClosed(key origin, c *http.ClientConn) {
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

// close aborts the dials and closes all connections, including those with running calls.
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
			_ = c.Close() // no caller is left to receive the error
		}
	}
}

// http2HandshakeConn watches for the SETTINGS frame with which every HTTP/2 server begins. It sends nil on result once net/http has
// applied the frame, or an error if the frame does not come.
type http2HandshakeConn struct {
	net.Conn
	result   chan error
	reported bool
	// head holds the length and the type of the first frame.
	head      [4]byte
	bytesRead int
}

// frameHeaderSize is the size, in bytes, of an HTTP/2 frame without its payload.
const frameHeaderSize = 9

func (c *http2HandshakeConn) Read(p []byte) (int, error) {
	if !c.reported && c.bytesRead >= frameHeaderSize+int(binary.BigEndian.Uint32(c.head[:])>>8) {
		c.reportHandshakeResult(nil) // net/http reads again only after it has processed the frame
	}
	n, err := c.Conn.Read(p)
	if c.reported {
		return n, err
	}
	copy(c.head[min(c.bytesRead, len(c.head)):], p[:n])
	switch c.bytesRead += n; {
	case err != nil && strings.Contains(err.Error(), "remote error: tls"):
		c.reportHandshakeResult(refusedError{"it refuses the TLS connection, as services do that require a client certificate"})
	case err != nil, c.bytesRead >= len(c.head) && http2.FrameType(c.head[3]) != http2.FrameSettings:
		c.reportHandshakeResult(errNoHTTP2)
	}
	return n, err
}

func (c *http2HandshakeConn) reportHandshakeResult(err error) {
	c.reported = true
	c.result <- err
}

// isCallNotProcessedError reports whether the upstream has guaranteed that it did not process a call, by REFUSED_STREAM or by a GOAWAY
// that excludes the stream. net/http does not export the error for the second case.
func isCallNotProcessedError(err error) bool {
	return http2ResetCode(err) == http2.ErrCodeRefusedStream ||
		err.Error() == "http2: Transport received Server's graceful shutdown GOAWAY"
}

// maxBatchSize is how many bytes may be pending before writeBatchingConn.Write blocks.
const maxBatchSize = 64 << 10

// writeBatchingConn combines the writes of concurrent calls. Without it, net/http's HTTP/2 client makes one system call for each
// frame, and so does the upstream that reads them.
type writeBatchingConn struct {
	net.Conn
	writing sync.WaitGroup

	mu      sync.Mutex
	changed sync.Cond
	pending []byte
	err     error
}

func newWriteBatchingConn(c net.Conn) *writeBatchingConn {
	b := &writeBatchingConn{Conn: c}
	b.changed.L = &b.mu
	b.writing.Go(b.writeLoop)
	return b
}

// Write queues p to be sent in the background. If it returns an error, an earlier write has failed or the connection is closed.
func (b *writeBatchingConn) Write(p []byte) (int, error) {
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

func (b *writeBatchingConn) writeLoop() {
	var batch []byte
	for b.waitForData() {
		runtime.Gosched() // lets runnable calls add their frames to this batch
		b.mu.Lock()
		batch, b.pending = b.pending, batch[:0]
		b.changed.Broadcast()
		b.mu.Unlock()
		if _, err := b.Conn.Write(batch); err != nil {
			b.fail(err) // Read still returns the data that has arrived, and then fails too
		}
	}
}

// waitForData blocks until bytes are pending. It returns false once the connection has failed or is closed.
func (b *writeBatchingConn) waitForData() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.pending) == 0 && b.err == nil {
		b.changed.Wait()
	}
	return b.err == nil
}

func (b *writeBatchingConn) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
	b.changed.Broadcast()
}

// Close closes the connection and discards the bytes not yet sent. The gRPC calls that wrote them have ended already, or end with the
// connection.
func (b *writeBatchingConn) Close() error {
	b.fail(net.ErrClosed)
	err := b.Conn.Close()
	b.writing.Wait()
	return err
}
