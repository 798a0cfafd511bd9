package targettest

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// FaultProxy is a TCP proxy between a client and the server, with which a test simulates network failures. Disconnect, Hang and Reconnect
// each close the open connections.
type FaultProxy struct {
	listener net.Listener
	server   string
	running  sync.WaitGroup

	mu     sync.Mutex
	handle func(context.Context, net.Conn)
	// stateCtx is canceled by Disconnect, Hang and Reconnect, which closes the open connections.
	stateCtx    context.Context
	cancelState context.CancelFunc
}

func newFaultProxy(t testing.TB, server string) *FaultProxy {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	r := &FaultProxy{listener: listener, server: server, cancelState: func() {}}
	r.Reconnect()
	r.running.Go(r.accept)
	t.Cleanup(func() {
		require.NoError(t, listener.Close())
		r.Disconnect()
		r.running.Wait()
	})
	return r
}

// Disconnect makes the proxy close each new connection at once.
func (r *FaultProxy) Disconnect() { r.setHandler(func(context.Context, net.Conn) {}) }

// Hang makes the proxy accept connections, but neither read nor respond.
func (r *FaultProxy) Hang() { r.setHandler(func(ctx context.Context, _ net.Conn) { <-ctx.Done() }) }

// Reconnect makes the proxy forward connections to the server again.
func (r *FaultProxy) Reconnect() { r.setHandler(r.forward) }

func (r *FaultProxy) setHandler(handle func(context.Context, net.Conn)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cancelState()
	r.handle = handle
	r.stateCtx, r.cancelState = context.WithCancel(context.Background())
}

func (r *FaultProxy) accept() {
	for {
		client, err := r.listener.Accept()
		if err != nil {
			return
		}
		r.mu.Lock()
		handle, ctx := r.handle, r.stateCtx
		r.mu.Unlock()
		r.running.Go(func() {
			defer func() { _ = client.Close() }()
			handle(ctx, client)
		})
	}
}

func (r *FaultProxy) forward(ctx context.Context, client net.Conn) {
	server, err := new(net.Dialer).DialContext(ctx, "tcp", r.server)
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }()
	open, closed := context.WithCancel(ctx)
	defer closed()
	for _, pair := range [][2]net.Conn{{client, server}, {server, client}} {
		r.running.Go(func() {
			_, _ = io.Copy(pair[0], pair[1]) // when one direction ends, both connections are closed
			closed()
		})
	}
	<-open.Done()
}
