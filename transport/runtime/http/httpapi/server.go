package httpapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"holon/transport/runtime/http/httpchain"
	"holon/transport/runtime/http/httpserver"
	"holon/transport/runtime/wake"
	"holon/transport/status"
)

// Server serves a handler on one or several listeners. Its limits apply to all listeners together.
type Server struct {
	server   *httpserver.Server
	maxConns int
	mounted  *mountedRequests
}

// mountedRequests holds the state for the requests of Server.ServeHTTP, which bypass the Server's own listeners.
type mountedRequests struct {
	wake.InFlight

	handler    http.Handler
	draining   context.Context
	startDrain context.CancelFunc
	log        *slog.Logger
	// http2Warning logs the first preface of HTTP/2, because such a client cannot read the error response.
	http2Warning sync.Once
}

// apiHandler is implemented by an API, and by any handler that embeds an API.
type apiHandler interface{ unwrapAPI() *API }

// NewServer returns a server that does not serve yet. If h is an API, the server's connections and refusals appear in that API's
// metrics. Otherwise they are not exported.
func NewServer(h http.Handler, l Limits, log *slog.Logger) *Server {
	a, servesAPI := h.(apiHandler)
	handler := &serverHandler{handler: h, servesAPI: servesAPI, maxConns: l.MaxConns, log: log, fullWarning: rate.Sometimes{Interval: time.Minute}}
	s := &Server{maxConns: l.MaxConns, server: httpserver.New(handler, httpserver.Limits{
		ReadHeaderTimeout: l.ReadHeaderTimeout, IdleTimeout: l.IdleTimeout, IdleGrace: l.IdleGrace,
		PingInterval: l.PingInterval, PingTimeout: l.PingTimeout,
		MaxHeadBytes: l.MaxHeaderBytes + l.MaxURL, // a rough limit; the API checks the exact ones
		MaxConns:     l.MaxConns, MaxConnsPerAddress: l.MaxConnsPerAddress, MaxStreams: l.MaxStreams,
		HTTP2OverTLS: l.HTTP2 == HTTP2OverTLS || l.HTTP2 == HTTP2Always, HTTP2Cleartext: l.HTTP2 == HTTP2Always,
	}, log)}
	s.mounted = &mountedRequests{handler: h, log: log}
	s.mounted.draining, s.mounted.startDrain = context.WithCancel(context.Background())
	if servesAPI {
		d := a.unwrapAPI().dispatcher
		handler.conventions, handler.metrics = d.conventions, d.metrics
		d.metrics.server.Store(s)
	} else {
		handler.conventions, handler.metrics = &defaultAuthAndErrorSettings, newServerMetrics()
	}
	return s
}

// EnableTLS makes the server use TLS, and offer HTTP/2 if its Limits allow that. Call it before Start.
func (s *Server) EnableTLS(c *tls.Config) { s.server.EnableTLS(c) }

// Start serves on ln until Shutdown, in addition to the listeners of earlier calls. If serving on ln fails before Shutdown, onFailure
// is called once. The caller must react, because a node without its listener would only seem to be alive.
func (s *Server) Start(ln net.Listener, onFailure func(error)) { s.server.Start(ln, onFailure) }

// ServeHTTP serves a request that another HTTP server has accepted, and whose connection that server limits. StartDrain and Shutdown
// cover such requests too. After Shutdown they get 503.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !s.mounted.Begin() {
		WriteProblem(w, r, status.New(status.Unavailable, "", "this node has stopped"))
		return
	}
	defer s.mounted.End()
	if r.Method == "PRI" && r.RequestURI == "*" {
		s.mounted.refuseHTTP2Preface(w, r)
		return
	}
	s.mounted.handler.ServeHTTP(w, r.WithContext(context.WithValue(httpchain.WithHostContext(r.Context()), drainContextKey{}, s.mounted.draining)))
}

// refuseHTTP2Preface responds to a client that has begun HTTP/2 without TLS, which the application's server does not allow. An
// h2c.NewHandler inside a module's handler must not get the preface: it would take over the connection, and all requests on that
// connection would bypass the gateway.
func (m *mountedRequests) refuseHTTP2Preface(w http.ResponseWriter, r *http.Request) {
	m.http2Warning.Do(func() {
		m.log.Warn("refused a client that began with HTTP/2 without TLS, as gRPC clients do",
			"hint", "allow unencrypted HTTP/2 in Protocols of your http.Server, or put h2c.NewHandler around the node and not inside a module")
	})
	WriteRefusal(w, r, http.StatusHTTPVersionNotSupported, "no_http2", "this server does not allow HTTP/2 without TLS")
}

