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
	// nodeTimeout is that for other nodes.
	nodeTimeout = time.Second
	tlsTimeout  = 2 * time.Second
	// nodeIdle is for connections to other nodes, which keep theirs for longer.
	nodeIdle = 30 * time.Second
	// idlePerHost bounds the connections that are kept to one instance.
	idlePerHost = 512
	// maxAnswerHeader bounds an answer's headers, in bytes.
	maxAnswerHeader = 64 << 10
	// maxNodeHeader is for handlers of ours on other nodes: here they have no bound.
	maxNodeHeader = 1 << 20
	copyBuffer    = 32 << 10
)

// Control is that of a net.Dialer.
type Control func(network, address string, c syscall.RawConn) error

// errOwnPort is the answer for an address that is this gateway's own.
var errOwnPort = errors.New("its address is a port of this holon node itself")

// refuse has nobody reach this node's own ports by a route: names may come to stand for one at any time.
func (c Control) refuse(network, address string, raw syscall.RawConn) error {
	if c != nil && c(network, address, raw) != nil {
		return errOwnPort
	}
	return nil
}

// reachable is for addresses that are somebody else's word.
func (c Control) reachable(network, address string, raw syscall.RawConn) error {
	if err := registry.Reachable(network, address, raw); err != nil {
		return err
	}
	return c.refuse(network, address, raw)
}

// outside speaks to services where control, which may be nil, has nothing against the address. It asks no proxy of the
// environment and unpacks nothing.
func outside(control Control, roots *x509.CertPool, log *slog.Logger) *pool {
	l := newLines(&net.Dialer{Timeout: dialTimeout, KeepAlive: 15 * time.Second, Control: control}, log)
	p := newPool(l, func(idle time.Duration) *http.Transport {
		t := newTransport(l.dial, idle)
		t.DialTLSContext = duplex(secure(l.dial, roots))
		return t
	})
	p.http2 = newMultiplexer(l.dial, roots)
	return p
}

// dialer opens connections.
type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// secure adds TLS, and offers the protocols by ALPN. The transport could do that itself, but not below a duplexConn.
func secure(dial dialer, roots *x509.CertPool, protocols ...string) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, _, err := net.SplitHostPort(address)
		if err != nil {
			return nil, err
		}
		plain, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		ctx, cancel := context.WithTimeout(ctx, tlsTimeout)
		defer cancel()
		c := tls.Client(plain, &tls.Config{ServerName: host, RootCAs: roots, NextProtos: protocols, MinVersion: tls.VersionTLS12})
		if err := c.HandshakeContext(ctx); err != nil {
			_ = plain.Close() // it was never open
			return nil, &net.OpError{Op: "dial", Net: network, Addr: plain.RemoteAddr(), Err: err}
		}
		return c, nil
	}
}

// duplex makes each connection a duplexConn.
func duplex(dial dialer) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return newDuplexConn(c), nil
	}
}

// nodes speaks to the ports of nodes, which have to prove that they may run the module where proofs is not nil.
func nodes(proofs *trust.PeerAuth, module string) *pool {
	connect := (&net.Dialer{Timeout: nodeTimeout, KeepAlive: 15 * time.Second}).DialContext
	if proofs != nil {
		connect = proofs.DialModule(connect, module)
	}
	dial := adapter.Dial(connect, nodeTimeout)
	return newPool(nil, func(idle time.Duration) *http.Transport {
		t := newTransport(dial, idle)
		t.MaxResponseHeaderBytes = maxNodeHeader
		return t
	})
}

// newTransport returns a transport that keeps idle connections for so long, none for 0.
func newTransport(dial dialer, idle time.Duration) *http.Transport {
	return &http.Transport{
		DialContext: duplex(dial), MaxIdleConns: 0, MaxIdleConnsPerHost: idlePerHost, IdleConnTimeout: idle, DisableKeepAlives: idle <= 0,
		DisableCompression: true, MaxResponseHeaderBytes: maxAnswerHeader, ExpectContinueTimeout: time.Second,
		WriteBufferSize: 8 << 10, ReadBufferSize: 8 << 10,
	}
}

// pool has a transport for each time that idle connections are kept: net/http knows one for all its connections.
type pool struct {
	// lines are nil for nodes, of which the cluster tells.
	lines *lines
	// http2 has the connections of gRPC routes; it is nil for nodes too.
	http2   *multiplexer
	make    func(idle time.Duration) *http.Transport
	mu      sync.Mutex
	keeping map[time.Duration]*http.Transport
}

func newPool(l *lines, make func(idle time.Duration) *http.Transport) *pool {
	return &pool{lines: l, make: make, keeping: map[time.Duration]*http.Transport{}}
}

// transport returns the one that keeps idle connections for so long, none for 0.
func (p *pool) transport(idle time.Duration) *http.Transport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.keeping[idle] == nil {
		p.keeping[idle] = p.make(idle)
	}
	return p.keeping[idle]
}

// close ends the connections that are not in use, and what is tried.
func (p *pool) close() {
	if p.lines != nil {
		p.http2.close()
		p.lines.close()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.keeping {
		t.CloseIdleConnections()
	}
}

// carrier is how the requests of a service travel: by connections that are given up before the service closes them. What meets
// one that is being closed is lost, and may not be sent once more.
type carrier struct {
	pool *pool
	now  atomic.Pointer[http.Transport]
	// keeps is for how long a connection may rest, in nanoseconds.
	keeps atomic.Int64
	// said is the shortest time, in nanoseconds, that the service has allowed: one address may have several servers behind it.
	said atomic.Int64

	mu sync.Mutex
	// asked is for how long the route wants idle connections kept.
	asked time.Duration
}

func newCarrier(p *pool) *carrier {
	c := &carrier{pool: p}
	c.said.Store(math.MaxInt64)
	return c
}

// keep has idle connections kept for as long as the route wants, where the service allows it.
func (c *carrier) keep(idle time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.asked = idle
	idle = min(idle, time.Duration(c.said.Load()))
	c.keeps.Store(int64(idle))
	c.now.Store(c.pool.transport(idle))
}

// rest is for how long a connection may rest, 0 for none.
func (c *carrier) rest() time.Duration { return time.Duration(c.keeps.Load()) }

// heed takes what a service says of its idle connections, such as "timeout=5, max=100".
func (c *carrier) heed(keepAlive []string) {
	for _, line := range keepAlive {
		for word := range strings.SplitSeq(line, ",") {
			name, value, _ := strings.Cut(strings.TrimSpace(word), "=")
			seconds, err := strconv.ParseUint(value, 10, 31)
			if err == nil && strings.EqualFold(name, "timeout") {
				c.allow(early(time.Duration(seconds) * time.Second))
			}
		}
	}
}

func (c *carrier) allow(idle time.Duration) {
	if int64(idle) >= c.said.Load() {
		return
	}
	c.said.Store(int64(idle)) // of two at once either will do: the next answer says it again
	c.mu.Lock()
	asked := c.asked
	c.mu.Unlock()
	c.keep(asked)
}

// early is when to give up a connection that is closed after a time: when half of that is left, or more. It has few answers,
// because each makes a transport.
func early(timeout time.Duration) time.Duration {
	if timeout <= 0 {
		return 0
	}
	idle := 500 * time.Millisecond
	for 4*idle <= timeout {
		idle *= 2
	}
	return idle
}
