package wire_test

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/wire"
)

// pipeNetwork is an in-memory network, for tests that use synctest's clock.
type pipeNetwork struct {
	t      *testing.T
	server *testEndpoint
	client *testEndpoint
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newPipeNetwork(t *testing.T) *pipeNetwork {
	t.Helper()
	return &pipeNetwork{t: t, server: newTestEndpoint(t), client: newTestEndpoint(t), conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (m *pipeNetwork) Accept() (net.Conn, error) {
	select {
	case nc := <-m.conns:
		return nc, nil
	case <-m.closed:
		return nil, net.ErrClosed
	}
}

func (m *pipeNetwork) Close() error {
	m.once.Do(func() { close(m.closed) })
	return nil
}

func (m *pipeNetwork) Addr() net.Addr { return &net.TCPAddr{} }

// connect creates a pipe, passes one end to Accept, and returns the other.
func (m *pipeNetwork) connect(context.Context, string, string) (net.Conn, error) {
	a, b := net.Pipe()
	select {
	case m.conns <- b:
		return a, nil
	case <-m.closed:
		return nil, net.ErrClosed
	}
}

func (m *pipeNetwork) serve(h wire.Handler, with ...func(*wire.ServerParams)) *wire.Server {
	p := wire.ServerParams{Handler: h, Hello: serverHello, Limits: wire.DefaultLimits(), Log: m.server.logger(), Metrics: m.server.metrics}
	for _, option := range with {
		option(&p)
	}
	s, err := wire.NewServer(p)
	require.NoError(m.t, err)
	s.Start(m, func(error) {})
	m.t.Cleanup(func() { s.Close() })
	return s
}

func (m *pipeNetwork) params() wire.DialParams {
	p := dialParams(m.client, "memory")
	p.Dial = m.connect
	return p
}

func (m *pipeNetwork) dial() *wire.Conn {
	c, err := wire.Dial(m.t.Context(), m.params())
	require.NoError(m.t, err)
	m.t.Cleanup(func() { c.Close() })
	return c
}

// acceptHandshake accepts a connection, performs the server's side of the handshake, and returns the connection.
func (m *pipeNetwork) acceptHandshake() net.Conn {
	nc, err := m.Accept()
	require.NoError(m.t, err)
	_, err = io.ReadFull(nc, make([]byte, len(wire.Opening(clientHello()))))
	require.NoError(m.t, err)
	_, err = nc.Write(wire.Opening(serverHello()))
	require.NoError(m.t, err)
	m.t.Cleanup(func() { nc.Close() })
	return nc
}

// dialHandshake performs the dialer's side of the handshake.
func dialHandshake(t *testing.T, nc net.Conn) {
	t.Helper()
	_, err := nc.Write(wire.Opening(clientHello()))
	require.NoError(t, err)
	_, err = io.ReadFull(nc, make([]byte, len(wire.Opening(serverHello()))))
	require.NoError(t, err)
}
