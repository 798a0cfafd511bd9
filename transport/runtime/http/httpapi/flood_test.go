package httpapi_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/testkit/testenv"
	"holon/transport/web"
)

// TestSlowloris checks that 500 clients whose headers never end delay no other client, and are disconnected after the timeout.
func TestSlowloris(t *testing.T) {
	testenv.Slow(t)
	const drips = 500
	e := slowAPI(t, 0)
	l := e.limits
	l.ReadHeaderTimeout = time.Second
	s := listen(t, e, l)
	conns := make([]*net.TCPConn, drips)
	for i := range conns {
		conns[i] = s.dial(t)
		defer conns[i].Close()
		_, err := conns[i].Write([]byte("G")) // a client that sends nothing does not count as slow
		require.NoError(t, err)
	}
	var clients sync.WaitGroup
	clients.Go(func() { // one after the other, a byte each
		header := "ET / HTTP/1.1\r\nHost: x\r\nX-Slow: " + strings.Repeat("x", 10_000)
		for at, open := 0, drips; open > 0 && at < len(header); at++ {
			for i, c := range conns {
				if c == nil {
					continue
				}
				if _, err := c.Write([]byte(header[at : at+1])); err != nil {
					conns[i] = nil
					open--
				}
			}
		}
	})
	good, responded := s.dial(t), 0
	defer good.Close()
	in := bufio.NewReader(good)
	for s.Connections() > 1 || responded == 0 {
		_, err := io.WriteString(good, "GET /nothing HTTP/1.1\r\nHost: x\r\n\r\n")
		require.NoError(t, err)
		r, err := http.ReadResponse(in, nil)
		require.NoError(t, err)
		_, err = io.Copy(io.Discard, r.Body)
		require.NoError(t, err)
		responded++
	}
	clients.Wait()
	require.Equal(t, drips, e.refusalCount(t, "read_header_timeout"))
	require.Greater(t, responded, 10)
}

// endlessRequest is a body or a header that never ends.
type endlessRequest struct {
	head string
	more []byte
}

// send writes until the server closes the connection, and returns the number of bytes and the response.
func (e endlessRequest) send(t *testing.T, s *socketServer) (int64, *http.Response) {
	t.Helper()
	c := s.dial(t)
	defer c.Close()
	sent := make(chan int64)
	go func() {
		n, err := io.WriteString(c, e.head)
		total := int64(n)
		for err == nil {
			n, err = c.Write(e.more)
			total += int64(n)
		}
		sent <- total
	}()
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	require.NoError(t, err)
	require.NoError(t, c.Close())
	return <-sent, r
}

// TestFloods checks that an endless request is refused while it arrives, and that the server takes no more than its limit plus the
// kernel's buffers.
func TestFloods(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const get, post = "GET /books HTTP/1.1\r\nHost: x\r\n", "POST /books HTTP/1.1\r\nHost: x\r\n"
	for name, row := range map[string]struct {
		flood  endlessRequest
		status int
		limit  string
	}{
		"body of a length":         {endlessRequest{post + "Content-Length: 1000000000000\r\n\r\n", []byte(strings.Repeat("x", 1<<16))}, 413, "max_body"},
		"body of an unsaid length": {endlessRequest{post + "Transfer-Encoding: chunked\r\n\r\n", []byte("10000\r\n" + strings.Repeat("x", 1<<16) + "\r\n")}, 413, "max_body"},
		"body of one-byte chunks":  {endlessRequest{post + "Transfer-Encoding: chunked\r\n\r\n", []byte(strings.Repeat("1\r\nx\r\n", 1000))}, 413, "max_body"},
		"chunk extensions":         {endlessRequest{post + "Transfer-Encoding: chunked\r\n\r\n1;", []byte(strings.Repeat("x", 1<<16))}, 400, ""},
		"one header":               {endlessRequest{get + "X: ", []byte(strings.Repeat("x", 1<<16))}, 431, "max_header_size"},
		"many headers":             {endlessRequest{get, []byte(strings.Repeat("X: y\r\n", 10_000))}, 431, "max_header_size"},
		"one target":               {endlessRequest{"GET /", []byte(strings.Repeat("x", 1<<16))}, 431, "max_header_size"},
		"nothing but line ends":    {endlessRequest{"", []byte(strings.Repeat("\r\n", 1<<15))}, 400, "malformed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			e := slowAPI(t, 0)
			s := listen(t, e, e.limits)
			sent, r := row.flood.send(t, s)
			require.Equal(t, row.status, r.StatusCode)
			require.Equal(t, "application/problem+json", r.Header.Get("Content-Type"))
			require.Less(t, sent, int64(64<<20), "of bytes without end")
			if row.limit != "" {
				require.Equal(t, 1, e.refusalCount(t, row.limit))
			}
			require.Eventually(t, func() bool { return s.Connections() == 0 }, tolerance, time.Millisecond)
		})
	}
}

