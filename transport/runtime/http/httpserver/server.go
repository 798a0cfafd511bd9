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

	"holon/transport/runtime/wake"
)

// Limits bound the resources that clients can use. httpapi.Limits describes the fields.
type Limits struct {
	ReadHeaderTimeout, IdleTimeout, IdleGrace time.Duration
	PingInterval, PingTimeout                 time.Duration
	// MaxHeadBytes limits the size of a request's target and headers together.
	MaxHeadBytes                             int
	MaxConns, MaxConnsPerAddress, MaxStreams int
	// HTTP2OverTLS and HTTP2Cleartext say where clients may use HTTP/2.
	HTTP2OverTLS, HTTP2Cleartext bool
}

// Server serves a Handler on one or several listeners. Its limits apply to all listeners together.
type Server struct {
	handler Handler
	limits  Limits
	// tls is nil if the server does not use TLS.
	tls *tls.Config
	// http1 serves every connection at first, and passes HTTP/2 connections to http2.
	http1, http2 *http.Server

	// listeners has one entry for each call of Start.
	listeners []*limitListener
	serving   sync.WaitGroup
	// connsByAddress enforces Limits.MaxConnsPerAddress.
	connsByAddress addressCounter
	// slots is a semaphore with a capacity of Limits.MaxConns. It is nil if there is no limit.
	slots   chan struct{}
	tracked connSet

	// draining is set by StartDrain. stopping is set by Shutdown, before it closes the listeners.
	draining, stopping atomic.Bool
	// drainCtx ends when the server begins to drain.
	drainCtx       context.Context
	cancelDrainCtx context.CancelFunc

	inFlight    atomic.Int64
	streamLimit *streamLimiter
	// openConns counts all connections, and openHTTP2Conns the HTTP/2 connections. They are used only for counting and waiting, so
	// InFlight.Close is never called.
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
	s.http1, s.http2 = newHTTP1Server(l), newHTTP2Server(l)
	for _, h := range []*http.Server{s.http1, s.http2} {
		h.IdleTimeout = l.IdleTimeout
		h.DisableGeneralOptionsHandler = true                          // otherwise net/http would respond to OPTIONS * itself
		h.ErrorLog = slog.NewLogLogger(log.Handler(), slog.LevelDebug) // the mistakes of clients do not deserve a higher level
	}
	return s
}

// EnableTLS makes the server use TLS. Call it before Start.
func (s *Server) EnableTLS(c *tls.Config) {
	s.tls = c.Clone()
	s.tls.NextProtos = []string{"http/1.1"}
	if s.limits.HTTP2OverTLS {
		s.tls.NextProtos = []string{alpnHTTP2, "http/1.1"}
	}
}

// Start serves on ln until Shutdown, in addition to the listeners of earlier calls. If serving on ln fails before Shutdown, onFailure is
// called once.
func (s *Server) Start(ln net.Listener, onFailure func(error)) {
	limited := newLimitListener(ln, s)
	s.listeners = append(s.listeners, limited)
	s.serving.Go(func() {
		if err := s.http1.Serve(limited); !s.stopping.Load() {
			onFailure(err)
		}
	})
}

// InFlight returns how many requests are being served.
func (s *Server) InFlight() int { return int(s.inFlight.Load()) }

// Connections returns how many connections are open, including idle ones.
func (s *Server) Connections() int { return s.openConns.Count() }

// AtConnectionLimit reports whether Limits.MaxConns connections are open, so that the next client must wait.
func (s *Server) AtConnectionLimit() bool { return s.slots != nil && len(s.slots) == cap(s.slots) }

// serveRequest is the common entry point for requests of both protocols: conn.serve calls it for HTTP/1.1, and serveStream for HTTP/2.
// It passes the request to Handler.Serve, or to Handler.Refuse if refusal is not nil.
func (s *Server) serveRequest(w http.ResponseWriter, r *http.Request, x *Exchange, refusal *Refusal) {
	s.inFlight.Add(1)
	defer s.inFlight.Add(-1)
	if refusal == nil {
		s.handler.Serve(w, r, x)
		return
	}
	x.recordFailure(refusal.Cause)
	s.handler.Refuse(w, r, refusal)
}

