package proxy_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
)

// neverClosingUpstream returns a service that never closes a connection, and a channel that reports when the gateway closes one.
func neverClosingUpstream(t *testing.T, keepAlive string) (u *upstream, closed <-chan struct{}) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	ended := make(chan struct{}, 10)
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = c.Close(); ended <- struct{}{} }()
				in := bufio.NewReader(c)
				for {
					r, err := http.ReadRequest(in)
					if err != nil {
						return
					}
					_, _ = io.Copy(io.Discard, r.Body)
					_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n"+keepAlive+"\r\n")
				}
			}()
		}
	}()
	return &upstream{Server: &httptest.Server{URL: "http://" + ln.Addr().String()}}, ended
}

// TestIdleConnectionsAreClosedFirst checks that the gateway closes an idle connection before the service would. A request on a closing
// connection is lost.
func TestIdleConnectionsAreClosedFirst(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		says     string
		edit     func(*routes.Route)
		requests int
	}{
		"by default":            {"", func(*routes.Route) {}, 1},
		"as the route says":     {"", func(r *routes.Route) { r.IdleTimeout = 50 * time.Millisecond }, 1},
		"at once":               {"", func(r *routes.Route) { r.IdleTimeout = 0 }, 1},
		"as the service says":   {"Keep-Alive: timeout=1, max=100\r\n", func(r *routes.Route) { r.IdleTimeout = time.Hour }, 2},
		"the service says none": {"Keep-Alive: max=5,Timeout=0\r\n", func(r *routes.Route) { r.IdleTimeout = time.Hour }, 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u, closed := neverClosingUpstream(t, test.says)
			f := newFront(t, with(to("s", "/s", u), test.edit))
			for range test.requests { // the first response sets the idle timeout for later connections
				require.Equal(t, 200, f.request("POST", "/s", "x").code)
			}
			select {
			case <-closed:
			case <-time.After(time.Minute):
				t.Fatal("the connection is kept")
			}
		})
	}
}

// TestBusyServicesKeepTheirConnections checks that connections to a busy service are reused.
func TestBusyServicesKeepTheirConnections(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Keep-Alive", "timeout=5") })
	f := newFront(t, to("s", "/s", u))
	for range 50 {
		require.Equal(t, 200, f.request("POST", "/s", "x").code)
	}
	from := make(map[string]bool)
	for _, r := range u.got {
		from[r.RemoteAddr] = true
	}
	require.Less(t, len(from), 10)
}
