package httpserver

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"holon/transport/wake"
)

// Limits bound what clients can cost. web.Limits describes the fields.
type Limits struct {
	ReadHeaderTimeout, IdleTimeout, IdleGrace time.Duration
	// MaxHead is the size in bytes up to which a request's target and headers together are read.
	MaxHead                                  int
	MaxConns, MaxConnsPerAddress, MaxStreams int
	// HTTP2OverTLS and HTTP2InClear say where clients may use HTTP/2.
	HTTP2OverTLS, HTTP2InClear bool
}

// Server serves a Front on one or several listeners, within limits for all of them together.
type Server struct {
	front  Front
	limits Limits
	// tls is nil for a server that speaks plainly.
	tls *tls.Config
	// http1 serves every connection at first, and hands those of HTTP/2 over to http2.
	http1, http2 *http.Server

	// gates are those that serving goes on at.
	gates   []*gate
	serving sync.WaitGroup
	// shares is nil without a limit of connections for each client.
	shares perAddress
	// slots has room for every connection that may be open; it is nil without a limit.
	slots  chan struct{}
	guests guests

	// lame servers want to be rid of their clients; stopping ones have closed their listener themselves.
	lame, stopping atomic.Bool
	// leaving ends when the server becomes lame.
	leaving context.Context
	leave   context.CancelFunc

	inFlight atomic.Int64
	room     *room
	// open counts all connections, muxes those of HTTP/2.
	open, muxes wake.InFlight
}

// New returns a server that does not serve yet.
func New(front Front, l Limits, log *slog.Logger) *Server {
	s := &Server{front: front, limits: l, room: newRoom(l), shares: perAddress{max: l.MaxConnsPerAddress, open: make(map[netip.Addr]int)}}
	s.guests.all = make(map[*conn]struct{})
	s.leaving, s.leave = context.WithCancel(context.Background())
	if l.MaxConns > 0 {
		s.slots = make(chan struct{}, l.MaxConns)
	}
	s.http1, s.http2 = newHTTP1(l), newHTTP2(l)
	for _, h := range []*http.Server{s.http1, s.http2} {
		h.IdleTimeout = l.IdleTimeout
		h.DisableGeneralOptionsHandler = true                          // else net/http would answer OPTIONS * with no handler
		h.ErrorLog = slog.NewLogLogger(log.Handler(), slog.LevelDebug) // what clients do wrong is no event
	}
	return s
}

// Secure has the server speak TLS. It is called before Start.
func (s *Server) Secure(c *tls.Config) {
	s.tls = c.Clone()
	s.tls.NextProtos = []string{"http/1.1"}
	if s.limits.HTTP2OverTLS {
		s.tls.NextProtos = []string{alpnHTTP2, "http/1.1"}
	}
}

// Start serves on ln until Shutdown, beside the listeners of earlier calls. died is called, once, when serving there ends by itself.
func (s *Server) Start(ln net.Listener, died func(error)) {
	g := newGate(ln, s)
	s.gates = append(s.gates, g)
	s.serving.Go(func() {
		if err := s.http1.Serve(g); !s.stopping.Load() {
			died(err)
		}
	})
}

// InFlight returns how many requests are being answered.
func (s *Server) InFlight() int { return int(s.inFlight.Load()) }

// Connections returns how many connections are open, used or not.
func (s *Server) Connections() int { return s.open.Count() }

// Full reports whether all connections that there may be are open, so that the next client waits.
func (s *Server) Full() bool { return s.slots != nil && len(s.slots) == cap(s.slots) }

// answer passes a request to the front, unless there is a refusal for it.
func (s *Server) answer(w http.ResponseWriter, r *http.Request, x *Exchange, f *Refusal) {
	s.inFlight.Add(1)
	defer s.inFlight.Add(-1)
	if f == nil {
		s.front.Serve(w, r, x)
		return
	}
	x.met(f.Cause)
	s.front.Refuse(w, r, f)
}

// Lame tells clients to come back on another connection: those of HTTP/2 at once, others with their next answer. The server takes
// requests and connections as before.
func (s *Server) Lame() {
	s.lame.Store(true)
	s.leave()
}

// Shutdown stops accepting, waits for requests in flight until ctx ends, and closes what is left.
//
// It loses no request that a client sends within Limits.IdleGrace. A connection that is kept but not used cannot be
// told to go: HTTP/1.1 has words for it only in an answer. So, after the listener, the server first goes on with the
// connections there are, each of which ends with its next answer, until none is open or the grace has passed. What is
// still idle is closed then. A client that was idle all that time and sends at the very instant of the close, its
// request crossing it on the way, loses the request; so does one whose request began within the grace and has not all
// its headers there at the end of it. Clients must be ready for that at any time, for a kept connection may be closed
// like this by every server, after its idle timeout too.
//
// A client of HTTP/2 has been told when the server became lame. After the grace net/http names the last request that it has seen,
// so the client knows that it may repeat a later one.
//
// Connections that the kernel has finished and nobody has accepted are the listener's: they are reset with the last
// descriptor of a socket, and wait for the next server where another one outlives this process.
func (s *Server) Shutdown(ctx context.Context) error {
	if len(s.gates) == 0 {
		return nil
	}
	s.Lame()
	s.stopping.Store(true)
	var err error
	for _, g := range s.gates {
		if closed := g.Close(); !errors.Is(closed, net.ErrClosed) { // else it died before, which its owner has been told
			err = errors.Join(err, closed)
		}
	}
	s.serving.Wait()
	grace, cancel := context.WithTimeout(ctx, s.limits.IdleGrace)
	defer cancel()
	_ = s.open.Wait(grace) // those that have not gone by themselves are dealt with next
	var late2 error
	s.serving.Go(func() { late2 = cmp.Or(s.http2.Shutdown(ctx), s.muxes.Wait(ctx)) })
	late1 := s.http1.Shutdown(ctx)
	s.serving.Wait()
	if late := cmp.Or(late1, late2); late != nil {
		err = errors.Join(err, late, s.http1.Close(), s.http2.Close())
	}
	return err
}

// Front answers the requests of a Server, and is told what becomes of its clients.
type Front interface {
	// Serve answers a request. It calls x.Answer before it writes a status.
	Serve(w http.ResponseWriter, r *http.Request, x *Exchange)
	// Refuse answers a request that comes to no handler. The request is blank where none could be read.
	Refuse(w http.ResponseWriter, r *http.Request, f *Refusal)
	// Met counts a request or a connection that met a limit.
	Met(c Cause)
	// Waits says that a client has to wait for a connection.
	Waits(at net.Addr)
	// Opened says that a connection was opened (1) or closed (-1).
	Opened(change int)
}

// Cause is why a request or a connection was refused or cut.
type Cause uint8

// The causes. The zero Cause is none.
const (
	SlowHeaders Cause = iota + 1
	SlowBody
	SlowReader
	LargeHeaders
	Malformed
	// UnwantedHTTP2 is the preface of HTTP/2 without TLS, where that is not allowed.
	UnwantedHTTP2
	// ManyOfAddress is a connection over Limits.MaxConnsPerAddress.
	ManyOfAddress
	// ManyStreams is a request over the limit for all HTTP/2 connections together.
	ManyStreams
)

// Refusal is what a client is told whose request comes to no handler.
type Refusal struct {
	Cause        Cause
	Status       int
	Detail, Hint string
}

func malformed(detail, hint string) *Refusal {
	return &Refusal{Cause: Malformed, Status: http.StatusBadRequest, Detail: detail, Hint: hint}
}
