package proxy

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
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

// buffers has the buffers through which response bodies are copied.
var buffers = &bufferPool{sync.Pool{New: func() any { return new(make([]byte, copyBuffer)) }}}

// bufferPool implements httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

func (b *bufferPool) Get() []byte  { return *b.pool.Get().(*[]byte) }
func (b *bufferPool) Put(p []byte) { b.pool.Put(&p) }
