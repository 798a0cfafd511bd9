package httpserver

import (
	"context"
	"math"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// streamWindow is how many bytes of a body a client may send before the handler reads them.
	streamWindow = 256 << 10
	// maxFrameSize is the largest frame that the server accepts, and the minimum that HTTP/2 allows. It is small because each
	// connection keeps a buffer of this size, and a handler gets no byte of a frame before the frame is complete.
	maxFrameSize = 16 << 10
	// http2HeadFactor raises net/http's own limit on HTTP/2 headers to this multiple of Limits.MaxHeadBytes. Moderately oversized
	// headers then reach the Handler, which refuses only that request. net/http might end the connection with all its streams.
	http2HeadFactor = 4
)

// preface is the first bytes that an HTTP/2 client sends. An HTTP/1.1 server parses prefaceHead as a request.
const (
	prefaceHead = "PRI * HTTP/2.0\r\n\r\n"
	preface     = prefaceHead + "SM\r\n\r\n"
)

func isHTTP2Preface(r *http.Request) bool {
	return r.ProtoMajor == 2 && r.ProtoMinor == 0 && r.Method == "PRI" && r.RequestURI == "*" && len(r.Header) == 0
}

type http2ConnKey struct{}

// connWindow returns how many unread body bytes a client may send on all streams of a connection together. It has room for every
// stream, so that slow gRPC methods cannot stall the other calls. The limit on all requests of the server bounds the memory.
func connWindow(l Limits) int { return min(l.MaxStreams*streamWindow, math.MaxInt32) }

// newHTTP2Server returns the http.Server for HTTP/2 connections. It has no read or write timeout, because net/http would apply such a
// timeout to a whole body or response.
func newHTTP2Server(l Limits) *http.Server {
	h := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			serveStream(r.Context().Value(http2ConnKey{}).(*http2Conn), w, r)
		}),
		MaxHeaderBytes: http2HeadFactor * l.MaxHeadBytes,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, http2ConnKey{}, c)
		},
		ConnState: func(c net.Conn, state http.ConnState) { c.(*http2Conn).onStateChange(state) },
		Protocols: new(http.Protocols),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: l.MaxStreams, MaxReadFrameSize: maxFrameSize,
			MaxReceiveBufferPerStream: streamWindow, MaxReceiveBufferPerConnection: connWindow(l),
			SendPingTimeout: l.PingInterval, PingTimeout: l.PingTimeout,
		},
	}
	h.Protocols.SetUnencryptedHTTP2(true) // TLS is handled below net/http
	return h
}

// switchToHTTP2 passes the connection to the HTTP/2 server, together with the bytes that have been read from it.
func (c *conn) switchToHTTP2(w http.ResponseWriter) {
	_, buffers, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	read, _ := buffers.Peek(buffers.Reader.Buffered()) // cannot fail for buffered bytes
	ln := &oneConnListener{next: newHTTP2Conn(c, append([]byte(prefaceHead), read...)), addr: c.LocalAddr()}
	_ = c.server.http2.Serve(ln) // returns at once; a goroutine that Shutdown waits for serves the connection
	if ln.next != nil {
		_ = ln.next.Close() // the server has stopped
	}
}

// oneConnListener is a listener that returns one connection, and then reports that it is closed.
type oneConnListener struct {
	next net.Conn
	addr net.Addr
}

func (l *oneConnListener) Accept() (net.Conn, error) {
	c := l.next
	if l.next = nil; c == nil {
		return nil, net.ErrClosed
	}
	return c, nil
}

func (l *oneConnListener) Close() error   { return nil }
func (l *oneConnListener) Addr() net.Addr { return l.addr }

// http2Conn is a client's connection that uses HTTP/2. It counts towards the connection limits until its last handler has returned, so
// a client cannot start more work by disconnecting and reconnecting.
type http2Conn struct {
	net.Conn
	conn      *conn
	transport *http2Transport
	addr      netip.Addr
	// stopDrainNotice unregisters the callback that sends a GOAWAY frame on this connection when the server begins to drain.
	stopDrainNotice func() bool

	mu sync.Mutex
	// handlers counts the running handlers. hasStreams is true while net/http has open streams, which may end before or after their
	// handlers.
	handlers           int
	hasStreams, closed bool
	// flushTimer closes the connection if the client does not read the last bytes of responses whose handlers have returned.
	flushTimer *time.Timer
}

func newHTTP2Conn(c *conn, buffered []byte) *http2Conn {
	m := &http2Conn{Conn: c.Conn, conn: c, transport: newHTTP2Transport(c, buffered), addr: clientAddr(c), stopDrainNotice: func() bool { return true }}
	c.server.openHTTP2Conns.Begin()
	if !c.server.draining.Load() { // during a drain, GOAWAY waits for the first request, or else the client would reconnect for ever
		m.stopDrainNotice = context.AfterFunc(c.server.drainCtx, m.transport.goAway)
	}
	m.flushTimer = time.AfterFunc(MaxResponseStall, func() {
		c.exchange.recordFailure(SlowReader)
		_ = m.Close() // net/http notices the closed connection
	})
	m.flushTimer.Stop()
	return m
}

