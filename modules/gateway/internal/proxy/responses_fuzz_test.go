package proxy_test

import (
	"bufio"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
)

// cannedServer responds to each request with the same bytes, and closes the connection.
type cannedServer struct {
	net.Listener
	mu       sync.Mutex
	response string
}

func newCannedServer(t testing.TB) *cannedServer {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	r := &cannedServer{Listener: ln}
	var open sync.WaitGroup
	open.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			open.Go(func() { r.serve(c) })
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		open.Wait()
	})
	return r
}

func (r *cannedServer) serve(c net.Conn) {
	defer func() { _ = c.Close() }()
	key, err := http.ReadRequest(bufio.NewReader(c))
	if err != nil {
		return
	}
	_, _ = io.Copy(io.Discard, key.Body)
	r.mu.Lock()
	says := r.response
	r.mu.Unlock()
	_, _ = io.WriteString(c, says)
	_ = c.(*net.TCPConn).CloseWrite()
	_, _ = io.Copy(io.Discard, c) // closing with unread data would reset the connection and discard the response
}

// receivedResponse is a response as the client received it: interim responses, headers, body, trailers, and whether it was truncated.
type receivedResponse struct {
	early   []int
	code    int
	header  http.Header
	body    string
	trailer http.Header
	broke   bool
}

// rawResponse sends a request on a new connection.
func (f *front) rawResponse(t *testing.T, method, path string) (h receivedResponse) {
	t.Helper()
	c, err := net.Dial("tcp", f.addr)
	require.NoError(t, err)
	defer func() { _ = c.Close() }()
	require.NoError(t, c.SetDeadline(time.Now().Add(10*time.Second)))
	_, err = io.WriteString(c, method+" "+path+" HTTP/1.1\r\nHost: gw\r\nTE: trailers\r\nConnection: close\r\n\r\n")
	require.NoError(t, err)
	in := bufio.NewReader(c)
	for {
		resp, err := http.ReadResponse(in, &http.Request{Method: method})
		if err != nil {
			h.broke = true
			return h
		}
		if resp.StatusCode < 200 {
			h.early = append(h.early, resp.StatusCode)
			continue
		}
		body, err := io.ReadAll(resp.Body)
		var late net.Error
		require.False(t, errors.As(err, &late) && late.Timeout(), "neither an answer nor an end")
		for _, name := range []string{"Date", "X-Request-Id", "Connection", "Content-Length", "Trailer"} { // the last two are how it is sent
			resp.Header.Del(name)
		}
		h.code, h.header, h.body, h.trailer, h.broke = resp.StatusCode, resp.Header, string(body), resp.Trailer, err != nil
		if resp.Header.Get("Content-Type") == "application/problem+json" {
			h.body = "" // it names the request
		}
		return h
	}
}

// FuzzResponses has a service respond with arbitrary bytes. The client must get the same response from the fast path and from
// httputil.ReverseProxy.
func FuzzResponses(f *testing.F) {
	for _, text := range responseSeeds() {
		f.Add(text, false)
		f.Add(text, true)
	}
	log.SetOutput(io.Discard) // net/http logs unrequested responses
	f.Cleanup(func() { log.SetOutput(os.Stderr) })
	r := newCannedServer(f)
	to := func(name string, edit func(*routes.Route)) routes.Route {
		return with(to(name, "/"+name, &upstream{Server: &httptest.Server{URL: "http://" + r.Addr().String()}}), edit)
	}
	// net/http may reuse a connection before it notices unrequested bytes on it, which gives 502. So this route keeps no idle
	// connections.
	g := newFront(f, to("wire", func(*routes.Route) {}), to("proxy", func(r *routes.Route) { r.Streams, r.IdleTimeout = true, 0 }))
	f.Fuzz(func(t *testing.T, text string, head bool) {
		r.mu.Lock()
		r.response = text
		r.mu.Unlock()
		method := map[bool]string{true: http.MethodHead, false: http.MethodGet}[head]
		require.Equal(t, g.rawResponse(t, method, "/proxy"), g.rawResponse(t, method, "/wire"), "%q", text)
	})
}