// TestLargeHeaders sends one header of a mebibyte, ten thousand headers, and just too many headers.
func TestLargeHeaders(t *testing.T) {
	t.Parallel()
	e := slowAPI(t, 0)
	s := listen(t, e, e.limits)
	var many strings.Builder
	for i := range 10_000 {
		many.WriteString("X-" + strconv.Itoa(i) + ": y\r\n")
	}
	for _, headers := range []string{
		"X: " + strings.Repeat("x", 1<<20) + "\r\n", many.String(), strings.Repeat("X: y\r\n", 101), "X: " + strings.Repeat("x", 33<<10) + "\r\n",
	} {
		answers := s.exchange(t, []byte("GET /books HTTP/1.1\r\nHost: x\r\n"+headers+"\r\n"))
		require.Len(t, answers, 1)
		require.Equal(t, 431, answers[0].StatusCode)
	}
	require.Equal(t, 3, e.refusalCount(t, "max_header_size"))
	require.Equal(t, 1, e.refusalCount(t, "max_header_fields"))
}

// TestPipelinedGarbage checks that a valid request is served, the garbage after it is refused, and the connection then ends.
func TestPipelinedGarbage(t *testing.T) {
	t.Parallel()
	e := slowAPI(t, 0)
	s := listen(t, e, e.limits)
	answers := s.send(t, []byte("POST /books HTTP/1.1\r\nHost: x\r\nContent-Length: 13\r\n\r\n{\"title\":\"x\"}"+
		"GET /nothing HTTP/1.1\r\nHost: x\r\n\r\n\x00\x01\x02\r\n\r\nGET /nothing HTTP/1.1\r\nHost: x\r\n\r\n"), false)
	statuses := make([]int, 0, 3)
	for _, r := range answers {
		statuses = append(statuses, r.StatusCode)
	}
	require.Equal(t, []int{200, 404, 400}, statuses)
	require.Equal(t, 1, e.refusalCount(t, "malformed"))
}

// TestPipelinedRequestsGetTheirOwnResponses includes a request that arrives just as the previous one starts to be served.
func TestPipelinedRequestsGetTheirOwnResponses(t *testing.T) {
	t.Parallel()
	e := slowAPI(t, 0)
	s := listen(t, e, e.limits)
	c := s.dial(t)
	defer c.Close()
	const requests = 2000
	go func() {
		for range requests {
			if _, err := io.WriteString(c, "GET /nothing HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
				return // the reader reports the failure
			}
		}
	}()
	in := bufio.NewReader(c)
	for range requests {
		r, err := http.ReadResponse(in, nil)
		require.NoError(t, err)
		body, err := io.ReadAll(r.Body)
		require.NoError(t, err)
		require.Contains(t, string(body), `"code":"no_route"`)
		require.NotEmpty(t, r.Header.Get(httpapi.RequestIDHeader))
	}
	require.Zero(t, e.refusalCount(t, "malformed"))
}

// TestSlowReaders checks that clients which read nothing of a large response hold their connections no longer than the limit.
func TestSlowReaders(t *testing.T) {
	testenv.LongProof(t) // real sockets need a real minute; TestSlowReadersGetTheirResponse checks the same limit on a fake clock
	t.Parallel()
	e := newTestAPI(t, func(a *web.API) { web.Add(a, public("GET", "/large"), largeResponse) },
		func(p *httpapi.Params) { p.Limits.RequestTimeout = 10 * time.Millisecond })
	s := listen(t, e, e.limits)
	const readers = 20
	for range readers {
		c := s.dial(t)
		defer c.Close()
		require.NoError(t, c.SetReadBuffer(4096))
		_, err := io.WriteString(c, strings.Repeat("GET /large HTTP/1.1\r\nHost: x\r\n\r\n", 10))
		require.NoError(t, err)
	}
	require.Eventually(t, func() bool { return e.refusalCount(t, "write_timeout") == readers && s.Connections() == 0 }, 2*time.Minute, 10*time.Millisecond)
	require.Empty(t, e.log.String())
}
