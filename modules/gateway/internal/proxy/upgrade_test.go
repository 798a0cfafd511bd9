package proxy_test

import (
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/routes"
)

// TestUpgradeToHTTP2IsIgnored checks that a client which offers HTTP/2, as curl --http2 and Java do, gets HTTP/1.1. The service must
// not see the offer, even on a route that allows WebSockets.
func TestUpgradeToHTTP2IsIgnored(t *testing.T) {
	t.Parallel()
	u := newUpstream(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") == "" {
			echo(w, r)
			return
		}
		c, _, err := http.NewResponseController(w).Hijack()
		if err == nil {
			_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+r.Header.Get("Upgrade")+"\r\n\r\n")
			_ = c.Close()
		}
	})
	shop := local(t, newShop(), func(r *routes.Route) { r.Upgrade = true })
	f := newFront(t, to("plain", "/plain", u), with(to("ws", "/ws", u), func(r *routes.Route) { r.Upgrade = true }),
		with(to("people", "/people/{id}"), func(r *routes.Route) { r.Service, r.Auth, r.Rewrite = "user", routes.AuthAny, "/users/{id}" }))
	const h2c = "Connection: Upgrade, HTTP2-Settings\r\nHTTP2-Settings: AAMAAABkAAQCAAAAAAIAAAAA\r\nUpgrade: "
	for _, row := range []struct {
		to             *front
		path, offer    string
		answer, passed string
	}{
		{f, "/plain", h2c + "h2c", "200 OK", ""}, {f, "/ws", h2c + "h2c", "200 OK", ""}, {f, "/ws", h2c + "TLS/1.2, HTTP/2.0", "200 OK", ""},
		{f, "/users/7", h2c + "h2c", "200 OK", ""}, {f, "/people/7", h2c + "h2c", "200 OK", ""}, {shop, "/shop/dump", h2c + "h2c", "200 OK", ""},
		{f, "/ws", "Connection: upgrade\r\nUpgrade: h2c, WebSocket", "101 Switching Protocols", "WebSocket"},
		{f, "/plain", "Connection: upgrade\r\nUpgrade: websocket", "400 Bad Request", ""},
	} {
		require.Equal(t, "HTTP/1.1 "+row.answer, row.to.raw("GET "+row.path+" HTTP/1.1\r\nHost: h\r\n"+row.offer+"\r\n\r\n"), "%+v", row)
		if row.answer != "400 Bad Request" && (row.path == "/plain" || row.path == "/ws") {
			require.Equal(t, row.passed, u.last().Header.Get("Upgrade"), "%+v", row)
			require.Empty(t, u.last().Header.Get("HTTP2-Settings"), "%+v", row)
		}
	}
	require.Equal(t, "HTTP/1.1 200 OK", f.raw("POST /ws HTTP/1.1\r\nHost: h\r\nContent-Length: 5\r\n"+h2c+"h2c\r\n\r\nhello"))
	require.Equal(t, []string{"POST", "hello"}, []string{u.last().Method, u.body[len(u.body)-1]}, "Java's first request may have a body")
}
