package adapter_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/adapter"
)

// TestReviewEndsConnections opens four connections, of which one stays trusted. The others get at most one more response.
func TestReviewEndsConnections(t *testing.T) {
	t.Parallel()
	_, port, addr := startPort(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/stream" {
			_ = http.NewResponseController(w).Flush() // the test waits for the header
			<-r.Context().Done()
		}
	})
	request := func(c net.Conn, path string) *http.Response {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+addr+path, nil)
		require.NoError(t, err)
		adapter.SetTarget(r.Header, "shop", "n1~boot", "192.0.2.1:1", "example.com")
		require.NoError(t, r.Write(c))
		resp, err := http.ReadResponse(bufio.NewReader(c), r)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, resp.StatusCode)
		return resp
	}
	closes := func(c net.Conn) bool {
		resp := request(c, "/")
		require.NoError(t, resp.Body.Close())
		return resp.Close
	}
	open := func() net.Conn {
		c, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, c.Close()) })
		require.NoError(t, c.SetDeadline(time.Now().Add(time.Minute)))
		require.False(t, closes(c))
		return c
	}
	trusted, busy, idle, streaming := open(), open(), open(), open()
	stream := request(streaming, "/stream")
	fine := func(c net.Conn) bool { return c.RemoteAddr().String() == trusted.LocalAddr().String() }

	port.CloseUntrusted(fine)
	require.True(t, closes(busy), "a gateway with a new certificate connects again, and no request fails")

	port.CloseUntrusted(fine)
	for _, c := range []net.Conn{busy, idle} {
		_, err := c.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
	}
	_, err := io.ReadAll(stream.Body)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	_ = stream.Body.Close() // the stream has already failed
	require.False(t, closes(trusted))
}
