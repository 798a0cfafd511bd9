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
	server   *httpserver.Server
	maxConns int
}

// apiHandler handlers are an API and what embeds one.
type apiHandler interface{ unwrapAPI() *API }

// NewServer returns a server that does not serve yet. One that serves an API counts in the API's metrics, others count
// for nobody.
func NewServer(h http.Handler, l Limits, log *slog.Logger) *Server {
	a, servesAPI := h.(apiHandler)
	handler := &serverHandler{handler: h, servesAPI: servesAPI, maxConns: l.MaxConns, log: log, fullWarning: rate.Sometimes{Interval: time.Minute}}
	s := &Server{maxConns: l.MaxConns, server: httpserver.New(handler, httpserver.Limits{
		ReadHeaderTimeout: l.ReadHeaderTimeout, IdleTimeout: l.IdleTimeout, IdleGrace: l.IdleGrace,
		MaxHeadBytes: l.MaxHeaderBytes + l.MaxURL, // what is a little too large for an API is refused by the API, which is exact
		MaxConns:     l.MaxConns, MaxConnsPerAddress: l.MaxConnsPerAddress, MaxStreams: l.MaxStreams,
		HTTP2OverTLS: l.HTTP2 == HTTP2OverTLS || l.HTTP2 == HTTP2Always, HTTP2Cleartext: l.HTTP2 == HTTP2Always,
	}, log)}
	if servesAPI {
		d := a.unwrapAPI().dispatcher
		handler.conventions, handler.metrics = d.conventions, d.metrics
		d.metrics.server.Store(s)
	} else {
		handler.conventions, handler.metrics = &defaultConventions, newServerMetrics()
	}
	return s
}

// EnableTLS has the server speak TLS, and offer HTTP/2 if its Limits allow that. It is called before Start.
func (s *Server) EnableTLS(c *tls.Config) { s.server.EnableTLS(c) }

// Start serves on ln until Shutdown, beside the listeners of earlier calls. died is called, once, when serving there ends by
// itself: a node without its listener would be a node that only looks alive.
func (s *Server) Start(ln net.Listener, died func(error)) { s.server.Start(ln, died) }

// InFlight returns how many requests are being answered.
func (s *Server) InFlight() int { return s.server.InFlight() }

// Connections returns how many connections are open, used or not.
func (s *Server) Connections() int { return s.server.Connections() }

// Full reports whether all connections that there may be are open, so that the next client waits.
func (s *Server) Full() bool { return s.server.Full() }

// StartDrain tells clients to come back on another connection: those of HTTP/2 at once, others with their next answer. The server takes
// requests and connections as before. Streams end. The longer it is called before Shutdown, the fewer connections are left then.
func (s *Server) StartDrain() { s.server.StartDrain() }

// Shutdown stops accepting, waits for requests in flight until ctx ends, and closes what is left. It loses no request that a client
// sends within Limits.IdleGrace. Connections that nobody has accepted stay with the socket, for the next server that has it.
func (s *Server) Shutdown(ctx context.Context) error { return s.server.Shutdown(ctx) }

// IsTLS reports whether a request came by TLS.
func IsTLS(r *http.Request) bool {
	x := httpserver.Of(r.Context())
	return r.TLS != nil || x != nil && x.IsTLS()
}

// OnDrain has f called, once, when the server of a request wants to be rid of its clients (see Server.Lame), unless stop is
// called before.
func OnDrain(ctx context.Context, f func()) (stop func() bool) {
	return context.AfterFunc(drainContext(ctx), f)
}

// serverHandler stands between a Server's connections and its handler. It makes problems and metrics of what the connections refuse.
type serverHandler struct {
	handler http.Handler
	// servesAPI says that the handler is an API, whose limits are settings.
	servesAPI   bool
	maxConns    int
	conventions *conventions
	metrics     *serverMetrics
	fullWarning rate.Sometimes
	log         *slog.Logger
	// http2Warning warns of HTTP/2 without TLS. Such a client cannot read its refusal.
	http2Warning sync.Once
}

// limitByCause has the limit that each cause is counted under.
var limitByCause = [...]limitID{
	httpserver.SlowHeaders: limitHeaderTimeout, httpserver.SlowBody: limitBodyTimeout, httpserver.SlowReader: limitWriteTimeout,
	httpserver.LargeHeaders: limitHeaderSize, httpserver.Malformed: limitMalformed, httpserver.UnwantedHTTP2: limitMalformed,
	httpserver.TooManyFromAddress: limitConnectionsPerAddress, httpserver.TooManyStreams: limitConnections,
}

// settingHints are the hints of a public server, where a setting changes what is refused.
var settingHints = map[httpserver.Cause]string{
	httpserver.LargeHeaders:   "the limits are gateway.max_header_size and gateway.max_url",
	httpserver.UnwantedHTTP2:  "send HTTP/1.1, or set gateway.http2 to always for HTTP/2 without TLS",
	httpserver.TooManyStreams: "repeat the request after the time in Retry-After; it had no effect. The limits are gateway.max_connections and gateway.max_connections_per_address",
}

func (h *serverHandler) Serve(rw http.ResponseWriter, r *http.Request, x *httpserver.Exchange) {
	w := &response{ResponseWriter: rw, exchange: x}
	h.handler.ServeHTTP(w, r)
	if w.status == 0 {
		w.begin(http.StatusOK) // net/http is about to write it
	}
}

func (h *serverHandler) Refuse(w http.ResponseWriter, r *http.Request, refusal *httpserver.Refusal) {
	r = h.conventions.attach(r)
	p := newProblem(r.Context(), refusal.Status, refusal.Detail).withHint(refusal.Hint)
	if hint := settingHints[refusal.Cause]; hint != "" && h.servesAPI {
		p.Hint = hint
	}
	if refusal.Cause == httpserver.TooManyStreams {
		p.Code = errOverloaded.Name()
		p.GetHeaders().Set("Retry-After", "1")
	}
	w.Header().Set("X-Content-Type-Options", "nosniff")
	writeProblem(w, r, p)
}

func (h *serverHandler) LimitExceeded(c httpserver.Cause) {
	h.metrics.countRefusal(limitByCause[c])
	if c == httpserver.UnwantedHTTP2 && h.servesAPI {
		h.http2Warning.Do(func() {
			h.log.Warn("refused a client that began with HTTP/2 without TLS, as gRPC clients do", "hint", "set gateway.http2 to always to allow that")
		})
	}
}

func (h *serverHandler) ClientWaiting(at net.Addr) {
	h.metrics.countRefusal(limitConnections)
	h.fullWarning.Do(func() {
		if h.servesAPI {
			h.log.Warn("all public connections are in use: new ones wait", "connections", h.maxConns, "hint", "gateway.max_connections")
			return
		}
		h.log.Warn("all connections are in use: new ones wait", "address", at.String(), "connections", h.maxConns)
	})
}

func (h *serverHandler) ConnectionsChanged(change int) { h.metrics.conns.Add(float64(change)) }
