package web

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"holon/transport/internal/httpserver"
)

// Server serves a handler on one or several listeners, within limits for all of them together.
type Server struct {
	conns    *httpserver.Server
	maxConns int
}

// serving handlers are an API and what embeds one.
type serving interface{ self() *API }

// NewServer returns a server that does not serve yet. One that serves an API counts in the API's metrics, others count
// for nobody.
func NewServer(h http.Handler, l Limits, log *slog.Logger) *Server {
	a, public := h.(serving)
	f := &reception{handler: h, public: public, maxConns: l.MaxConns, log: log, notice: rate.Sometimes{Interval: time.Minute}}
	s := &Server{maxConns: l.MaxConns, conns: httpserver.New(f, httpserver.Limits{
		ReadHeaderTimeout: l.ReadHeaderTimeout, IdleTimeout: l.IdleTimeout, IdleGrace: l.IdleGrace,
		MaxHead:  l.MaxHeaderBytes + l.MaxURL, // what is a little too large for an API is refused by the API, which is exact
		MaxConns: l.MaxConns, MaxConnsPerAddress: l.MaxConnsPerAddress, MaxStreams: l.MaxStreams,
		HTTP2OverTLS: l.HTTP2 == HTTP2OverTLS || l.HTTP2 == HTTP2Always, HTTP2InClear: l.HTTP2 == HTTP2Always,
	}, log)}
	if public {
		d := a.self().dispatcher
		f.dialect, f.metrics = d.dialect, d.metrics
		d.metrics.server.Store(s)
	} else {
		f.dialect, f.metrics = &standard, newServerMetrics()
	}
	return s
}

// Secure has the server speak TLS, and offer HTTP/2 if its Limits allow that. It is called before Start.
func (s *Server) Secure(c *tls.Config) { s.conns.Secure(c) }

// Start serves on ln until Shutdown, beside the listeners of earlier calls. died is called, once, when serving there ends by
// itself: a node without its listener would be a node that only looks alive.
func (s *Server) Start(ln net.Listener, died func(error)) { s.conns.Start(ln, died) }

// InFlight returns how many requests are being answered.
func (s *Server) InFlight() int { return s.conns.InFlight() }

// Connections returns how many connections are open, used or not.
func (s *Server) Connections() int { return s.conns.Connections() }

// Full reports whether all connections that there may be are open, so that the next client waits.
func (s *Server) Full() bool { return s.conns.Full() }

// Lame tells clients to come back on another connection: those of HTTP/2 at once, others with their next answer. The server takes
// requests and connections as before. Streams end. The longer it is called before Shutdown, the fewer connections are left then.
func (s *Server) Lame() { s.conns.Lame() }

// Shutdown stops accepting, waits for requests in flight until ctx ends, and closes what is left. It loses no request that a client
// sends within Limits.IdleGrace. Connections that nobody has accepted stay with the socket, for the next server that has it.
func (s *Server) Shutdown(ctx context.Context) error { return s.conns.Shutdown(ctx) }

// Secured reports whether a request came by TLS.
func Secured(r *http.Request) bool {
	x := httpserver.Of(r.Context())
	return r.TLS != nil || x != nil && x.Secured()
}

// OnLeaving has f called, once, when the server of a request wants to be rid of its clients (see Server.Lame), unless stop is
// called before.
func OnLeaving(ctx context.Context, f func()) (stop func() bool) {
	return context.AfterFunc(leaving(ctx), f)
}

// reception stands between a Server's connections and its handler. It makes problems and metrics of what the connections refuse.
type reception struct {
	handler http.Handler
	// public says that the handler is an API, whose limits are settings.
	public   bool
	maxConns int
	dialect  *dialect
	metrics  *serverMetrics
	notice   rate.Sometimes
	log      *slog.Logger
	// unwanted warns of HTTP/2 without TLS. Such a client cannot read its refusal.
	unwanted sync.Once
}

// limitOf has the limit that each cause is counted under.
var limitOf = [...]limit{
	httpserver.SlowHeaders: readHeaderTimeout, httpserver.SlowBody: bodyTimeout, httpserver.SlowReader: writeTimeout,
	httpserver.LargeHeaders: maxHeaderSize, httpserver.Malformed: malformed, httpserver.UnwantedHTTP2: malformed,
	httpserver.ManyOfAddress: maxConnectionsPerAddress, httpserver.ManyStreams: maxConnections,
}

// settingHints are the hints of a public server, where a setting changes what is refused.
var settingHints = map[httpserver.Cause]string{
	httpserver.LargeHeaders:  "the limits are gateway.max_header_size and gateway.max_url",
	httpserver.UnwantedHTTP2: "send HTTP/1.1, or set gateway.http2 to always for HTTP/2 without TLS",
	httpserver.ManyStreams:   "repeat the request after the time in Retry-After; it had no effect. The limits are gateway.max_connections and gateway.max_connections_per_address",
}

func (f *reception) Serve(rw http.ResponseWriter, r *http.Request, x *httpserver.Exchange) {
	w := &answer{ResponseWriter: rw, exchange: x}
	f.handler.ServeHTTP(w, r)
	if w.status == 0 {
		w.begin(http.StatusOK) // net/http is about to write it
	}
}

func (f *reception) Refuse(w http.ResponseWriter, r *http.Request, refusal *httpserver.Refusal) {
	r = f.dialect.attach(r)
	p := newProblem(r.Context(), refusal.Status, refusal.Detail).withHint(refusal.Hint)
	if hint := settingHints[refusal.Cause]; hint != "" && f.public {
		p.Hint = hint
	}
	if refusal.Cause == httpserver.ManyStreams {
		p.Code = errCrowded.Name()
		p.GetHeaders().Set("Retry-After", "1")
	}
	w.Header().Set("X-Content-Type-Options", "nosniff")
	writeProblem(w, r, p)
}

func (f *reception) Met(c httpserver.Cause) {
	f.metrics.countRefusal(limitOf[c])
	if c == httpserver.UnwantedHTTP2 && f.public {
		f.unwanted.Do(func() {
			f.log.Warn("refused a client that began with HTTP/2 without TLS, as gRPC clients do", "hint", "set gateway.http2 to always to allow that")
		})
	}
}

func (f *reception) Waits(at net.Addr) {
	f.metrics.countRefusal(maxConnections)
	f.notice.Do(func() {
		if f.public {
			f.log.Warn("all public connections are in use: new ones wait", "connections", f.maxConns, "hint", "gateway.max_connections")
			return
		}
		f.log.Warn("all connections are in use: new ones wait", "address", at.String(), "connections", f.maxConns)
	})
}

func (f *reception) Opened(change int) { f.metrics.conns.Add(float64(change)) }
