package main

import (
	"bufio"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd"
	"holon/modules"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/web"
	"shop/modules/market"
	"shop/modules/stock"
)

func TestHandlerModule(t *testing.T) {
	n := start(t)
	id, token := n.SignUp(t, "ada@example.com")
	n.Do(t, get("/market/me", "")).Problem(t, http.StatusUnauthorized, "unauthenticated")
	require.Equal(t, id+" "+id, string(requireStatus(t, n, http.StatusOK, get("/market/me", token)).Body))
	n.Do(t, get("/market/items/7", token)).Problem(t, http.StatusNotFound, "no_item")
}

func TestCookies(t *testing.T) {
	n := start(t)
	const account = `"email":"ada@example.com","password":"correct horse"`
	requireStatus(t, n, http.StatusCreated, post("/users", "", `{"name":"Ada",`+account+`}`))
	jar := modulestest.NewJar()
	inBrowser := func(method, path string, body any) modulestest.Request {
		return modulestest.Request{Method: method, Path: "https://shop.example.com" + path, Body: body, Jar: jar}
	}
	requireStatus(t, n, http.StatusUnauthorized, inBrowser(http.MethodGet, "/users/me", nil))
	requireStatus(t, n, http.StatusCreated, inBrowser(http.MethodPost, "/sessions", `{`+account+`}`))
	requireStatus(t, n, http.StatusOK, inBrowser(http.MethodPost, "/sessions/refresh", nil))
	require.Contains(t, string(requireStatus(t, n, http.StatusOK, inBrowser(http.MethodGet, "/users/me", nil)).Body), "ada@example.com")
	requireStatus(t, n, http.StatusNoContent, inBrowser(http.MethodDelete, "/sessions/current", nil))
	requireStatus(t, n, http.StatusUnauthorized, inBrowser(http.MethodGet, "/users/me", nil))
}

func TestOwnSignInAndErrors(t *testing.T) {
	t.Parallel()
	type errorBody struct {
		Code    string `json:"code"`
		Message string `json:"message"`
	}
	gateway := gatewayfx.With(gatewayfx.Options{
		Schemes: []string{"Token", "Bearer"},
		Identify: func(r *http.Request) (contract.Principal, error) {
			return contract.Principal{Subject: r.Header.Get("X-Session")}, nil
		},
		Errors: web.ErrorsAs(func(_ *http.Request, p *web.Problem) errorBody { return errorBody{Code: p.Code, Message: p.Detail} }),
	})
	n := modulestest.Start(t, modulestest.Wire, []modules.Module{gateway, market.Module()})
	me := get("/market/me", "")
	require.Equal(t, "unauthenticated", n.Do(t, me).OK(t, http.StatusUnauthorized, "code", "message")["code"])
	me.Header = map[string]string{"X-Session": "ada"}
	require.Equal(t, "ada ada", string(requireStatus(t, n, http.StatusOK, me).Body))
}

// TestEmbeddedNode runs the program behind a server of the test, which a stream needs.
func TestEmbeddedNode(t *testing.T) {
	t.Parallel()
	node, err := program().Start(t.Context(), cmd.StartOptions{Log: slog.New(slog.DiscardHandler), Settings: map[string]string{
		"data.dir": t.TempDir(), "admin.addr": "127.0.0.1:0", "node.addr": "127.0.0.1:0", "gossip.addr": "127.0.0.1:0", "note.keep_drafts": "1h",
	}})
	require.NoError(t, err)
	server := httptest.NewServer(node)
	defer server.Close()
	defer func() { require.NoError(t, node.Stop()) }()
	client := &http.Client{Jar: modulestest.NewJar(), Timeout: time.Minute}
	send := func(path, body string) {
		response, err := client.Post(server.URL+path, "application/json", strings.NewReader(body))
		require.NoError(t, err)
		require.NoError(t, response.Body.Close())
		require.Equal(t, http.StatusCreated, response.StatusCode, path)
		if path == "/notes" {
			require.Equal(t, "open", response.Header.Get("X-Shop"))
		}
	}
	send("/users", `{"name":"Ada","email":"ada@example.com","password":"correct horse"}`)
	send("/sessions", `{"email":"ada@example.com","password":"correct horse"}`)

	stream, err := client.Get(server.URL + "/notes/live")
	require.NoError(t, err)
	defer stream.Body.Close()
	require.Contains(t, stream.Header.Get("Content-Type"), "text/event-stream")
	send("/notes", `{"title":"Secret","draft":true}`)
	send("/notes", `{"title":"News"}`)
	lines := bufio.NewScanner(stream.Body)
	for !strings.HasPrefix(lines.Text(), "data:") {
		require.True(t, lines.Scan(), "the stream has ended: %v", lines.Err())
	}
	require.Contains(t, lines.Text(), `"title":"News"`)

	reservations, err := cmd.ClientOf[stock.Service](node)
	require.NoError(t, err)
	count, err := reservations.Count(t.Context(), stock.CountRequest{SKU: "pen"})
	require.NoError(t, err)
	require.Zero(t, count)
}
