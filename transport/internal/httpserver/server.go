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
	// MaxHeadBytes is the size in bytes up to which a request's target and headers together are read.
	MaxHeadBytes                             int
	MaxConns, MaxConnsPerAddress, MaxStreams int
	// HTTP2OverTLS and HTTP2Cleartext say where clients may use HTTP/2.
	HTTP2OverTLS, HTTP2Cleartext bool
}

// Server serves a Front on one or several listeners, within limits for all of them together.
type Server struct {
	handler Handler
	limits  Limits
	// tls is nil for a server that speaks plainly.
	tls *tls.Config
	// http1 serves every connection at first, and hands those of HTTP/2 over to http2.
	http1, http2 *http.Server

	// listeners are those that serving goes on at.
	listeners []*limitListener
	serving   sync.WaitGroup
	// connsByAddress is nil without a limit of connections for each client.
	connsByAddress addressCounter
	// slots has room for every connection that may be open; it is nil without a limit.
	slots   chan struct{}
	tracked connSet

	// draining servers want to be rid of their clients; stopping ones have closed their listener themselves.
	draining, stopping atomic.Bool
	// drainCtx ends when the server becomes lame.
	drainCtx       context.Context
	cancelDrainCtx context.CancelFunc

	inFlight    atomic.Int64
	streamLimit *streamLimiter
	// openConns counts all connections, muxes those of HTTP/2.
	openConns, openHTTP2Conns wake.InFlight
}

// New returns a server that does not serve yet.
func New(handler Handler, l Limits, log *slog.Logger) *Server {
	s := &Server{handler: handler, limits: l, streamLimit: newStreamLimiter(l), connsByAddress: addressCounter{max: l.MaxConnsPerAddress, counts: make(map[netip.Addr]int)}}
	s.tracked.conns = make(map[*conn]struct{})
	s.drainCtx, s.cancelDrainCtx = context.WithCancel(context.Background())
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

// EnableTLS has the server speak TLS. It is called before Start.
func (s *Server) EnableTLS(c *tls.Config) {
	s.tls = c.Clone()
	s.tls.NextProtos = []string{"http/1.1"}
	if s.limits.HTTP2OverTLS {
		s.tls.NextProtos = []string{alpnHTTP2, "http/1.1"}
	}
}

// Start serves on ln until Shutdown, beside the listeners of earlier calls. died is called, once, when serving there ends by itself.
func (s *Server) Start(ln net.Listener, died func(error)) {
	limited := newLimitListener(ln, s)
	s.listeners = append(s.listeners, limited)
	s.serving.Go(func() {
		if err := s.http1.Serve(limited); !s.stopping.Load() {
			died(err)
		}
	})
}

// InFlight returns how many requests are being answered.
func (s *Server) InFlight() int { return int(s.inFlight.Load()) }

// Connections returns how many connections are open, used or not.
func (s *Server) Connections() int { return s.openConns.Count() }

// Full reports whether all connections that there may be are open, so that the next client waits.
func (s *Server) Full() bool { return s.slots != nil && len(s.slots) == cap(s.slots) }

// serveRequest passes a request to the front, unless there is a refusal for it.
func (s *Server) serveRequest(w http.ResponseWriter, r *http.Request, x *Exchange, refusal *Refusal) {
	s.inFlight.Add(1)
	defer s.inFlight.Add(-1)
	if refusal == nil {
		s.handler.Serve(w, r, x)
		return
	}
	x.fail(refusal.Cause)
	s.handler.Refuse(w, r, refusal)
}

// StartDrain tells clients to come back on another connection: those of HTTP/2 at once, others with their next answer. The server takes
// requests and connections as before.
func (s *Server) StartDrain() {
	s.draining.Store(true)
	s.cancelDrainCtx()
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
	if len(s.listeners) == 0 {
		return nil
	}
	s.StartDrain()
	s.stopping.Store(true)
	var err error
	for _, ln := range s.listeners {
		if closeErr := ln.Close(); !errors.Is(closeErr, net.ErrClosed) { // else it died before, which its owner has been told
			err = errors.Join(err, closeErr)
		}
	}
	s.serving.Wait()
	grace, cancel := context.WithTimeout(ctx, s.limits.IdleGrace)
	defer cancel()
	_ = s.openConns.Wait(grace) // those that have not gone by themselves are dealt with next
	var http2Err error
	s.serving.Go(func() { http2Err = cmp.Or(s.http2.Shutdown(ctx), s.openHTTP2Conns.Wait(ctx)) })
	http1Err := s.http1.Shutdown(ctx)
	s.serving.Wait()
	if timeoutErr := cmp.Or(http1Err, http2Err); timeoutErr != nil {
		err = errors.Join(err, timeoutErr, s.http1.Close(), s.http2.Close())
	}
	return err
}

// Handler answers the requests of a Server, and is told what becomes of its clients.
type Handler interface {
	// Serve answers a request. It calls x.Answer before it writes a status.
	Serve(w http.ResponseWriter, r *http.Request, x *Exchange)
	// Refuse answers a request that comes to no handler. The request is blank where none could be read.
	Refuse(w http.ResponseWriter, r *http.Request, f *Refusal)
	// LimitExceeded counts a request or a connection that met a limit.
	LimitExceeded(c Cause)
	// ClientWaiting says that a client has to wait for a connection.
	ClientWaiting(at net.Addr)
	// ConnectionsChanged says that a connection was opened (1) or closed (-1).
	ConnectionsChanged(change int)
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
	// TooManyFromAddress is a connection over Limits.MaxConnsPerAddress.
	TooManyFromAddress
	// TooManyStreams is a request over the limit for all HTTP/2 connections together.
	TooManyStreams
)

// Refusal is what a client is told whose request comes to no handler.
type Refusal struct {
	Cause        Cause
	Status       int
	Detail, Hint string
}

func malformedRequest(detail, hint string) *Refusal {
	return &Refusal{Cause: Malformed, Status: http.StatusBadRequest, Detail: detail, Hint: hint}
}