func responseSeeds() []string {
	const ok = "HTTP/1.1 200 OK\r\n"
	return []string{
		"", "H", "HTTP/1.1 200", ok, ok + "\r\n", ok + "\r\nuntil the end", "HTTP/1.0 200 OK\r\n\r\nuntil the end", ok + "Content-Length: 5\r\n\r\nhello",
		ok + "Content-Length: 5\r\n\r\nhell", ok + "Content-Length: 5\r\n\r\nhello, and more", ok + "Content-Length: 0\r\n\r\n", ok + "Content-Length: 5\r\nContent-Length: 6\r\n\r\nhello!",
		ok + "Content-Length: -1\r\n\r\nhello", ok + "Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\n\r\n", ok + "Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n",
		ok + "Transfer-Encoding: chunked\r\nTrailer: X-Sum\r\n\r\n5\r\nhello\r\n0\r\nX-Sum: 1\r\n\r\n", ok + "Transfer-Encoding: chunked\r\n\r\n5\r\nhello\r\n0\r\nX-Sum: 1\r\nX-Sum: 2\r\n\r\n",
		ok + "Transfer-Encoding: chunked\r\nTrailer: X-Sum\r\n\r\n5\r\nhello\r\n0\r\n\r\n", ok + "Transfer-Encoding: chunked\r\nContent-Length: 3\r\n\r\n5\r\nhello\r\n0\r\n\r\n",
		ok + "Transfer-Encoding: gzip\r\n\r\nhello", ok + "Transfer-Encoding: chunked\r\n\r\nno chunk", "HTTP/1.1 204 No Content\r\n\r\n", "HTTP/1.1 204 No Content\r\nContent-Length: 5\r\n\r\nhello",
		"HTTP/1.1 304 Not Modified\r\nContent-Length: 5\r\nEtag: \"a\"\r\n\r\n", "HTTP/1.1 500 Oh\r\nContent-Length: 2\r\n\r\nno", "HTTP/1.1 503 Later\r\nRetry-After: 1\r\n\r\n",
		"HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n" + ok + "Content-Length: 5\r\nLink: </b>\r\n\r\nhello", "HTTP/1.1 100 Continue\r\n\r\n" + ok + "\r\nhello", "HTTP/1.1 102 Processing\r\n\r\n",
		"HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: h2c\r\n\r\n", "HTTP/1.1 199 What\r\n\r\n" + ok + "\r\n", "HTTP/1.1 999 What\r\n\r\n", "HTTP/1.1 099 What\r\n\r\n", "HTTP/2.0 200 OK\r\n\r\n",
		ok + "Connection: close, X-Hop\r\nX-Hop: a\r\nKeep-Alive: timeout=5\r\nProxy-Authenticate: a\r\nUpgrade: h2\r\nTe: a\r\nX-Kept: a\r\nX-Kept: b\r\nContent-Length: 1\r\n\r\na",
		ok + "X-Holon-Subject: forged\r\nX-Request-Id: forged\r\nAccess-Control-Allow-Origin: *\r\nContent-Length: 1\r\n\r\na", ok + "Content-Type: text/event-stream\r\n\r\ndata: a\n\n",
		ok + "Content-Type: text/html\r\nContent-Length: 1\r\n\r\na", ok + "No colon\r\n\r\n", ok + "X: " + strings.Repeat("a", 70<<10) + "\r\n\r\n", "HTTP/1.1 103 Early Hints\r\nLink: a\r\n\r\n" + ok + "X: " + strings.Repeat("a", 62<<10) + "\r\n\r\n",
		ok + "Content-Length: 100000\r\n\r\n" + strings.Repeat("a", 100000), ok + "\r\n" + strings.Repeat("a", 100000), ok + "Set-Cookie: a=1\r\nSet-Cookie: b=2\r\nX-Empty:\r\n\r\n", ok + "X: a\r\n folded\r\n\r\n", ok + "Trailer: X\r\nContent-Length: 1\r\n\r\na",
	}
}
