package proxy_test

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/testkit/testenv"
)

// placements runs a test with an application as a service outside, with and without TLS, in the gateway's process and on another
// node. Unlike with everywhere, the application reads the request body itself.
func placements(t *testing.T, app http.HandlerFunc, edit func(*routes.Route), test func(*testing.T, *front)) {
	outside := func(t *testing.T, s *httptest.Server) *front {
		t.Cleanup(s.Close)
		roots := x509.NewCertPool()
		if s.TLS != nil {
			roots.AddCert(s.Certificate())
		}
		return newFrontWith(t, func(p *proxy.Params) { p.Roots = roots }, with(to("shop", "/shop/{rest...}", &upstream{Server: s}), edit))
	}
	for name, start := range map[string]func(*testing.T) *front{
		"http":  func(t *testing.T) *front { return outside(t, httptest.NewServer(app)) },
		"https": func(t *testing.T) *front { return outside(t, httptest.NewTLSServer(app)) },
		"here":  func(t *testing.T) *front { return local(t, app, edit) },
		"there": func(t *testing.T) *front { return remote(t, app, edit) },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, start(t))
		})
	}
}

// uploader is a client that decides when it sends which part of its request body.
type uploader struct {
	t    *testing.T
	conn net.Conn
	in   *bufio.Reader
	// chunks is nil for a body with a length.
	chunks io.WriteCloser
}

// upload sends the headers of a POST. A negative length means chunks.
func (f *front) upload(t *testing.T, path string, length int, more ...string) *uploader {
	t.Helper()
	c, err := net.Dial("tcp", f.addr)
	require.NoError(t, err)
	t.Cleanup(func() { _ = c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(20*time.Second)))
	u, framing := &uploader{t: t, conn: c, in: bufio.NewReader(c)}, fmt.Sprint("Content-Length: ", length)
	if length < 0 {
		u.chunks, framing = httputil.NewChunkedWriter(c), "Transfer-Encoding: chunked"
	}
	_, err = fmt.Fprintf(c, "POST %s HTTP/1.1\r\nHost: h\r\n%s\r\n\r\n", path, strings.Join(append(more, framing), "\r\n"))
	require.NoError(t, err)
	return u
}

func (u *uploader) send(p []byte) (err error) {
	if u.chunks != nil {
		_, err = u.chunks.Write(p)
	} else {
		_, err = u.conn.Write(p)
	}
	return err
}

// finish sends the last part.
func (u *uploader) finish(p []byte) error {
	if err := u.send(p); err != nil || u.chunks == nil {
		return err
	}
	_, err := io.WriteString(u.conn, "0\r\n\r\n")
	return err
}

// response waits for the next response to begin.
func (u *uploader) response() *http.Response {
	u.t.Helper()
	resp, err := http.ReadResponse(u.in, nil)
	require.NoError(u.t, err)
	return resp
}

// whole waits for the status and the body of the next response.
func (u *uploader) whole() (int, string) {
	u.t.Helper()
	resp := u.response()
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	require.NoError(u.t, err)
	return resp.StatusCode, string(body)
}

// noise returns a body without repeated parts.
func noise(size int) []byte {
	body := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(body)
	return body
}

// digest summarizes the content of a reader and the error that ends it.
func digest(r io.Reader) string {
	sum := sha256.New()
	n, err := io.Copy(sum, r)
	return fmt.Sprintf("%d bytes, %x, error %v", n, sum.Sum(nil)[:8], err)
}

// firstPart is more than the gateway buffers before it forwards a request.
const firstPart = 100_000

// respondThenRead is an application that begins its response, and then reads the request body.
func respondThenRead(w http.ResponseWriter, r *http.Request) {
	if err := http.NewResponseController(w).EnableFullDuplex(); err != nil {
		fmt.Fprint(w, err)
	}
	_, _ = flushed{w}.Write([]byte("started, "))
	fmt.Fprint(w, digest(r.Body))
}

// TestEarlyResponseLosesNothing holds that all of a request body arrives when the response begins in the middle of it.
func TestEarlyResponseLosesNothing(t *testing.T) {
	t.Parallel()
	for _, streams := range []bool{false, true} {
		t.Run(fmt.Sprint("streams=", streams), func(t *testing.T) {
			t.Parallel()
			placements(t, respondThenRead, func(r *routes.Route) { r.Streams = streams }, func(t *testing.T, f *front) {
				for _, size := range []int{200_000, 900_000} {
					body := noise(size)
					for _, length := range []int{size, -1} {
						u := f.upload(t, "/shop/x", length)
						require.NoError(t, u.send(body[:firstPart]))
						resp := u.response()
						require.NoError(t, u.finish(body[firstPart:]))
						got, err := io.ReadAll(resp.Body)
						require.NoError(t, err)
						require.NoError(t, resp.Body.Close())
						require.Equal(t, "started, "+digest(bytes.NewReader(body)), string(got), "length %d", length)
					}
				}
			})
		})
	}
}

