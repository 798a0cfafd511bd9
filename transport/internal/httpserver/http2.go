package httpserver

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// streamWindow is how many bytes of a body a client may send ahead of the handler.
	streamWindow = 256 << 10
	// connWindow is that for all streams of a connection, and the most that net/http allows. It is used up only when 16 handlers
	// do not read.
	connWindow = 4<<20 - 1
	// maxFrameSize is the largest frame that is read, and the least that HTTP/2 allows. A connection keeps a buffer of this size, and
	// nothing of a frame reaches a handler before its end.
	maxFrameSize = 16 << 10
	// http2HeadFactor is how many times Limits.MaxHeadBytes is read. Beyond that net/http may end the connection with all its streams, so
	// headers that are merely too large are left to the front.
	http2HeadFactor = 4
)

// preface is what a client of HTTP/2 begins with. An HTTP/1.1 server takes prefaceHead for a request.
const (
	prefaceHead = "PRI * HTTP/2.0\r\n\r\n"
	preface     = prefaceHead + "SM\r\n\r\n"
)

func isPreface(r *http.Request) bool {
	return r.ProtoMajor == 2 && r.ProtoMinor == 0 && r.Method == "PRI" && r.RequestURI == "*" && len(r.Header) == 0
}

type http2ConnKey struct{}

// newHTTP2 returns the server of muxes. It has no deadlines of its own: net/http's are for a whole body or answer.
func newHTTP2(l Limits) *http.Server {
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
			MaxReceiveBufferPerStream: streamWindow, MaxReceiveBufferPerConnection: connWindow,
		},
	}
	h.Protocols.SetUnencryptedHTTP2(true) // TLS ends below net/http
	return h
}

// switchToHTTP2 hands the connection over to the server of HTTP/2, with what has been read of it.
func (c *conn) switchToHTTP2(w http.ResponseWriter) {
	_, buffers, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	read, _ := buffers.Peek(buffers.Reader.Buffered()) // they are there
	ln := &oneConnListener{next: newHTTP2Conn(c, append([]byte(prefaceHead), read...)), addr: c.LocalAddr()}
	_ = c.server.http2.Serve(ln) // it returns at once: the connection is served in a goroutine that Shutdown waits for
	if ln.next != nil {
		_ = ln.next.Close() // the server has stopped
	}
}

// oneConnListener is a listener with one connection.
type oneConnListener struct {
	next net.Conn
	addr net.Addr
}

func (s *oneConnListener) Accept() (net.Conn, error) {
	c := s.next
	if s.next = nil; c == nil {
		return nil, net.ErrClosed
	}
	return c, nil
}

func (s *oneConnListener) Close() error   { return nil }
func (s *oneConnListener) Addr() net.Addr { return s.addr }

// http2Conn is a connection that speaks HTTP/2. It keeps its place among the connections until its last handler has returned, so a client
// gains nothing by hanging up on its requests.
type http2Conn struct {
	net.Conn
	conn      *conn
	transport *http2Transport
	addr      netip.Addr
	// stopDrainNotice keeps the line from being told when the server becomes lame.
	stopDrainNotice func() bool

	mu sync.Mutex
	// handlers counts the handlers. Open says that net/http has streams, which may end before or after their handlers.
	handlers           int
	hasStreams, closed bool
	// flushTimer ends a connection whose client does not take the last bytes of answers whose handlers have returned.
	flushTimer *time.Timer
}

func newHTTP2Conn(c *conn, buffered []byte) *http2Conn {
	m := &http2Conn{Conn: c.Conn, conn: c, transport: newHTTP2Transport(c, buffered), addr: clientAddr(c), stopDrainNotice: func() bool { return true }}
	c.server.openHTTP2Conns.Begin()
	if !c.server.draining.Load() { // else the client is told with its first answer: it would come back for ever without one
		m.stopDrainNotice = context.AfterFunc(c.server.drainCtx, m.transport.goAway)
	}
	m.flushTimer = time.AfterFunc(MaxResponseStall, func() {
		c.exchange.fail(SlowReader)
		_ = m.Close() // net/http finds it closed
	})
	m.flushTimer.Stop()
	return m
}

func (h *http2Conn) Read(p []byte) (int, error) { return h.transport.in.Read(p) }

// smallWriteBytes is the size, in bytes, below which a write costs more than its bytes.
const smallWriteBytes = 1000

// Write lets other goroutines run after a small write, if the connection has several requests. net/http collects their frames until
// Write returns, and sends them with one system call. grpc-go's writer does the same.
func (h *http2Conn) Write(p []byte) (int, error) {
	n, err := h.transport.send(p)
	if n < smallWriteBytes && h.concurrency() > 1 {
		runtime.Gosched()
	}
	return n, err
}

// SetReadDeadline and SetWriteDeadline do nothing: the line has its own.
func (h *http2Conn) SetReadDeadline(time.Time) error { return nil }

func (h *http2Conn) SetWriteDeadline(time.Time) error { return nil }

// onStateChange follows net/http, which says active at the first stream and idle after the last.
func (h *http2Conn) onStateChange(state http.ConnState) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed {
		h.hasStreams = state != http.StateIdle
		h.updateState()
	}
}

// beginHandler counts a handler until leave. It reports false, and counts nothing, when the connection is closed.
func (h *http2Conn) beginHandler() (v decision, ok bool) {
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
	h.updateState()
	return admitStream, true
}

func (h *http2Conn) endHandler() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.handlers--; h.handlers > 0 {
		h.conn.server.streamLimit.release(h.addr)
		return
	}
	h.updateState()
}

// concurrency returns how many requests share the connection, at least 1.
func (h *http2Conn) concurrency() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return max(h.handlers, 1)
}

// updateState draws the consequences of a change. It is called with mu held.
func (h *http2Conn) updateState() {
	h.flushTimer.Stop()
	switch {
	case h.handlers > 0:
		h.conn.setPhase(phaseResponding)
	case h.closed:
		h.conn.releaseSlot()
		h.conn.server.openHTTP2Conns.End()
	case h.hasStreams:
		h.conn.setPhase(phaseResponding)
		h.flushTimer.Reset(MaxResponseStall)
	default:
		h.conn.markIdle()
		h.conn.setPhase(phaseIdle)
	}
}

// Close ends the connection.
func (h *http2Conn) Close() error {
	h.stopDrainNotice()
	err := h.Conn.Close()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed {
		h.closed = true
		h.updateState()
	}
	return err
}

// A verdict is what becomes of a request by HTTP/2.
type decision uint8

const (
	admitStream decision = iota
	refuseStream
	// resetStream is for when clients do not even read their refusals, which take room too.
	resetStream
)

// streamLimiter counts the requests of HTTP/2 connections beyond the first of each, for all connections together.
type streamLimiter struct {
	// capacity is how many are admitted, 0 for any number. Share is how many of them one address may count on, 0 for all.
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

// acquire counts a request until leave, whatever the verdict. An address may go beyond its share while the room is nearly empty, as
// several browsers behind one address do for a moment. With its refusals, it then takes half of the room at most.
func (r *streamLimiter) acquire(from netip.Addr) decision {
	used, size := r.used.Add(1), r.capacity
	if !r.byAddress.add(from, 1, true) {
		size /= 4
	}
	switch {
	case r.capacity == 0 || used <= size:
		return admitStream
	case used <= 2*size:
		return refuseStream
	default:
		return resetStream
	}
}

func (r *streamLimiter) release(from netip.Addr) {
	r.byAddress.add(from, -1, true)
	r.used.Add(-1)
}