// StartDrain makes clients move to a new connection. HTTP/2 clients get a GOAWAY at once, and HTTP/1.1 clients get Connection: close
// with their next response. The server still accepts requests and connections.
func (s *Server) StartDrain() {
	s.draining.Store(true)
	s.cancelDrainCtx()
}

// Shutdown stops accepting, waits for requests in flight until ctx ends, and closes the remaining connections.
//
// It loses no request that a client sends within Limits.IdleGrace. HTTP/1.1 can announce a close only in a response, so an idle
// connection cannot be warned. After closing the listeners, the server therefore keeps serving the open connections, each of which
// ends with its next response, until none is open or the grace period has passed. Then it closes the idle ones. A request is lost only
// if it races with that close, or if its headers are still incomplete then. Clients must handle that anyway, because any server closes
// connections in the same way after its idle timeout.
//
// An HTTP/2 client got a first GOAWAY when the drain began. After the grace period, net/http's GOAWAY names the last request that the
// server has seen, so the client can safely repeat later ones.
//
// Connections that the kernel has established and the server has not accepted belong to the socket. They are reset when its last
// descriptor is closed. If another process keeps the socket open, they wait for the next server.
func (s *Server) Shutdown(ctx context.Context) error {
	if len(s.listeners) == 0 {
		return nil
	}
	s.StartDrain()
	s.stopping.Store(true)
	var err error
	for _, ln := range s.listeners {
		if closeErr := ln.Close(); !errors.Is(closeErr, net.ErrClosed) { // ErrClosed means that the listener failed earlier, which onFailure has reported
			err = errors.Join(err, closeErr)
		}
	}
	s.serving.Wait()
	grace, cancel := context.WithTimeout(ctx, s.limits.IdleGrace)
	defer cancel()
	_ = s.openConns.Wait(grace) // the remaining connections are shut down next
	var http2Err error
	s.serving.Go(func() { http2Err = cmp.Or(s.http2.Shutdown(ctx), s.openHTTP2Conns.Wait(ctx)) })
	http1Err := s.http1.Shutdown(ctx)
	s.serving.Wait()
	if timeoutErr := cmp.Or(http1Err, http2Err); timeoutErr != nil {
		err = errors.Join(err, timeoutErr, s.http1.Close(), s.http2.Close())
	}
	return err
}

// Handler serves the requests of a Server, and is notified of refusals and of connections.
type Handler interface {
	// Serve serves a request. It must call x.PrepareHeader before it writes a status.
	Serve(w http.ResponseWriter, r *http.Request, x *Exchange)
	// Refuse writes the error response for a request that the Server refuses. If the request could not be parsed, r is an empty GET
	// request.
	Refuse(w http.ResponseWriter, r *http.Request, f *Refusal)
	// LimitExceeded is called for a request or a connection that exceeded a limit.
	LimitExceeded(c Cause)
	// ClientWaiting is called when a new client must wait because Limits.MaxConns connections are open. at is the listener's address.
	ClientWaiting(at net.Addr)
	// ConnectionsChanged is called with 1 when a connection opens, and with -1 when it closes.
	ConnectionsChanged(change int)
}

// Cause is the reason why a request or a connection was refused or aborted.
type Cause uint8

// These are the reasons for refusing or aborting a request or a connection. The zero Cause means that neither has happened.
const (
	SlowHeaders Cause = iota + 1
	SlowBody
	SlowReader
	LargeHeaders
	Malformed
	// UnwantedHTTP2 means that a client sent the HTTP/2 preface without TLS, and the Limits do not allow that.
	UnwantedHTTP2
	// TooManyFromAddress means that a connection exceeded Limits.MaxConnsPerAddress.
	TooManyFromAddress
	// TooManyStreams means that a request was refused because too many requests were open on all HTTP/2 connections together.
	TooManyStreams
)

// Refusal describes the error response for a request that the Server refuses.
type Refusal struct {
	Cause        Cause
	Status       int
	Detail, Hint string
}

func malformedRequest(detail, hint string) *Refusal {
	return &Refusal{Cause: Malformed, Status: http.StatusBadRequest, Detail: detail, Hint: hint}
}