// InFlight returns how many requests are being served.
func (s *Server) InFlight() int { return s.server.InFlight() + s.mounted.Count() }

// Connections returns how many connections are open, including idle ones.
func (s *Server) Connections() int { return s.server.Connections() }

// Full reports whether Limits.MaxConns connections are open, so that the next client must wait.
func (s *Server) Full() bool { return s.server.AtConnectionLimit() }

// StartDrain makes clients move to a new connection. HTTP/2 clients get a GOAWAY at once, and HTTP/1.1 clients get Connection: close
// with their next response. Streams end. The server still accepts requests and connections. The earlier StartDrain is called before
// Shutdown, the fewer connections remain then.
func (s *Server) StartDrain() {
	s.mounted.startDrain()
	s.server.StartDrain()
}

// Shutdown stops accepting, waits for requests in flight until ctx ends, and closes the remaining connections. It loses no request
// that a client sends within Limits.IdleGrace. Connections that have not been accepted stay queued in the socket, for the next server
// that inherits it.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mounted.startDrain()
	s.mounted.Close()
	return cmp.Or(s.server.Shutdown(ctx), s.mounted.Wait(ctx))
}

// IsTLS reports whether a request arrived over TLS.
func IsTLS(r *http.Request) bool {
	x := httpserver.ExchangeOf(r.Context())
	return r.TLS != nil || x != nil && x.IsTLS()
}

// OnDrain calls f once when the server of the context's request begins to drain (see Server.StartDrain), unless stop is called first.
func OnDrain(ctx context.Context, f func()) (stop func() bool) {
	return context.AfterFunc(DrainContext(ctx), f)
}

// serverHandler connects the low-level HTTP server (package httpserver) to the program's http.Handler. It also writes the error
// responses for requests that the server refuses, and counts them in the metrics.
type serverHandler struct {
	handler http.Handler
	// servesAPI is true if the handler is an API. Only then may an error response suggest changing a setting of the gateway.
	servesAPI   bool
	maxConns    int
	conventions *authAndErrorSettings
	metrics     *serverMetrics
	fullWarning rate.Sometimes
	log         *slog.Logger
	// http2Warning logs the first refusal of HTTP/2 without TLS, because such a client cannot read the error response.
	http2Warning sync.Once
}

// limitByCause maps each reason for refusing a request to the limit whose metric counts it.
var limitByCause = [...]limitID{
	httpserver.SlowHeaders: limitHeaderTimeout, httpserver.SlowBody: limitBodyTimeout, httpserver.SlowReader: limitWriteTimeout,
	httpserver.LargeHeaders: limitHeaderSize, httpserver.Malformed: limitMalformed, httpserver.UnwantedHTTP2: limitMalformed,
	httpserver.TooManyFromAddress: limitConnectionsPerAddress, httpserver.TooManyStreams: limitConnections,
}

// settingHints holds the hints for refused requests that a setting of the gateway could allow. Each hint names that setting, and
// replaces the general hint in the error response.
var settingHints = map[httpserver.Cause]string{
	httpserver.LargeHeaders:   "the limits are gateway.max_header_size and gateway.max_url",
	httpserver.UnwantedHTTP2:  "send HTTP/1.1, or set gateway.http2 to always for HTTP/2 without TLS",
	httpserver.TooManyStreams: "repeat the request after the time in Retry-After; it had no effect. The limits are gateway.max_connections and gateway.max_connections_per_address",
}

func (h *serverHandler) Serve(rw http.ResponseWriter, r *http.Request, x *httpserver.Exchange) {
	w := &response{ResponseWriter: rw, exchange: x}
	h.handler.ServeHTTP(w, r)
	if w.status == 0 {
		w.prepareHeaders(http.StatusOK) // net/http is about to send this status
	}
}

func (h *serverHandler) Refuse(w http.ResponseWriter, r *http.Request, refusal *httpserver.Refusal) {
	r = h.conventions.attachToRequest(r)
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
