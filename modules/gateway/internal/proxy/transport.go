package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"math"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"holon/modules/registry"
	"holon/transport/adapter"
	"holon/transport/trust"
)

const (
	// dialTimeout has room for a system to ask a second time by itself, which it does after a second.
	dialTimeout = 1500 * time.Millisecond
	// nodeDialTimeout is that for other nodes.
	nodeDialTimeout     = time.Second
	tlsHandshakeTimeout = 2 * time.Second
	// nodeIdleTimeout is for connections to other nodes, which keep theirs for longer.
	nodeIdleTimeout = 30 * time.Second
	// maxIdleConnsPerHost bounds the connections that are kept to one instance.
	maxIdleConnsPerHost = 512
	// maxResponseHeaderBytes bounds an answer's headers, in bytes.
	maxResponseHeaderBytes = 64 << 10
	// maxNodeHeaderBytes is for handlers of ours on other nodes: here they have no bound.
	maxNodeHeaderBytes = 1 << 20
	copyBufferSize     = 32 << 10
)

// Control is that of a net.Dialer.
type Control func(network, address string, c syscall.RawConn) error

// errOwnPort is the answer for an address that is this gateway's own.
var errOwnPort = errors.New("its address is a port of this holon node itself")

// checkStatic has nobody reach this node's own ports by a route: names may come to stand for one at any time.
func (c Control) checkStatic(network, address string, raw syscall.RawConn) error {
	if c != nil && c(network, address, raw) != nil {
		return errOwnPort
	}
	return nil
}

// checkLeased is for addresses that are somebody else's word.
func (c Control) checkLeased(network, address string, raw syscall.RawConn) error {
	if err := registry.Reachable(network, address, raw); err != nil {
		return err
	}
	return c.checkStatic(network, address, raw)
}

// newUpstreamPool speaks to services where control, which may be nil, has nothing against the address. It asks no proxy of the
// environment and unpacks nothing.
func newUpstreamPool(control Control, roots *x509.CertPool, log *slog.Logger) *connPool {
	monitor := newAddrMonitor(&net.Dialer{Timeout: dialTimeout, KeepAlive: 15 * time.Second, Control: control}, log)
	p := newConnPool(monitor, func(idle time.Duration) *http.Transport {
		t := newTransport(monitor.dial, idle)
		t.DialTLSContext = withDuplex(withTLS(monitor.dial, roots))
		return t
	})
	p.http2 = newHTTP2Pool(monitor.dial, roots)
	return p
}

// dialFunc opens connections.
type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// withTLS adds TLS, and offers the protocols by ALPN. The transport could do that itself, but not below a duplexConn.
func withTLS(dial dialFunc, roots *x509.CertPool, protocols ...string) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		plain, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, tlsHandshakeTimeout)
		defer cancel()
		c := tls.Client(plain, &tls.Config{ServerName: host, RootCAs: roots, NextProtos: protocols, MinVersion: tls.VersionTLS12})
		if err := c.HandshakeContext(ctx); err != nil {
			_ = plain.Close() // it was never open
			return nil, &net.OpError{Op: "dial", Net: network, Addr: plain.RemoteAddr(), Err: err}
		}
		return c, nil
	}
}

// withDuplex makes each connection a duplexConn.
func withDuplex(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return newDuplexConn(c), nil
	}
}

// newNodePool speaks to the ports of nodes, which have to prove that they may run the module where proofs is not nil.
func newNodePool(peerAuth *trust.PeerAuth, module string) *connPool {
	connect := (&net.Dialer{Timeout: nodeDialTimeout, KeepAlive: 15 * time.Second}).DialContext
	if peerAuth != nil {
		connect = peerAuth.DialModule(connect, module)
	}
	dial := adapter.Dial(connect, nodeDialTimeout)
	return newConnPool(nil, func(idle time.Duration) *http.Transport {
		t := newTransport(dial, idle)
		t.MaxResponseHeaderBytes = maxNodeHeaderBytes
		return t
	})
}