func (h *http2Conn) Read(p []byte) (int, error) { return h.transport.in.Read(p) }

// smallWriteBytes is the size below which the system call costs more than copying the bytes.
const smallWriteBytes = 1000

// Write sends p. After a small write on a connection with several requests, it yields to other goroutines. net/http collects the
// frames of the other requests meanwhile, and sends them with one system call. grpc-go's writer does the same.
func (h *http2Conn) Write(p []byte) (int, error) {
	n, err := h.transport.send(p)
	if n < smallWriteBytes && h.concurrentRequests() > 1 {
		runtime.Gosched()
	}
	return n, err
}

// SetReadDeadline and SetWriteDeadline do nothing, because the http2Transport sets its own deadlines.
func (h *http2Conn) SetReadDeadline(time.Time) error { return nil }

func (h *http2Conn) SetWriteDeadline(time.Time) error { return nil }

// onStateChange is net/http's ConnState hook. net/http reports StateActive at the first stream, and StateIdle after the last.
func (h *http2Conn) onStateChange(state http.ConnState) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed {
		h.hasStreams = state != http.StateIdle
		h.updateIdleState()
	}
}

// beginHandler counts a handler as running, until endHandler. It also decides whether the limit on HTTP/2 requests admits the request.
// If the connection is closed, it counts nothing and returns false.
func (h *http2Conn) beginHandler() (admission streamAdmission, connOpen bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return resetStream, false
	}
	if h.conn.server.draining.Load() {
		h.transport.goAwayDue.Store(true)
	}
	if h.handlers++; h.handlers > 1 {
		return h.conn.server.streamLimit.acquire(h.addr), true
	}
	h.updateIdleState()
	return admitStream, true
}

func (h *http2Conn) endHandler() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.handlers--; h.handlers > 0 {
		h.conn.server.streamLimit.release(h.addr)
		return
	}
	h.updateIdleState()
}

// concurrentRequests returns how many requests share the connection, at least 1.
func (h *http2Conn) concurrentRequests() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return max(h.handlers, 1)
}

// updateIdleState updates whether the connection counts as idle, and starts or stops flushTimer. It runs when a handler or stream begins
// or ends. Once a closed connection has no running handler, it stops counting towards the connection limits. The caller holds mu.
func (h *http2Conn) updateIdleState() {
	h.flushTimer.Stop()
	switch {
	case h.handlers > 0:
		h.conn.setPhase(phaseResponding)
	case h.closed:
		h.conn.releaseConnSlot()
		h.conn.server.openHTTP2Conns.End()
	case h.hasStreams:
		h.conn.setPhase(phaseResponding)
		h.flushTimer.Reset(MaxResponseStall)
	default:
		h.conn.markIdle()
		h.conn.setPhase(phaseIdle)
	}
}

// Close closes the connection. It keeps counting towards the connection limits until its last handler has returned.
func (h *http2Conn) Close() error {
	h.stopDrainNotice()
	err := h.Conn.Close()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed {
		h.closed = true
		h.updateIdleState()
	}
	return err
}

// streamAdmission says whether an HTTP/2 request is served, refused with an error, or reset without a response.
type streamAdmission uint8

const (
	admitStream streamAdmission = iota
	refuseStream
	// resetStream means that the request is aborted without a response. It is used when too many error responses are already in
	// flight, for example because clients do not read them.
	resetStream
)

// streamLimiter limits the open HTTP/2 requests of all connections together. The first request of each connection is not counted,
// because the connection limit covers it.
type streamLimiter struct {
	// capacity is how many concurrent requests are admitted; 0 means any number. byAddress counts the requests of each client address,
	// and holds the limit for one address.
	capacity  int64
	used      atomic.Int64
	byAddress addressCounter
}

func newStreamLimiter(l Limits) *streamLimiter {
	r := &streamLimiter{byAddress: addressCounter{counts: make(map[netip.Addr]int)}}
	if l.MaxConns > 0 {
		r.capacity = int64(max(l.MaxConns, l.MaxStreams))
	}
	if l.MaxConnsPerAddress > 0 {
		r.byAddress.max = max(l.MaxConnsPerAddress, l.MaxStreams)
	}
	return r
}

// acquire decides whether a request is admitted. It counts the request until release, even if the request is refused.
//
// An address may exceed its own limit while less than a quarter of the capacity is in use. That allows for short bursts from several
// browsers behind one address. Including its refused requests, the address then uses at most half of the capacity.
func (l *streamLimiter) acquire(from netip.Addr) streamAdmission {
	used, size := l.used.Add(1), l.capacity
	if !l.byAddress.add(from, 1, true) {
		size /= 4
	}
	switch {
	case l.capacity == 0 || used <= size:
		return admitStream
	case used <= 2*size:
		return refuseStream
	default:
		return resetStream
	}
}

func (l *streamLimiter) release(from netip.Addr) {
	l.byAddress.add(from, -1, true)
	l.used.Add(-1)
}
