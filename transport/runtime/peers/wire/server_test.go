package wire_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/peers/wire"
	"holon/transport/status"
)

// TestListenerFailureIsReported checks that onFailure is called once.
func TestListenerFailureIsReported(t *testing.T) {
	t.Parallel()
	n := newPipeNetwork(t)
	died := make(chan error, 2)
	s, err := wire.NewServer(wire.ServerParams{
		Handler: echo, Hello: serverHello, Limits: wire.DefaultLimits(), Log: n.server.logger(), Metrics: n.server.metrics,
	})
	require.NoError(t, err)
	s.Start(n, func(err error) { died <- err })
	require.NoError(t, n.Close())
	require.ErrorIs(t, <-died, net.ErrClosed)
	require.NoError(t, s.Close())
	require.Empty(t, died)
}

// flakyListener fails twice with a temporary error.
type flakyListener struct {
	net.Listener
	left int
}

func (b *flakyListener) Accept() (net.Conn, error) {
	if b.left--; b.left >= 0 {
		return nil, tooManyFilesError{}
	}
	return b.Listener.Accept()
}

type tooManyFilesError struct{}

func (tooManyFilesError) Error() string   { return "too many open files" }
func (tooManyFilesError) Temporary() bool { return true }

func TestAcceptRetriesTemporaryErrors(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	side := newTestEndpoint(t)
	s, err := wire.NewServer(wire.ServerParams{
		Handler: echo, Hello: serverHello, Limits: wire.DefaultLimits(), Log: side.logger(), Metrics: side.metrics,
	})
	require.NoError(t, err)
	s.Start(&flakyListener{Listener: ln, left: 2}, func(err error) { t.Error(err) })
	c, _ := dial(t, ln.Addr().String())
	_, err = callMethod(t.Context(), c, "a.b", nil)
	require.NoError(t, err)
	require.NoError(t, s.Close())
	<-c.Done()
	require.ErrorContains(t, c.Err(), "without a go-away")
}

func TestStartAfterCloseAcceptsNothing(t *testing.T) {
	t.Parallel()
	n := newPipeNetwork(t)
	s, err := wire.NewServer(wire.ServerParams{
		Handler: echo, Hello: serverHello, Limits: wire.DefaultLimits(), Log: n.server.logger(), Metrics: n.server.metrics,
	})
	require.NoError(t, err)
	require.NoError(t, s.Close())
	s.Start(n, func(err error) { t.Error(err) })
	<-n.closed
	require.NoError(t, s.Close())
}

func TestNewServerNamesWhatIsMissing(t *testing.T) {
	t.Parallel()
	_, err := wire.NewServer(wire.ServerParams{})
	require.ErrorContains(t, err, "needs Handler")
	side := newTestEndpoint(t)
	_, err = wire.NewServer(wire.ServerParams{Handler: echo, Hello: serverHello, Log: side.logger(), Metrics: side.metrics})
	require.ErrorContains(t, err, "limit Calls must be positive")
	_, err = wire.NewMetrics(side.registry)
	require.Error(t, err, "twice")
}

// TestAHandlerThatEndsItsGoroutine checks that the caller gets an error, as after a panic.
func TestAHandlerThatEndsItsGoroutine(t *testing.T) {
	t.Parallel()
	h := start(t, func(context.Context, *wire.Request, *bytes.Buffer) error {
		runtime.Goexit()
		return errors.New("never")
	})
	c, _ := dial(t, h.addr)
	for range 3 {
		_, err := callMethod(t.Context(), c, "a.b", nil)
		require.Equal(t, status.Internal, status.CodeOf(err))
	}
	eventually(t, func() bool { return h.InFlight() == 0 }, "all ended")
}
