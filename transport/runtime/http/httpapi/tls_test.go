package httpapi_test

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/attribute"
	"golang.org/x/net/http2"

	"holon/transport/runtime/http/httpapi"
)

// listenTLS starts a server of TLS, and returns what its clients need.
func listenTLS(t *testing.T, h http.Handler, l httpapi.Limits) (*socketServer, *tls.Config) {
	t.Helper()
	lender := httptest.NewTLSServer(nil)
	lender.Close()
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := httpapi.NewServer(h, l, slog.New(slog.DiscardHandler))
	s.EnableTLS(&tls.Config{Certificates: lender.TLS.Certificates, GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return nil, nil //nolint:nilnil // as with ACME
	}})
	s.Start(ln, func(err error) { t.Errorf("the server died: %v", err) })
	t.Cleanup(func() { _ = s.Shutdown(t.Context()) }) // the test's context is over: what is open is cut
	return &socketServer{s, ln.Addr().String()}, lender.Client().Transport.(*http.Transport).TLSClientConfig
}

func TestHTTP2OverTLS(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{httpapi.HTTP2OverTLS: "HTTP/2.0", httpapi.HTTP2Always: "HTTP/2.0", httpapi.HTTP2Never: "HTTP/1.1"} {
		l := httpapi.DefaultLimits()
		l.HTTP2 = setting
		s, trust := listenTLS(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Proto, httpapi.IsTLS(r)) }), l)
		say := func(raw string, protocols ...string) string {
			config := trust.Clone()
			config.NextProtos = protocols
			c, err := (&tls.Dialer{Config: config}).DialContext(t.Context(), "tcp", s.addr)
			require.NoError(t, err)
			defer c.Close()
			_, err = io.WriteString(c, raw)
			require.NoError(t, err)
			all, _ := io.ReadAll(c)
			return string(all)
		}
		require.Contains(t, say(http2.ClientPreface), "400 Bad Request", "without ALPN")
		if setting != httpapi.HTTP2Never {
			require.Empty(t, say("GET / HTTP/1.1\r\nHost: x\r\n\r\n", "h2"))
			require.Empty(t, say("NO PREFACE\r\n\r\n", "h2"))
		}

		transport := &http.Transport{TLSClientConfig: trust, ForceAttemptHTTP2: true}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+s.addr, nil)
		require.NoError(t, err)
		answer, err := transport.RoundTrip(r)
		require.NoError(t, err)
		body, err := io.ReadAll(answer.Body)
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
		require.Equal(t, want+"true", string(body))
		transport.CloseIdleConnections()
	}
}

func TestSpanNamesTheScheme(t *testing.T) {
	t.Parallel()
	e, spans := tracedAPI(t)
	s, trust := listenTLS(t, e, e.limits)
	for _, two := range []bool{false, true} {
		transport := &http.Transport{TLSClientConfig: trust.Clone(), ForceAttemptHTTP2: two}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+s.addr+"/books/hangs-up", nil)
		require.NoError(t, err)
		_, err = transport.RoundTrip(r) // it fails, and only after the span has ended
		require.Error(t, err)
		transport.CloseIdleConnections()
		require.Contains(t, spans.GetSpans()[0].Attributes, attribute.String("url.scheme", "https"))
		spans.Reset()
	}
}

// refusalOf sends a whole request before it reads, as Python's urllib does, and returns the response.
func refusalOf(t *testing.T, s *socketServer, raw string) string {
	t.Helper()
	c := s.dial(t)
	defer c.Close()
	_, err := io.WriteString(c, raw)
	require.NoError(t, err)
	r, err := http.ReadResponse(bufio.NewReader(c), nil)
	require.NoError(t, err)
	body, err := io.ReadAll(r.Body)
	require.NoError(t, err)
	require.NoError(t, r.Body.Close())
	return r.Status + string(body)
}

func TestWrongProtocolIsExplained(t *testing.T) {
	t.Parallel()
	e := slowAPI(t, 0)
	var log strings.Builder
	plain, p := httpapi.NewServer(e, e.limits, slog.New(slog.NewTextHandler(&log, nil))), newPipes()
	plain.Start(p, func(err error) { t.Errorf("the server died: %v", err) })
	for range 2 {
		c := p.dial(t)
		c.send(http2.ClientPreface)
		r, body := c.receive()
		require.Regexp(t, "^400 .*gateway.http2", r.Status+body)
		require.NoError(t, c.Close())
	}
	stop(t, plain)
	require.Equal(t, 1, strings.Count(log.String(), "gateway.http2"), "a client of HTTP/2 cannot read the refusal")
	s, _ := listenTLS(t, e, e.limits)
	require.Regexp(t, "^400 .*use https://", refusalOf(t, s, "GET /books HTTP/1.1\r\nHost: x\r\n\r\n"))
}

func TestEarlyRefusalsReachAClientThatStillSends(t *testing.T) {
	t.Parallel()
	e := slowAPI(t, 0)
	s := listen(t, e, e.limits)
	body := "Content-Length: 10485760\r\n\r\n" + strings.Repeat("x", 10<<20)
	for head, want := range map[string]string{
		"POST /books HTTP/1.1\r\nHost: x\r\nConnection: close\r\n":          "^413 .*gateway.max_body",
		"POST /nothing HTTP/1.1\r\nHost: x\r\n":                             "^404 ",
		"POST /books HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: unknown\r\n": "^400 ",
	} {
		require.Regexp(t, want, refusalOf(t, s, head+body))
	}
}

func TestNoBodyIsMissedByHTTP2(t *testing.T) {
	t.Parallel()
	for _, httpStatus := range []int{http.StatusNoContent, http.StatusNotModified} {
		s, trust := listenTLS(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "5")
			w.WriteHeader(httpStatus)
		}), httpapi.DefaultLimits())
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "https://"+s.addr, nil)
		require.NoError(t, err)
		answer, err := (&http.Transport{TLSClientConfig: trust, ForceAttemptHTTP2: true}).RoundTrip(r)
		require.NoError(t, err)
		_, err = io.ReadAll(answer.Body)
		require.NoError(t, err)
		require.NoError(t, answer.Body.Close())
	}
}
