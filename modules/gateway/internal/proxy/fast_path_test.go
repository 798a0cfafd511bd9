package proxy_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
)

// TestIdleConnectionsAreCheckedBeforeReuse checks that an idle connection is not reused after the service has closed it or has sent
// unrequested bytes on it.
func TestIdleConnectionsAreCheckedBeforeReuse(t *testing.T) {
	t.Parallel()
	const answer = "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\n"
	for name, then := range map[string]func(net.Conn){
		"closed":  func(c net.Conn) { _ = c.Close() },
		"unasked": func(c net.Conn) { _, _ = io.WriteString(c, answer+"evil") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ln, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			goOn, happened := make(chan struct{}), make(chan struct{})
			var open sync.WaitGroup
			open.Go(func() {
				for {
					c, err := ln.Accept()
					if err != nil {
						return
					}
					open.Go(func() {
						defer func() { _ = c.Close() }()
						in := bufio.NewReader(c)
						r, err := http.ReadRequest(in)
						if err != nil {
							return // this connection was only a probe
						}
						_, _ = io.Copy(io.Discard, r.Body)
						_, _ = io.WriteString(c, answer+"good")
						<-goOn
						then(c)
						happened <- struct{}{}
						_, _ = io.Copy(io.Discard, in)
					})
				}
			})
			f := newFront(t, to("s", "/s", &upstream{Server: &httptest.Server{URL: "http://" + ln.Addr().String()}}))
			t.Cleanup(func() {
				_ = ln.Close()
				f.router.Close()
				open.Wait()
			})
			for range 20 {
				got := f.request("POST", "/s", "pay")
				require.Equal(t, []any{200, "good"}, []any{got.code, got.body})
				goOn <- struct{}{}
				<-happened
			}
		})
	}
}

// TestSmallBodiesComeWithTheirHeaders holds that a service reads a small request at once.
func TestSmallBodiesComeWithTheirHeaders(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = ln.Close() })
	first := make(chan string, 1)
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			all := make([]byte, 64<<10)
			n, err := c.Read(all)
			if err == nil {
				_, _ = io.WriteString(c, "HTTP/1.1 204 No Content\r\n\r\n")
				first <- string(all[:n])
			}
			_ = c.Close()
		}
	}()
	f := newFront(t, with(to("s", "/s", &upstream{Server: &httptest.Server{URL: "http://" + ln.Addr().String()}}), func(r *routes.Route) { r.Retry.Off = true }))
	body := strings.Repeat("x", 6000)
	require.Equal(t, 204, f.request("POST", "/s", body).code)
	require.True(t, strings.HasSuffix(<-first, "\r\n\r\n"+body))
}

// shrinkReceiveBuffer makes a connection accept few unread bytes.
func shrinkReceiveBuffer(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_SNDBUF, 1)
		_ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 1)
	})
}

// newRawUpstream returns a service that calls serve for each connection.
func newRawUpstream(t *testing.T, serve func(ln net.Listener, c net.Conn)) *upstream {
	t.Helper()
	ln, err := (&net.ListenConfig{Control: shrinkReceiveBuffer}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var open sync.WaitGroup
	open.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			open.Go(func() {
				serve(ln, c)
				_ = c.Close()
			})
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		open.Wait()
	})
	return &upstream{Server: &httptest.Server{URL: "http://" + ln.Addr().String()}}
}

// TestInstanceDiesAfterReceivingRequest has an instance receive a request on a reused connection, and become unreachable before the
// retry. The response must not be 503, which promises that nothing was done.
func TestInstanceDiesAfterReceivingRequest(t *testing.T) {
	t.Parallel()
	for name, size := range map[string]int{"wire": 1 << 10, "net/http": 20 << 10} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFront(t, with(to("s", "/s", newRawUpstream(t, func(ln net.Listener, c net.Conn) {
				in := bufio.NewReader(c)
				for range 2 {
					r, err := http.ReadRequest(in)
					if err != nil {
						return
					}
					if _, _ = io.Copy(io.Discard, r.Body); r.URL.Path == "/s/last" {
						_ = ln.Close()
						return
					}
					_, _ = io.WriteString(c, "HTTP/1.1 204 No Content\r\n\r\n")
				}
			})), func(r *routes.Route) { r.Path, r.Retry.Keys = "/s/{rest...}", true }))
			body := strings.Repeat("x", size)
			require.Equal(t, 204, f.request("POST", "/s/first", body, "Idempotency-Key", "1").code)
			require.Equal(t, 502, f.request("POST", "/s/last", body, "Idempotency-Key", "2").code)
		})
	}
}

// TestResponseToPartlyReadRequest checks that the client gets the response of a service that reads only the start of a request and
// closes the connection.
func TestResponseToPartlyReadRequest(t *testing.T) {
	t.Parallel()
	u := newRawUpstream(t, func(_ net.Listener, c net.Conn) {
		if _, err := c.Read(make([]byte, 100)); err == nil {
			_, _ = io.WriteString(c, "HTTP/1.1 413 Too Large\r\nContent-Length: 2\r\n\r\nno")
		}
	})
	f := newFrontWith(t, func(p *proxy.Params) { p.Control = shrinkReceiveBuffer }, to("s", "/s", u))
	for range 5 {
		got := f.request("POST", "/s", strings.Repeat("x", 16<<10))
		require.Equal(t, []any{413, "no"}, []any{got.code, got.body})
	}
}

// TestSubjectsThatAreInvalidInHeaders checks that no request is forwarded if the subject would arrive altered.
func TestSubjectsThatAreInvalidInHeaders(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, echo)
	strange := tokens{"lines": {Subject: "ada\nroot"}, "roles": {Subject: "ada", Roles: []string{"a\r\nX-Holon-Key: b"}}, "good": {Subject: "ädä"}}
	f := newFrontWith(t, func(p *proxy.Params) { p.Auth = strange }, with(to("s", "/s", u), func(r *routes.Route) { r.Auth = routes.AuthAny }))
	require.Equal(t, 502, f.request("GET", "/s", "", "Authorization", "Bearer lines").code)
	require.Equal(t, 502, f.request("GET", "/s", "", "Authorization", "Bearer roles").code)
	require.Zero(t, u.count())
	require.Equal(t, 200, f.request("GET", "/s", "", "Authorization", "Bearer good").code)
	require.Equal(t, "ädä", u.last().Header.Get("X-Holon-Subject"))
}
