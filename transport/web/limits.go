package web

import (
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/capacity"
	"holon/transport/internal/httpserver"
)

// Limits bound what one client can cost. Every limit refuses; none truncates.
type Limits struct {
	// RequestTimeout is the deadline of a route that names none.
	RequestTimeout time.Duration
	// ReadHeaderTimeout bounds the arrival of a request's headers.
	ReadHeaderTimeout time.Duration
	// IdleTimeout closes a kept connection that is not used.
	IdleTimeout time.Duration
	// MaxHeaderBytes is the size of all headers together.
	MaxHeaderBytes int
	// MaxHeaderFields is their number.
	MaxHeaderFields int
	// MaxURL is the length of the request's target in bytes.
	MaxURL int
	// MaxBody is the size of a request's body in bytes.
	MaxBody int64
	// MaxConns is the number of open connections; further ones wait.
	MaxConns int
	// MaxConnsPerAddress is the number of open connections of one client address; further ones are closed. 0 means
	// no limit, which is right behind a proxy.
	MaxConnsPerAddress int
	// IdleGrace is how long a server that stops keeps connections open whose clients may be about to send another
	// request, see Server.Shutdown.
	IdleGrace time.Duration
	// HTTP2 says where clients may use HTTP/2: HTTP2OverTLS, HTTP2Always or HTTP2Never. Empty means never.
	HTTP2 string
	// MaxStreams is the number of requests that one HTTP/2 connection may have open; further ones wait in the client.
	MaxStreams int
}

// The values of Limits.HTTP2.
const (
	// HTTP2OverTLS offers HTTP/2 in the TLS handshake.
	HTTP2OverTLS = "tls"
	// HTTP2Always also accepts it without TLS, from clients that begin with it (prior knowledge).
	HTTP2Always = "always"
	// HTTP2Never serves HTTP/1.1 only.
	HTTP2Never = "never"
)

// DefaultLimits are those of a public server that nothing protects.
func DefaultLimits() Limits {
	return Limits{
		RequestTimeout:     10 * time.Second,
		ReadHeaderTimeout:  5 * time.Second,
		IdleTimeout:        75 * time.Second, // longer than the 60 s of common load balancers, so that they close first
		MaxHeaderBytes:     32 << 10,
		MaxHeaderFields:    100,
		MaxURL:             8 << 10,
		MaxBody:            1 << 20,
		MaxConns:           10_000,
		MaxConnsPerAddress: 0,
		IdleGrace:          time.Second,
		HTTP2:              HTTP2OverTLS,
		MaxStreams:         128, // fewer than a gateway passes to a service at first, so that one page does not count as an overload
	}
}

// limitID is one bound on what a client can cost. Its number is its line in Limits.Describe.
type limitID uint8

const (
	limitURL limitID = iota
	limitHeaderFields
	limitHeaderSize
	limitBody
	limitBodyTimeout
	limitRequestTimeout
	limitHeaderTimeout
	// limitConnections is met by each client that had to wait for another's connection to end.
	limitConnections
	limitConnectionsPerAddress
	limitWriteTimeout
	// limitMalformed is what is no HTTP/1.1, also an expectation other than 100-continue, which is answered 417.
	limitMalformed
	// limitOverload is met by requests that the node has no room for, see Doorman.
	limitOverload
)

// Limit is a bound as people look it up.
type Limit struct {
	// Name is also the label of holon_http_refused_total.
	Name string `json:"name"`
	// Setting is the key of what changes it, "" for what follows from others or is fixed.
	Setting string `json:"setting,omitempty"`
	// Now is its value, sizes in the units of the configuration.
	Now string `json:"now,omitempty"`
	// Refusal is what a client meets beyond it: a status and a code, or what becomes of its connection.
	Refusal string `json:"refusal"`
}

// Describe lists every limit that is counted.
func (l Limits) Describe() []Limit {
	set := func(name, now, refusal string) Limit { return Limit{name, "gateway." + name, now, refusal} }
	return []Limit{
		limitURL:                   set("max_url", formatBytes(int64(l.MaxURL)), "414 request_uri_too_long"),
		limitHeaderFields:          set("max_header_fields", strconv.Itoa(l.MaxHeaderFields), "431 request_header_fields_too_large"),
		limitHeaderSize:            set("max_header_size", formatBytes(int64(l.MaxHeaderBytes)), "431 request_header_fields_too_large"),
		limitBody:                  set("max_body", formatBytes(l.MaxBody), "413 too_large"),
		limitBodyTimeout:           {Name: "body_timeout", Now: describeStallLimit(httpserver.MaxBodyStall), Refusal: "408 request_timeout"},
		limitRequestTimeout:        set("request_timeout", l.RequestTimeout.String(), "504 deadline_exceeded"),
		limitHeaderTimeout:         set("read_header_timeout", l.ReadHeaderTimeout.String(), "connection closed"),
		limitConnections:           set("max_connections", countOrNone(l.MaxConns), "waits"),
		limitConnectionsPerAddress: set("max_connections_per_address", countOrNone(l.MaxConnsPerAddress), "connection closed"),
		limitWriteTimeout:          {Name: "write_timeout", Now: describeStallLimit(httpserver.MaxResponseStall), Refusal: "connection closed"},
		limitMalformed:             {Name: "malformed", Refusal: "400 malformed"},
		limitOverload:              {Name: "overload", Setting: "gateway.shed", Now: "the node's CPU capacity, if set to node or all", Refusal: "503 crowded"},
	}
}

// describeStallLimit is the limit for who stops or trickles.
func describeStallLimit(maxIdle time.Duration) string {
	return strconv.Itoa(int(maxIdle.Seconds())) + "s without a byte, or less than " + formatBytes(httpserver.MinBytesPerSecond) + " a second"
}

func countOrNone(n int) string {
	if n == 0 {
		return "none"
	}
	return strconv.Itoa(n)
}

// formatBytes writes a number of bytes as the configuration does: 1MiB, 1500B, 0.
func formatBytes(n int64) string {
	units := []string{"B", "KiB", "MiB", "GiB"}
	i := 0
	for n != 0 && n%1024 == 0 && i+1 < len(units) {
		n /= 1024
		i++
	}
	if n == 0 {
		return "0"
	}
	return strconv.FormatInt(n, 10) + units[i]
}

// serverMetrics count open connections, and what met a limit.
type serverMetrics struct {
	refused *prometheus.CounterVec
	// byLimit has a series for every limit from the start: that nothing was refused is news too.
	byLimit []prometheus.Counter
	conns   prometheus.Gauge
	// server is the one that serves the API, nil before there is one.
	server atomic.Pointer[Server]
}

func newServerMetrics() *serverMetrics {
	m := &serverMetrics{
		refused: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "holon_http_refused_total",
			Help: "Requests and connections that met a limit, by limit; of max_connections, those that had to wait, " +
				"and of malformed also those that expect what nobody can do (417).",
		}, []string{"limit"}),
		conns: prometheus.NewGauge(prometheus.GaugeOpts{Name: "holon_http_connections", Help: "Connections of clients that are open."}),
	}
	for _, l := range (Limits{}).Describe() {
		m.byLimit = append(m.byLimit, m.refused.WithLabelValues(l.Name))
	}
	return m
}

func (m *serverMetrics) countRefusal(l limitID) { m.byLimit[l].Inc() }

func (m *serverMetrics) capacityUses() []capacity.Use {
	s := m.server.Load()
	if s == nil {
		return nil
	}
	return []capacity.Use{{Resource: "http_connections", Used: s.Connections(), Limit: s.maxConns}}
}
