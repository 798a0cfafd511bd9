package targettest

import (
	"context"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
)

// Relay is the network between a client and the server. Each change of its state closes the connections that it has.
type Relay struct {
	listener net.Listener
	server   string
	running  sync.WaitGroup

	mu     sync.Mutex
	handle func(context.Context, net.Conn)
	// period ends with the state.
	period context.Context
	end    context.CancelFunc
}

func newRelay(t testing.TB, server string) *Relay {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	r := &Relay{listener: listener, server: server, end: func() {}}
	r.Back()
	r.running.Go(r.accept)
	t.Cleanup(func() {
		require.NoError(t, listener.Close())
		r.Away()
		r.running.Wait()
	})
	return r
}

// Away closes each connection at once.
func (r *Relay) Away() { r.set(func(context.Context, net.Conn) {}) }

// Hang accepts connections, and neither reads nor responds.
func (r *Relay) Hang() { r.set(func(period context.Context, _ net.Conn) { <-period.Done() }) }

// Back connects clients to the server again.
func (r *Relay) Back() { r.set(r.forward) }

func (r *Relay) set(handle func(context.Context, net.Conn)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.end()
	r.handle = handle
	r.period, r.end = context.WithCancel(context.Background())
}

func (r *Relay) accept() {
	for {
		client, err := r.listener.Accept()
		if err != nil {
			return
		}
		r.mu.Lock()
		handle, period := r.handle, r.period
		r.mu.Unlock()
		r.running.Go(func() {
			defer func() { _ = client.Close() }()
			handle(period, client)
		})
	}
}

func (r *Relay) forward(period context.Context, client net.Conn) {
	server, err := new(net.Dialer).DialContext(period, "tcp", r.server)
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }()
	open, closed := context.WithCancel(period)
	defer closed()
	for _, pair := range [][2]net.Conn{{client, server}, {server, client}} {
		r.running.Go(func() {
			_, _ = io.Copy(pair[0], pair[1]) // any end closes both
			closed()
		})
	}
	<-open.Done()
}
