package adapter_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/runtime/http/adapter"
)

// sendOnNewConn sends r to a port as a gateway does. The connection stays open until the test ends.
func sendOnNewConn(t *testing.T, addr string, r *http.Request) *http.Response {
	t.Helper()
	conn, err := adapter.Dial(new(net.Dialer).DialContext, time.Minute)(t.Context(), "tcp", addr)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	adapter.SetTarget(r.Header, "shop", "n1~boot", "192.0.2.1:77", "shop.example.com")
	adapter.SendOriginal(r)
	require.NoError(t, r.Write(conn))
	resp, err := http.ReadResponse(bufio.NewReader(conn), r)
	require.NoError(t, err)
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

func newGET(t *testing.T, target string) *http.Request {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://node"+target, nil)
	require.NoError(t, err)
	return r
}

// TestPortNamesItsConnectionLimit fills a port for 100 connections, of which one is kept for refusals.
func TestPortNamesItsConnectionLimit(t *testing.T) {
	t.Parallel()
	_, _, addr := startPort(t, func(http.ResponseWriter, *http.Request) {})
	for range 99 {
		require.Equal(t, http.StatusOK, sendOnNewConn(t, addr, newGET(t, "/")).StatusCode)
	}
	resp := sendOnNewConn(t, addr, newGET(t, "/"))
	reason, _ := adapter.RefusalReason(resp)
	require.Contains(t, reason, "maximum of 99 connections")
	require.Contains(t, reason, "ulimit -n")
	require.True(t, resp.Close, "the connection must make room for the next refusal")
}

// TestPortAcceptsTheHeadersOfAPlainServer sends the largest URL and header that net/http accepts by default to a handler with AsSent.
func TestPortAcceptsTheHeadersOfAPlainServer(t *testing.T) {
	t.Parallel()
	_, _, addr := startPort(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Size", fmt.Sprint(len(r.RequestURI)+len(r.Header.Get("Cookie"))))
	})
	large := strings.Repeat("x", http.DefaultMaxHeaderBytes)
	for target, cookie := range map[string]string{"/": large, "/%2F" + large: ""} {
		r := newGET(t, target)
		r.RequestURI = target
		r.Header.Set("Cookie", cookie)
		resp := sendOnNewConn(t, addr, adapter.KeepOriginal(r, r.Header.Clone(), true, false))
		require.Equal(t, http.StatusOK, resp.StatusCode)
		require.Equal(t, fmt.Sprint(len(target)+len(cookie)), resp.Header.Get("Size"))
	}
}
