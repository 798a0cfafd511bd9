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
	// multiplexIdle is how long an HTTP/2 connection without calls is kept. A service announces that it closes one, so no call is lost then.
	multiplexIdle = 90 * time.Second
	// pingAfter is the silence after which a connection is pinged. gRPC servers hang up on clients that ping more often than every 5 minutes.
	pingAfter = 5*time.Minute + 10*time.Second
	// unacknowledged is how long a service's machine may leave bytes or TCP keep-alive probes unacknowledged.
	unacknowledged = 20 * time.Second
	// settingsTimeout is how long a service may take to begin HTTP/2 on a new connection.
	settingsTimeout = 2 * time.Second
	// streamWindow is how much of a response the gateway holds for a client that reads slowly.
	streamWindow = 1 << 20
)

// errNoHTTP2 says that a service accepts connections, but cannot take gRPC calls on them.
var errNoHTTP2 = errors.New("it does not speak HTTP/2 (check the port, and whether it needs https)")

// multiplexer keeps the HTTP/2 connections to services. It opens one at a time to an address, and another when all have as many streams as
// the service allows. net/http's own pool would dial once for each waiting call, and repeat calls on the same address for a minute.
type multiplexer struct {
	plain, secure dialer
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

func newMultiplexer(dial dialer, roots *x509.CertPool) *multiplexer {
	plain := func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err == nil {
			limitUnacknowledged(c, unacknowledged)
		}
		return c, err
	}
	m := &multiplexer{plain: plain, secure: secure(plain, roots, http2.NextProtoTLS), conns: map[origin][]*http.ClientConn{}, dials: map[origin]*pendingDial{}}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// reserve returns a connection that has room for one call of RoundTrip.
func (m *multiplexer) reserve(ctx context.Context, at *url.URL) (*http.ClientConn, error) {
	to := origin{at.Scheme, at.Host}
	for waited := 0; ; waited++ {
		m.mu.Lock()
		conns := m.conns[to]
		m.mu.Unlock()
		for _, c := range conns {
			if c.Err() == nil && c.Reserve() == nil {
				return c, nil
			}
		}
		if waited == mostDials {
			return nil, errRefused{"it takes no calls on new connections"}
		}
		d := m.dial(ctx, to, dialled(at), conns)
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

// mostDials is how many new connections a call waits for that others fill, or that the service closes at once.
const mostDials = 64

// dial starts a connection or joins the one that is being opened. It returns nil if the connections are no longer those that were full.
// The dial outlasts the call that starts it: others wait for it too.
func (m *multiplexer) dial(ctx context.Context, to origin, address string, full []*http.ClientConn) *pendingDial {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !slices.Equal(m.conns[to], full) {
		return nil
	}
	if d := m.dials[to]; d != nil {
		return d
	}
	d := &pendingDial{done: make(chan struct{})}
	if d.err = m.ctx.Err(); d.err != nil {
		close(d.done)
		return d
	}
	m.dials[to] = d
	m.dialing.Go(func() {
		defer close(d.done)
		c, err := m.open(context.WithValue(m.ctx, errandKey{}, ctx.Value(errandKey{})), to.scheme, address)
		m.mu.Lock()
		delete(m.dials, to)
		if d.err = err; err == nil {
			m.conns[to] = append(slices.Clip(m.conns[to]), c)
		}
		m.mu.Unlock()
		if err == nil {
			c.SetStateHook(func(c *http.ClientConn) { m.forgetClosed(to, c) })
		}
	})
	return d
}

// open returns a connection on which the service has sent its settings. Until then nothing of a call is sent, so that it can go elsewhere.
func (m *multiplexer) open(ctx context.Context, scheme, address string) (*http.ClientConn, error) {
	dial := m.plain
	if scheme == "https" {
		dial = m.secure
	}
	raw, err := dial(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	conn := &greetedConn{Conn: newBatchedConn(raw), greeted: make(chan error, 1)}
	t := &http.Transport{
		DialContext: func(context.Context, string, string) (net.Conn, error) { return conn, nil },
		Protocols:   new(http.Protocols), IdleConnTimeout: multiplexIdle, DisableCompression: true, MaxResponseHeaderBytes: maxAnswerHeader,
		HTTP2: &http.HTTP2Config{SendPingTimeout: pingAfter, MaxReceiveBufferPerStream: streamWindow},
	}
	t.Protocols.SetUnencryptedHTTP2(true) // TLS, if any, is below
	ctx, cancel := context.WithTimeout(ctx, settingsTimeout)
	defer cancel()
	c, err := t.NewClientConn(ctx, "http", address)
	if err == nil {
		select {
		case err = <-conn.greeted:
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

// greet returns when the service has begun HTTP/2 on a new connection. A ping would be cheaper, but gRPC servers hang up on frequent ones.
func (m *multiplexer) greet(ctx context.Context, at *url.URL) error {
	c, err := m.open(ctx, at.Scheme, dialled(at))
	if err == nil {
		_ = c.Close() // it has no calls
	}
	return err
}

func (m *multiplexer) forgetClosed(to origin, c *http.ClientConn) {
	if c.Err() == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.conns[to] = slices.DeleteFunc(slices.Clone(m.conns[to]), func(other *http.ClientConn) bool { return other == c })
	if len(m.conns[to]) == 0 {
		delete(m.conns, to)
	}
}

// close ends all connections.
func (m *multiplexer) close() {
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.dialing.Wait()
	m.mu.Lock()
	all := m.conns
	m.conns = map[origin][]*http.ClientConn{}
	m.mu.Unlock()
	for _, conns := range all {
		for _, c := range conns {
			_ = c.Close() // nobody is left to tell
		}
	}
}

// greetedConn reports when net/http has applied the SETTINGS frame with which every HTTP/2 server begins, or why there is none.
type greetedConn struct {
	net.Conn
	greeted chan error
	told    bool
	// head has the length and the type of the first frame; seen counts the bytes that were read.
	head [4]byte
	seen int
}

// frameHead is the size of a frame without its payload.
const frameHead = 9

func (c *greetedConn) Read(p []byte) (int, error) {
	if !c.told && c.seen >= frameHead+int(binary.BigEndian.Uint32(c.head[:])>>8) {
		c.tell(nil) // net/http reads on only when it has handled what it has
	}
	n, err := c.Conn.Read(p)
	if c.told {
		return n, err
	}
	copy(c.head[min(c.seen, len(c.head)):], p[:n])
	switch c.seen += n; {
	case err != nil && strings.Contains(err.Error(), "remote error: tls"):
		c.tell(errRefused{"it refuses the TLS connection, as services do that require a client certificate"})
	case err != nil, c.seen >= len(c.head) && http2.FrameType(c.head[3]) != http2.FrameSettings:
		c.tell(errNoHTTP2)
	}
	return n, err
}

func (c *greetedConn) tell(err error) {
	c.told = true
	c.greeted <- err
}

// unprocessed reports whether a service has said that it did nothing of a call: by REFUSED_STREAM, or by a GOAWAY that leaves it out.
// net/http does not export the error for the second.
func unprocessed(err error) bool {
	return resetBy(err) == http2.ErrCodeRefusedStream ||
		err.Error() == "http2: Transport received Server's graceful shutdown GOAWAY"
}

// batchSize is how many bytes may wait for the next write before Write blocks.
const batchSize = 64 << 10

// batchedConn joins the writes of concurrent calls. net/http's HTTP/2 client makes a system call for each frame, and so does
// the service that reads them.
type batchedConn struct {
	net.Conn
	writing sync.WaitGroup

	mu      sync.Mutex
	changed sync.Cond
	waiting []byte
	err     error
}

func newBatchedConn(c net.Conn) *batchedConn {
	b := &batchedConn{Conn: c}
	b.changed.L = &b.mu
	b.writing.Go(b.write)
	return b
}

// Write returns the error of an earlier write, if there was one.
func (b *batchedConn) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.waiting) >= batchSize && b.err == nil {
		b.changed.Wait()
	}
	if b.err != nil {
		return 0, b.err
	}
	b.waiting = append(b.waiting, p...)
	b.changed.Broadcast()
	return len(p), nil
}

func (b *batchedConn) write() {
	var batch []byte
	for b.await() {
		runtime.Gosched() // calls that are ready to run add their frames
		b.mu.Lock()
		batch, b.waiting = b.waiting, batch[:0]
		b.changed.Broadcast()
		b.mu.Unlock()
		if _, err := b.Conn.Write(batch); err != nil {
			b.fail(err) // the reader still gets what the service has sent, and then the same error
		}
	}
}

// await reports whether there is something to write, and false at the end.
func (b *batchedConn) await() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for len(b.waiting) == 0 && b.err == nil {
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