// TestEarlyResponseAtFullSpeed does the same for a client that does not wait, or only for 100 Continue, and bodies of every path.
func TestEarlyResponseAtFullSpeed(t *testing.T) {
	t.Parallel()
	placements(t, respondThenRead, func(*routes.Route) {}, func(t *testing.T, f *front) {
		for _, size := range []int{1000, 30_000, 900_000} {
			body := noise(size)
			for _, length := range []int{size, -1} {
				for _, expect := range [][]string{nil, {"Expect: 100-continue"}} {
					u := f.upload(t, "/shop/x", length, expect...)
					if expect != nil {
						code, _ := u.whole()
						require.Equal(t, http.StatusContinue, code)
					}
					require.NoError(t, u.finish(body))
					_, got := u.whole()
					require.Equal(t, "started, "+digest(bytes.NewReader(body)), got, "length %d, %s", length, expect)
				}
			}
		}
	})
}

// TestBrokenUploadBreaksEarlyResponse holds that both sides see an error when the body fails after the response has begun.
func TestBrokenUploadBreaksEarlyResponse(t *testing.T) {
	t.Parallel()
	var read sync.Map
	placements(t, func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).EnableFullDuplex()
		_, _ = flushed{w}.Write([]byte("started"))
		_, err := io.Copy(io.Discard, r.Body)
		ended, _ := read.Load(r.Header.Get("Test"))
		ended.(chan error) <- err
	}, func(r *routes.Route) { r.MaxBody = 2 * firstPart }, func(t *testing.T, f *front) {
		ended := make(chan error, 1)
		read.Store(t.Name(), ended)
		for name, rest := range map[string]string{"no chunk": "what\r\n", "too large": fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", firstPart+1, noise(firstPart+1))} {
			u := f.upload(t, "/shop/x", -1, "Test: "+t.Name())
			require.NoError(t, u.send(noise(firstPart)))
			resp := u.response()
			_, err := io.WriteString(u.conn, rest)
			require.NoError(t, err)
			_, err = io.ReadAll(resp.Body)
			require.ErrorIs(t, err, io.ErrUnexpectedEOF, name)
			_ = resp.Body.Close()
			require.Error(t, <-ended, name)
		}
	})
}

// TestUnreadBodyIsNoRequest has an application respond without reading. A client that sends all before it reads gets the response,
// one that waits gets it too, and the connection ends with it.
func TestUnreadBodyIsNoRequest(t *testing.T) {
	t.Parallel()
	placements(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Connection", "close")
		http.Error(w, "no", http.StatusRequestEntityTooLarge)
	}, func(r *routes.Route) { r.MaxBody = 8 << 20 }, func(t *testing.T, f *front) {
		for _, length := range []int{5 << 20, -1} {
			u := f.upload(t, "/shop/x", length)
			require.NoError(t, u.finish(make([]byte, 5<<20)))
			code, got := u.whole()
			require.Equal(t, []any{413, "no\n"}, []any{code, got})
		}
		const inner = "GET /users/7 HTTP/1.1\r\nHost: h\r\n\r\n"
		for _, length := range []int{firstPart + len(inner), -1} {
			u := f.upload(t, "/shop/x", length)
			require.NoError(t, u.send(noise(firstPart)))
			code, _ := u.whole()
			require.Equal(t, 413, code)
			_, err := io.WriteString(u.conn, "\r\n"+inner+inner)
			require.NoError(t, err)
			rest, err := io.ReadAll(u.in)
			require.NoError(t, err)
			require.Empty(t, string(rest))
		}
	})
}

// TestLongResponseToUnreadBody holds that the end of a response is not lost with a connection that has unread bytes.
func TestLongResponseToUnreadBody(t *testing.T) {
	t.Parallel()
	long := noise(4 << 20)
	for _, start := range bothModes {
		u := start(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(long) })).upload(t, "/shop/x", 900_000)
		sent := make(chan error)
		go func() { sent <- u.finish(make([]byte, 900_000)) }()
		_, got := u.whole()
		require.Equal(t, digest(bytes.NewReader(long)), digest(strings.NewReader(got)))
		require.NoError(t, <-sent)
	}
}

