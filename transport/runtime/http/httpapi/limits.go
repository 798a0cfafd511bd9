package httpapi

import (
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"holon/transport/capacity"
	"holon/transport/runtime/http/httpserver"
)

// Limits bound the resources that clients can use. Input that exceeds a limit is refused, never truncated.
type Limits struct {
	// RequestTimeout is the default of Route.Timeout.
	RequestTimeout time.Duration
	// ReadHeaderTimeout is how long a client may take to send a request's headers.
	ReadHeaderTimeout time.Duration
	// IdleTimeout is how long an unused keep-alive connection stays open.
	IdleTimeout time.Duration
	// MaxHeaderBytes limits the total size of a request's headers.
	MaxHeaderBytes int
	// MaxHeaderFields limits the number of a request's header fields.
	MaxHeaderFields int
	// MaxURL limits the length of a request's target, in bytes.
	MaxURL int
	// MaxBody limits the size of a request's body, in bytes.
	MaxBody int64
	// MaxConns limits the number of open connections. Further clients wait.
	MaxConns int
	// MaxConnsPerAddress limits the open connections of one client address. Further connections are closed. 0 means no limit. Use 0
	// behind a proxy, where all clients share one address.
	MaxConnsPerAddress int
	// IdleGrace is how long a stopping server keeps idle connections open, since their clients may be about to send another request.
	// See Server.Shutdown.
	IdleGrace time.Duration
	// HTTP2 says where clients may use HTTP/2: HTTP2OverTLS, HTTP2Always or HTTP2Never. Empty means never.
	HTTP2 string
	// MaxStreams limits the open requests of one HTTP/2 connection. Further requests wait in the client.
	MaxStreams int
	// PingInterval is how long an HTTP/2 client may send nothing before the server pings it. 0 means no pings, which is the default: a
	// ping waits behind the unread part of a response, so a client that downloads slowly can miss PingTimeout.
	PingInterval time.Duration
	// PingTimeout is how long the server waits for the response to a ping. Then it closes the connection, which cancels its requests.
	PingTimeout time.Duration
}

// The values of Limits.HTTP2.
const (
	// HTTP2OverTLS offers HTTP/2 in the TLS handshake.
	HTTP2OverTLS = "tls"
	// HTTP2Always also accepts HTTP/2 without TLS, from clients that begin with it (prior knowledge).
	HTTP2Always = "always"
	// HTTP2Never serves HTTP/1.1 only.
	HTTP2Never = "never"
)

// DefaultLimits returns limits that suit a public server with no proxy in front of it.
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
		MaxStreams:         128, // below the gateway's initial concurrency limit for an upstream, so that one page cannot cause an overload
		PingTimeout:        20 * time.Second,
	}
}

// limitID identifies a limit. It is the limit's index in the result of Limits.Describe.
type limitID uint8

const (
	limitURL limitID = iota
	limitHeaderFields
	limitHeaderSize
	limitBody
	limitBodyTimeout
	limitRequestTimeout
	limitHeaderTimeout
	// limitConnections counts the clients that had to wait for another connection to end.
	limitConnections
	limitConnectionsPerAddress
	limitWriteTimeout
	// limitMalformed counts invalid HTTP, and Expect headers other than 100-continue, which get 417.
	limitMalformed
	// limitOverload counts the requests that were rejected because the node was overloaded.
	limitOverload
)

// Limit describes one limit for operators.
type Limit struct {
	// Name is the limit's name, and its label in holon_http_refused_total.
	Name string `json:"name"`
	// Setting is the key of the setting that changes the limit. It is empty if the limit is fixed or derived.
	Setting string `json:"setting,omitempty"`
	// Now is the limit's current value as text. Sizes are written as in the configuration, such as 1MiB.
	Now string `json:"now,omitempty"`
	// Refusal describes what a client gets for exceeding the limit: an HTTP status with an error code, or what happens to the
	// connection.
	Refusal string `json:"refusal"`
}

// Describe lists every limit that holon_http_refused_total counts.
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
		limitConnections:           set("max_connections", formatCountOrNone(l.MaxConns), "waits"),
		limitConnectionsPerAddress: set("max_connections_per_address", formatCountOrNone(l.MaxConnsPerAddress), "connection closed"),
		limitWriteTimeout:          {Name: "write_timeout", Now: describeStallLimit(httpserver.MaxResponseStall), Refusal: "connection closed"},
		limitMalformed:             {Name: "malformed", Refusal: "400 malformed"},
		limitOverload:              {Name: "overload", Setting: "gateway.shed", Now: "the node's CPU capacity, if set to auto, node or all", Refusal: "503 crowded"},
	}
}

// describeStallLimit describes the limit for clients that stall or are too slow.
func describeStallLimit(maxIdle time.Duration) string {
	return strconv.Itoa(int(maxIdle.Seconds())) + "s without a byte, or less than " + formatBytes(httpserver.MinBytesPerSecond) + " a second"
}

func formatCountOrNone(n int) string {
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

// serverMetrics counts open connections, and the requests and connections that exceeded a limit.
type serverMetrics struct {
	refused *prometheus.CounterVec
	// byLimit has the counter of each limitID. All exist from the start, so that monitoring shows zero instead of no data.
	byLimit []prometheus.Counter
	conns   prometheus.Gauge
	// server is the Server that serves the API. It holds nil until NewServer is called.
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

// capacityUses reports the open connections and their limit, for the capacity metrics.
func (m *serverMetrics) capacityUses() []capacity.Use {
	s := m.server.Load()
	if s == nil {
		return nil
	}
	return []capacity.Use{{Resource: "http_connections", Used: s.Connections(), Limit: s.maxConns}}
}
