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

	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/http/check"
	"holon/transport/runtime/peers/trust"
)

const (
	// dialTimeout leaves time for the kernel to resend a lost SYN packet, which it does after one second.
	dialTimeout = 1500 * time.Millisecond
	// nodeDialTimeout is the dial timeout for other nodes.
	nodeDialTimeout     = time.Second
	tlsHandshakeTimeout = 2 * time.Second
	// nodeIdleTimeout is how long an idle connection to another node is kept. The other node waits longer, so this side closes first.
	nodeIdleTimeout = 30 * time.Second
	// nodePingAfter is how long a node with gRPC calls may be silent before it is pinged. Its calls end 15 s later, unless it responds.
	nodePingAfter = 5 * time.Second
	// maxIdleConnsPerHost limits the idle connections to one instance.
	maxIdleConnsPerHost = 512
	// maxResponseHeaderBytes limits the response headers of an outside service.
	maxResponseHeaderBytes = 64 << 10
	// maxNodeHeaderBytes limits the response headers from a module's http.Handler on another node. It is generous, because the same
	// handler has no limit when it runs in this process.
	maxNodeHeaderBytes = 1 << 20
	// maxNodeMetadataBytes is the same for calls. It is larger, because a status may quote its request, and because a header over the
	// limit ends the connection with all its calls.
	maxNodeMetadataBytes = 32 << 20
	copyBufferSize       = 32 << 10
)

// DialControl has the signature of net.Dialer.Control. It returns an error for an address that must not be dialed.
type DialControl func(network, address string, c syscall.RawConn) error

// errOwnPort means that an upstream's address resolves to a port of this node.
var errOwnPort = errors.New("its address is a port of this holon node itself")

// checkConfiguredAddress refuses this node's own ports. It runs at each dial, because a host name can resolve to one of them at any
// time.
func (c DialControl) checkConfiguredAddress(network, address string, raw syscall.RawConn) error {
	if c != nil && c(network, address, raw) != nil {
		return errOwnPort
	}
	return nil
}

// checkRegisteredAddress validates the address of an instance that registered itself, at each dial. It refuses this node's own ports,
// and the addresses that the service registry forbids.
func (c DialControl) checkRegisteredAddress(network, address string, raw syscall.RawConn) error {
	if err := check.Reachable(network, address, raw); err != nil {
		return err
	}
	return c.checkConfiguredAddress(network, address, raw)
}

// newUpstreamConnPool returns a pool for outside services, which dials only the addresses that control allows. control may be nil. The
// pool ignores the proxy variables of the environment, and does not decompress responses.
func newUpstreamConnPool(control DialControl, roots *x509.CertPool, log *slog.Logger) *connPool {
	monitor := newAddrMonitor(&net.Dialer{Timeout: dialTimeout, KeepAlive: 15 * time.Second, Control: control}, log)
	p := newConnPool(monitor, func(idle time.Duration) *http.Transport {
		t := newTransport(monitor.dial, idle)
		t.DialTLSContext = dialDuplexConns(withTLS(monitor.dial, roots))
		return t
	})
	p.http2 = newHTTP2Pool(monitor.dial, roots)
	return p
}

// dialFunc has the signature of net.Dialer.DialContext.
type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// withTLS adds a TLS handshake to dial, and offers protocols by ALPN. net/http's transport could do the handshake, but a duplexConn
// must wrap the TLS connection.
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
			_ = plain.Close() // the handshake error is the one to report
			return nil, &net.OpError{Op: "dial", Net: network, Addr: plain.RemoteAddr(), Err: err}
		}
		return c, nil
	}
}

// dialDuplexConns wraps each connection from dial in a duplexConn.
func dialDuplexConns(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return newDuplexConn(c), nil
	}
}

// newPeerNodeConnPool returns the connection pool for the other nodes that run a module's http.Handler. If peerAuth is not nil, each
// node must prove that it may run the module.
func newPeerNodeConnPool(peerAuth *trust.PeerAuth, module string) *connPool {
	connect := (&net.Dialer{Timeout: nodeDialTimeout, KeepAlive: 15 * time.Second}).DialContext
	if peerAuth != nil {
		connect = peerAuth.DialModule(connect, module)
	}
	dial := adapter.Dial(connect, nodeDialTimeout)
	p := newConnPool(nil, func(idle time.Duration) *http.Transport {
		t := newTransport(dial, idle)
		t.MaxResponseHeaderBytes = maxNodeHeaderBytes
		return t
	})
	p.http2 = newHTTP2Pool(connect, nil) // HTTP/2 has a handshake of its own
	p.http2.pingAfter = nodePingAfter
	p.http2.maxHeaderBytes = maxNodeMetadataBytes
	return p
}

