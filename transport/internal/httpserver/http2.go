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
	// frameSize is the largest frame that is read, and the least that HTTP/2 allows. A connection keeps a buffer of this size, and
	// nothing of a frame reaches a handler before its end.
	frameSize = 16 << 10
	// headRoom is how many times Limits.MaxHead is read. Beyond that net/http may end the connection with all its streams, so
	// headers that are merely too large are left to the front.
	headRoom = 4
)

// preface is what a client of HTTP/2 begins with. An HTTP/1.1 server takes prefaceHead for a request.
const (
	prefaceHead = "PRI * HTTP/2.0\r\n\r\n"
	preface     = prefaceHead + "SM\r\n\r\n"
)

func isPreface(r *http.Request) bool {
	return r.ProtoMajor == 2 && r.ProtoMinor == 0 && r.Method == "PRI" && r.RequestURI == "*" && len(r.Header) == 0
}

type muxKey struct{}

// newHTTP2 returns the server of muxes. It has no deadlines of its own: net/http's are for a whole body or answer.
func newHTTP2(l Limits) *http.Server {
	h := &http.Server{
		Handler:        http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { serveStream(r.Context().Value(muxKey{}).(*mux), w, r) }),
		MaxHeaderBytes: headRoom * l.MaxHead,
		ConnContext:    func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, muxKey{}, c) },
		ConnState:      func(c net.Conn, state http.ConnState) { c.(*mux).changed(state) },
		Protocols:      new(http.Protocols),
		HTTP2: &http.HTTP2Config{
			MaxConcurrentStreams: l.MaxStreams, MaxReadFrameSize: frameSize,
			MaxReceiveBufferPerStream: streamWindow, MaxReceiveBufferPerConnection: connWindow,
		},
	}
	h.Protocols.SetUnencryptedHTTP2(true) // TLS ends below net/http
	return h
}

// upgrade hands the connection over to the server of HTTP/2, with what has been read of it.
func (c *conn) upgrade(w http.ResponseWriter) {
	_, buffers, err := http.NewResponseController(w).Hijack()
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	read, _ := buffers.Peek(buffers.Reader.Buffered()) // they are there
	ln := &single{next: newMux(c, append([]byte(prefaceHead), read...)), addr: c.LocalAddr()}
	_ = c.server.http2.Serve(ln) // it returns at once: the connection is served in a goroutine that Shutdown waits for
	if ln.next != nil {
		_ = ln.next.Close() // the server has stopped
	}
}

// single is a listener with one connection.
type single struct {
	next net.Conn
	addr net.Addr
}

func (s *single) Accept() (net.Conn, error) {
	c := s.next
	if s.next = nil; c == nil {
		return nil, net.ErrClosed
	}
	return c, nil
}

func (s *single) Close() error   { return nil }
func (s *single) Addr() net.Addr { return s.addr }

// mux is a connection that speaks HTTP/2. It keeps its place among the connections until its last handler has returned, so a client
// gains nothing by hanging up on its requests.
type mux struct {
	net.Conn
	conn *conn
	line *line
	from netip.Addr
	// stay keeps the line from being told when the server becomes lame.
	stay func() bool

	mu sync.Mutex
	// running counts the handlers. Open says that net/http has streams, which may end before or after their handlers.
	running      int
	open, closed bool
	// stuck ends a connection whose client does not take the last bytes of answers whose handlers have returned.
	stuck *time.Timer
}

func newMux(c *conn, early []byte) *mux {
	m := &mux{Conn: c.Conn, conn: c, line: newLine(c, early), from: clientAddr(c), stay: func() bool { return true }}
	c.server.muxes.Begin()
	if !c.server.lame.Load() { // else the client is told with its first answer: it would come back for ever without one
		m.stay = context.AfterFunc(c.server.leaving, m.line.goAway)
	}
	m.stuck = time.AfterFunc(AnswerRest, func() {
		c.present.met(SlowReader)
		_ = m.Close() // net/http finds it closed
	})
	m.stuck.Stop()
	return m
}

func (m *mux) Read(p []byte) (int, error) { return m.line.in.Read(p) }

// smallWrite is the size, in bytes, below which a write costs more than its bytes.
const smallWrite = 1000

// Write lets other goroutines run after a small write, if the connection has several requests. net/http collects their frames until
// Write returns, and sends them with one system call. grpc-go's writer does the same.
func (m *mux) Write(p []byte) (int, error) {
	n, err := m.line.send(p)
	if n < smallWrite && m.sharers() > 1 {
		runtime.Gosched()
	}
	return n, err
}

// SetReadDeadline and SetWriteDeadline do nothing: the line has its own.
func (m *mux) SetReadDeadline(time.Time) error { return nil }

func (m *mux) SetWriteDeadline(time.Time) error { return nil }

// changed follows net/http, which says active at the first stream and idle after the last.
func (m *mux) changed(state http.ConnState) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		m.open = state != http.StateIdle
		m.settle()
	}
}

// enter counts a handler until leave. It reports false, and counts nothing, when the connection is closed.
func (m *mux) enter() (v verdict, ok bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return reset, false
	}
	if m.conn.server.lame.Load() {
		m.line.leaving.Store(true)
	}
	if m.running++; m.running > 1 {
		return m.conn.server.room.enter(m.from), true
	}
	m.settle()
	return admit, true
}

func (m *mux) leave() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.running--; m.running > 0 {
		m.conn.server.room.leave(m.from)
		return
	}
	m.settle()
}

// sharers returns how many requests share the connection, at least 1.
func (m *mux) sharers() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(m.running, 1)
}

// settle draws the consequences of a change. It is called with mu held.
func (m *mux) settle() {
	m.stuck.Stop()
	switch {
	case m.running > 0:
		m.conn.to(answering)
	case m.closed:
		m.conn.gone()
		m.conn.server.muxes.End()
	case m.open:
		m.conn.to(answering)
		m.stuck.Reset(AnswerRest)
	default:
		m.conn.rests()
		m.conn.to(idle)
	}
}

// Close ends the connection.
func (m *mux) Close() error {
	m.stay()
	err := m.Conn.Close()
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.closed {
		m.closed = true
		m.settle()
	}
	return err
}

// A verdict is what becomes of a request by HTTP/2.
type verdict uint8

const (
	admit verdict = iota
	refuse
	// reset is for when clients do not even read their refusals, which take room too.
	reset
)

// room counts the requests of HTTP/2 connections beyond the first of each, for all connections together.
type room struct {
	// size is how many are admitted, 0 for any number. Share is how many of them one address may count on, 0 for all.
	size   int64
	used   atomic.Int64
	shares perAddress
}

func newRoom(l Limits) *room {
	r := &room{shares: perAddress{open: make(map[netip.Addr]int)}}
	if l.MaxConns > 0 {
		r.size = int64(max(l.MaxConns, l.MaxStreams))
	}
	if l.MaxConnsPerAddress > 0 {
		r.shares.max = max(l.MaxConnsPerAddress, l.MaxStreams)
	}
	return r
}

// enter counts a request until leave, whatever the verdict. An address may go beyond its share while the room is nearly empty, as
// several browsers behind one address do for a moment. With its refusals, it then takes half of the room at most.
func (r *room) enter(from netip.Addr) verdict {
	used, size := r.used.Add(1), r.size
	if !r.shares.add(from, 1, true) {
		size /= 4
	}
	switch {
	case r.size == 0 || used <= size:
		return admit
	case used <= 2*size:
		return refuse
	default:
		return reset
	}
}

func (r *room) leave(from netip.Addr) {
	r.shares.add(from, -1, true)
	r.used.Add(-1)
}
