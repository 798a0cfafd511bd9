package httpapi_test

import (
	"bufio"
	"io"
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
)

// tolerance is longer than any step of these tests may take. Reaching it means a failure.
const tolerance = 30 * time.Second

// socketServer is a server on a real port.
type socketServer struct {
	*httpapi.Server
	addr string
}

// listen starts a server on a real port, with deadlines that are real too, and stops it after the test.
func listen(t testing.TB, h http.Handler, l httpapi.Limits) *socketServer {
	t.Helper()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := httpapi.NewServer(h, l, slog.New(slog.DiscardHandler))
	s.Start(ln, func(err error) { t.Errorf("the server died: %v", err) })
	t.Cleanup(func() { _ = s.Shutdown(t.Context()) }) // the test's context is over: what is open is cut
	return &socketServer{s, ln.Addr().String()}
}

// dial connects; the connection gives up after a while. Its user closes it.
func (s *socketServer) dial(t testing.TB) *net.TCPConn {
	t.Helper()
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", s.addr)
	require.NoError(t, err)
	require.NoError(t, c.SetDeadline(time.Now().Add(tolerance)))
	return c.(*net.TCPConn)
}

// exchange sends as many of the bytes as the server accepts, and returns all responses until the connection ends.
func (s *socketServer) exchange(t testing.TB, raw []byte) []*http.Response {
	t.Helper()
	return s.send(t, raw, true)
}

// send is like exchange, but can keep the sending side open. net/http treats a client that has closed that side as disconnected.
func (s *socketServer) send(t testing.TB, raw []byte, all bool) []*http.Response {
	t.Helper()
	c := s.dial(t)
	defer c.Close()
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		_, _ = c.Write(raw) // the server may close before it has read all
		if all {
			_ = c.CloseWrite()
		}
	}()
	defer func() { <-sent }()
	var out []*http.Response
	for in := bufio.NewReader(c); ; {
		r, err := http.ReadResponse(in, nil)
		if err != nil {
			require.NotErrorIs(t, err, errTimeout, "the server keeps the connection, and says nothing")
			return out
		}
		_, _ = io.Copy(io.Discard, r.Body) // a response may be truncated
		out = append(out, r)
	}
}