// newTransport returns a transport with this idle timeout. With 0 it keeps no idle connections.
func newTransport(dial dialFunc, idleTimeout time.Duration) *http.Transport {
	return &http.Transport{
		DialContext: dialDuplexConns(dial), MaxIdleConns: 0, MaxIdleConnsPerHost: maxIdleConnsPerHost, IdleConnTimeout: idleTimeout, DisableKeepAlives: idleTimeout <= 0,
		DisableCompression: true, MaxResponseHeaderBytes: maxResponseHeaderBytes, ExpectContinueTimeout: time.Second,
		WriteBufferSize: 8 << 10, ReadBufferSize: 8 << 10,
	}
}

// connPool holds the connections to one kind of upstream. It has one http.Transport for each idle timeout in use, because a transport
// applies one timeout to all its connections.
type connPool struct {
	// monitor tracks which upstream addresses accept connections. It is nil if the pool connects to other holon nodes, because the
	// cluster tracks those.
	monitor *addrMonitor
	// http2 holds the connections of gRPC calls.
	http2        *http2Pool
	newTransport func(idle time.Duration) *http.Transport
	mu           sync.Mutex
	transports   map[time.Duration]*http.Transport
}

func newConnPool(monitor *addrMonitor, newTransport func(idle time.Duration) *http.Transport) *connPool {
	return &connPool{monitor: monitor, newTransport: newTransport, transports: map[time.Duration]*http.Transport{}}
}

// transport returns the transport with this idle timeout, and creates it on first use.
func (p *connPool) transport(idleTimeout time.Duration) *http.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.transports[idleTimeout] == nil {
		p.transports[idleTimeout] = p.newTransport(idleTimeout)
	}
	return p.transports[idleTimeout]
}

// close stops testing whether upstream addresses are reachable. It closes the idle HTTP/1.1 connections and all HTTP/2 connections.
func (p *connPool) close() {
	p.http2.close()
	if p.monitor != nil {
		p.monitor.close()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.transports {
		t.CloseIdleConnections()
	}
}

// keepAlivePolicy chooses how long connections to a service may stay idle, and selects the http.Transport with that timeout. The
// gateway must close an idle connection before the upstream does. Otherwise a request could be lost on a closing connection, and not
// every request can be retried.
type keepAlivePolicy struct {
	pool *connPool
	// transport has the effective idle timeout, which is the lower of routeTimeout and upstreamTimeout.
	transport atomic.Pointer[http.Transport]
	// upstreamTimeout is the idle timeout, in nanoseconds, that the upstream's Keep-Alive headers allow. The lowest value seen is
	// kept, because several servers may share an address.
	upstreamTimeout atomic.Int64

	mu sync.Mutex
	// routeTimeout is the idle timeout that the route is configured with.
	routeTimeout time.Duration
}

func newKeepAlivePolicy(p *connPool) *keepAlivePolicy {
	k := &keepAlivePolicy{pool: p}
	k.upstreamTimeout.Store(math.MaxInt64)
	return k
}

// setRouteTimeout sets the route's idle timeout, and switches to the transport for the resulting effective timeout.
func (k *keepAlivePolicy) setRouteTimeout(idleTimeout time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.routeTimeout = idleTimeout
	k.transport.Store(k.pool.transport(min(idleTimeout, time.Duration(k.upstreamTimeout.Load()))))
}

// idleTimeout returns the effective idle timeout. With 0, connections are not reused.
func (k *keepAlivePolicy) idleTimeout() time.Duration {
	return k.transport.Load().IdleConnTimeout
}

// applyKeepAliveHeader lowers the idle timeout to fit an upstream's Keep-Alive header, such as "timeout=5, max=100".
func (k *keepAlivePolicy) applyKeepAliveHeader(keepAlive []string) {
	for _, line := range keepAlive {
		for param := range strings.SplitSeq(line, ",") {
			name, value, _ := strings.Cut(strings.TrimSpace(param), "=")
			seconds, err := strconv.ParseUint(value, 10, 31)
			if err == nil && strings.EqualFold(name, "timeout") {
				k.lowerTimeout(idleTimeoutBelowUpstreams(time.Duration(seconds) * time.Second))
			}
		}
	}
}

func (k *keepAlivePolicy) lowerTimeout(idleTimeout time.Duration) {
	if int64(idleTimeout) >= k.upstreamTimeout.Load() {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.upstreamTimeout.Store(int64(idleTimeout)) // a race with the check above is harmless, because the next response repeats the header
	k.transport.Store(k.pool.transport(min(idleTimeout, k.routeTimeout)))
}

// idleTimeoutBelowUpstreams returns how long the gateway may keep an idle connection, given the upstream's own idle timeout. The
// result is at most half of that timeout. It is rounded to 500 ms times a power of two, because each distinct value needs its own
// http.Transport.
func idleTimeoutBelowUpstreams(timeout time.Duration) time.Duration {
	if timeout <= 0 {
		return 0
	}
	idle := 500 * time.Millisecond
	for 4*idle <= timeout {
		idle *= 2
	}
	return idle
}