// newTransport returns a transport that keeps idle connections for so long, none for 0.
func newTransport(dial dialFunc, idle time.Duration) *http.Transport {
	return &http.Transport{
		DialContext: withDuplex(dial), MaxIdleConns: 0, MaxIdleConnsPerHost: maxIdleConnsPerHost, IdleConnTimeout: idle, DisableKeepAlives: idle <= 0,
		DisableCompression: true, MaxResponseHeaderBytes: maxResponseHeaderBytes, ExpectContinueTimeout: time.Second,
		WriteBufferSize: 8 << 10, ReadBufferSize: 8 << 10,
	}
}

// connPool has a transport for each time that idle connections are kept: net/http knows one for all its connections.
type connPool struct {
	// monitor are nil for nodes, of which the cluster tells.
	monitor *addrMonitor
	// http2 has the connections of gRPC routes; it is nil for nodes too.
	http2        *http2Pool
	newTransport func(idle time.Duration) *http.Transport
	mu           sync.Mutex
	transports   map[time.Duration]*http.Transport
}

func newConnPool(monitor *addrMonitor, newTransport func(idle time.Duration) *http.Transport) *connPool {
	return &connPool{monitor: monitor, newTransport: newTransport, transports: map[time.Duration]*http.Transport{}}
}

// transport returns the one that keeps idle connections for so long, none for 0.
func (p *connPool) transport(idle time.Duration) *http.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.transports[idle] == nil {
		p.transports[idle] = p.newTransport(idle)
	}
	return p.transports[idle]
}

// close ends the connections that are not in use, and what is tried.
func (p *connPool) close() {
	if p.monitor != nil {
		p.http2.close()
		p.monitor.close()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.transports {
		t.CloseIdleConnections()
	}
}

// keepAlivePolicy is how the requests of a service travel: by connections that are given up before the service closes them. What meets
// one that is being closed is lost, and may not be sent once more.
type keepAlivePolicy struct {
	pool      *connPool
	transport atomic.Pointer[http.Transport]
	// effectiveTimeout is for how long a connection may rest, in nanoseconds.
	effectiveTimeout atomic.Int64
	// upstreamTimeout is the shortest time, in nanoseconds, that the service has allowed: one address may have several servers behind it.
	upstreamTimeout atomic.Int64

	mu sync.Mutex
	// routeTimeout is for how long the route wants idle connections kept.
	routeTimeout time.Duration
}

func newKeepAlivePolicy(p *connPool) *keepAlivePolicy {
	k := &keepAlivePolicy{pool: p}
	k.upstreamTimeout.Store(math.MaxInt64)
	return k
}

// setRouteTimeout has idle connections kept for as long as the route wants, where the service allows it.
func (k *keepAlivePolicy) setRouteTimeout(idle time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.routeTimeout = idle
	idle = min(idle, time.Duration(k.upstreamTimeout.Load()))
	k.effectiveTimeout.Store(int64(idle))
	k.transport.Store(k.pool.transport(idle))
}

// idleTimeout is for how long a connection may rest, 0 for none.
func (k *keepAlivePolicy) idleTimeout() time.Duration {
	return time.Duration(k.effectiveTimeout.Load())
}

// applyHeader takes what a service says of its idle connections, such as "timeout=5, max=100".
func (k *keepAlivePolicy) applyHeader(keepAlive []string) {
	for _, line := range keepAlive {
		for param := range strings.SplitSeq(line, ",") {
			name, value, _ := strings.Cut(strings.TrimSpace(param), "=")
			seconds, err := strconv.ParseUint(value, 10, 31)
			if err == nil && strings.EqualFold(name, "timeout") {
				k.lowerTimeout(safeIdleTimeout(time.Duration(seconds) * time.Second))
			}
		}
	}
}

func (k *keepAlivePolicy) lowerTimeout(idle time.Duration) {
	if int64(idle) >= k.upstreamTimeout.Load() {
		return
	}
	k.upstreamTimeout.Store(int64(idle)) // of two at once either will do: the next answer says it again
	k.mu.Lock()
	routeTimeout := k.routeTimeout
	k.mu.Unlock()
	k.setRouteTimeout(routeTimeout)
}

// safeIdleTimeout is when to give up a connection that is closed after a time: when half of that is left, or more. It has few answers,
// because each makes a transport.
func safeIdleTimeout(timeout time.Duration) time.Duration {
	if timeout <= 0 {
		return 0
	}
	idle := 500 * time.Millisecond
	for 4*idle <= timeout {
		idle *= 2
	}
	return idle
}