// TestReadBodyKeepsConnection holds that only an early response costs the client its connection.
func TestReadBodyKeepsConnection(t *testing.T) {
	t.Parallel()
	placements(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, digest(r.Body)) }, func(*routes.Route) {}, func(t *testing.T, f *front) {
		for _, length := range []int{firstPart, -1} {
			u := f.upload(t, "/shop/x", length)
			require.NoError(t, u.finish(noise(firstPart)))
			u.whole()
			_, err := io.WriteString(u.conn, "GET /users/7 HTTP/1.1\r\nHost: h\r\n\r\n")
			require.NoError(t, err)
			code, _ := u.whole()
			require.Equal(t, 200, code)
		}
	})
}

// TestRefusalOfUploadArrives has a service refuse an upload and reset the connection while the gateway writes to it.
func TestRefusalOfUploadArrives(t *testing.T) {
	t.Parallel()
	f := newFront(t, with(to("s", "/s", newRawUpstream(t, func(_ net.Listener, c net.Conn) {
		if _, err := io.CopyN(io.Discard, c, 1000); err == nil {
			_, _ = io.WriteString(c, "HTTP/1.1 413 Too Large\r\nConnection: close\r\nContent-Length: 2\r\n\r\nno")
		}
	})), func(r *routes.Route) { r.MaxBody = 8 << 20 }))
	body := make([]byte, 5<<20)
	for range 50 {
		u := f.upload(t, "/s", len(body))
		var sending sync.WaitGroup
		sending.Go(func() { _ = u.finish(body) })
		code, got := u.whole()
		require.NoError(t, u.conn.Close())
		sending.Wait()
		require.Equal(t, []any{413, "no"}, []any{code, got})
	}
}

// TestUploadOutlastsResponse has a service end its response, and read the body afterwards. net/http's transport waits 50 ms for that.
func TestUploadOutlastsResponse(t *testing.T) {
	t.Parallel()
	for name, response := range map[string]string{
		"empty": "204 No Content\r\n\r\n", "length": "202 Accepted\r\nContent-Length: 2\r\n\r\nok", "chunks": "202 Accepted\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			read := make(chan string, 3)
			f := newFront(t, with(to("s", "/s", newRawUpstream(t, func(_ net.Listener, c net.Conn) {
				if r, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
					_, _ = io.WriteString(c, "HTTP/1.1 "+response)
					read <- digest(r.Body)
				}
			})), func(r *routes.Route) { r.MaxBody, r.IdleTimeout = 2*firstPart, time.Nanosecond }))
			slowly := func(length int, body []byte) *uploader {
				u := f.upload(t, "/s", length)
				require.NoError(t, u.send(body[:firstPart]))
				<-time.After(300 * time.Millisecond)
				require.NoError(t, u.finish(body[firstPart:]))
				return u
			}
			body := noise(2 * firstPart)
			for _, length := range []int{len(body), -1} {
				code, _ := slowly(length, body).whole()
				require.Equal(t, 2, code/100)
				require.Equal(t, digest(bytes.NewReader(body)), <-read)
			}
			resp, err := http.ReadResponse(slowly(-1, noise(2*firstPart+1)).in, nil)
			if err == nil {
				_, err = io.ReadAll(resp.Body)
				_ = resp.Body.Close()
			}
			require.True(t, err != nil || resp.StatusCode == http.StatusRequestEntityTooLarge, "the body is too large, and the client sees a success")
			// TCP resets the connection if the gateway closes it before it has read the response.
			require.Regexp(t, "unexpected EOF|connection reset", <-read, "the service takes a part of the body for the whole")
		})
	}
}

// TestServiceThatIsNotSilent has a service send interim responses, or wait for a client that pauses, for longer than it may be silent.
func TestServiceThatIsNotSilent(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const timeout = time.Second
	app := func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/shop/reads" {
			_ = http.NewResponseController(w).EnableFullDuplex()
			_, _ = io.CopyN(io.Discard, r.Body, firstPart)
			respondThenRead(w, r)
			return
		}
		for range 15 {
			<-time.After(timeout / 10)
			w.WriteHeader(http.StatusProcessing)
		}
	}
	placements(t, app, func(r *routes.Route) { r.Timeout = timeout }, func(t *testing.T, f *front) {
		working, u := f.upload(t, "/shop/works", 0), f.upload(t, "/shop/reads", firstPart+1)
		require.NoError(t, u.send(noise(firstPart)))
		code, _ := working.whole()
		for code == http.StatusProcessing {
			code, _ = working.whole()
		}
		require.Equal(t, 200, code)
		require.NoError(t, u.finish([]byte("x")))
		_, got := u.whole()
		require.Equal(t, "started, "+digest(strings.NewReader("x")), got)
	})
}
