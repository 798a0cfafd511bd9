package proxy_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/proxy"
	"holon/modules/gateway/internal/routes"
	"holon/transport/contract"
	"holon/transport/runtime/http/adapter"
	"holon/transport/runtime/testkit/testenv"
)

// mutableTokens is an authenticator whose tokens the test can change.
type mutableTokens struct {
	mu    sync.Mutex
	known tokens
}

func (s *mutableTokens) Authenticate(ctx context.Context, token string) (contract.Principal, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known.Authenticate(ctx, token)
}

// endlessApp returns an application whose requests run until they are canceled. It reports the end of each on over.
func endlessApp(over chan<- string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch kind := r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:]; kind {
		case "stream":
			_, _ = io.WriteString(w, "begun\n")
			_ = http.NewResponseController(w).Flush()
			fallthrough
		case "silent":
			<-r.Context().Done()
			over <- kind
		case "talk":
			c, rw, err := http.NewResponseController(w).Hijack()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\nbegun\n")
			_, _ = io.Copy(io.Discard, rw) // ignores the context, and ends only with its connection
			_ = c.Close()
			over <- kind
		}
	})
}

// TestRevokedAccessEndsRequests checks that running requests end when the caller loses access. It covers streams, responses that have
// not begun and upgraded connections, for outside services and for local and remote handler modules.
func TestRevokedAccessEndsRequests(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	s := &mutableTokens{known: tokens{"key": {Subject: "u1", Key: "k", Scopes: []string{"*"}}, "chief": {Subject: "u2", Roles: []string{"admin"}}, "stays": {Subject: "u3"}}}
	over := make(chan string, 100)
	arrived, lasts := make(chan struct{}, 100), endlessApp(over)
	app := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		arrived <- struct{}{}
		lasts.ServeHTTP(w, r)
	})
	terms := func(r *routes.Route) { r.Auth, r.Upgrade = routes.AuthAny, true }
	here := adapter.New(adapter.Params{Log: slog.New(slog.DiscardHandler)})
	require.NoError(t, here.Register("shop", app, ""))
	here.Serve("shop")
	start := func(a *adapter.Adapter) *front {
		return makeFront(t, func(p *proxy.Params) { p.Auth, p.Handlers = s, a }, []routes.Route{shopRoute(terms)},
			with(to("out", "/out/{rest...}", newUpstream(t, app.ServeHTTP)), terms),
			with(to("chiefs", "/chiefs/{rest...}", newUpstream(t, app.ServeHTTP)), func(r *routes.Route) { terms(r); r.Roles = []string{"admin"} }))
	}
	local, remote := start(here), start(nil)
	remote.router.SetModuleInstances("shop", []routes.Target{startShopNode(t, "other", app).at})

	type visit struct {
		what string
		in   *bufio.Reader
	}
	open := func(f *front, path, kind, token string) visit {
		c, err := net.Dial("tcp", f.addr)
		require.NoError(t, err)
		t.Cleanup(func() { _ = c.Close() })
		upgrade := "Connection: close\r\n"
		if kind == "talk" {
			upgrade = "Connection: Upgrade\r\nUpgrade: websocket\r\n"
		}
		_, err = fmt.Fprintf(c, "GET %s/%s HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer %s\r\n%s\r\n", path, kind, token, upgrade)
		require.NoError(t, err)
		<-arrived // else a silent request may still be unchecked when its token is taken away
		v := visit{path + " " + kind, bufio.NewReader(c)}
		for line := ""; kind != "silent" && line != "begun\n"; {
			line, err = v.in.ReadString('\n')
			require.NoError(t, err, v.what)
		}
		return v
	}
	var visits []visit
	for _, kind := range []string{"stream", "silent", "talk"} {
		visits = append(visits, open(local, "/shop", kind, "key"), open(remote, "/shop", kind, "key"), open(local, "/out", kind, "key"), open(local, "/chiefs", kind, "chief"))
	}
	open(local, "/out", "stream", "stays")
	s.mu.Lock()
	delete(s.known, "key")
	s.known["chief"] = contract.Principal{Subject: "u2"}
	s.mu.Unlock()
	for _, v := range visits {
		rest, _ := io.ReadAll(v.in) // the connection is expected to break
		path, kind, _ := strings.Cut(v.what, " ")
		switch {
		case kind != "silent":
			require.NotContains(t, string(rest), "0\r\n\r\n", "half an answer must not look whole")
		case path == "/chiefs":
			require.Contains(t, string(rest), "403 Forbidden", v.what)
		default:
			require.Contains(t, string(rest), "401 Unauthorized", v.what)
		}
		<-over
	}
	require.Empty(t, over, "others go on")
	for _, state := range local.router.Services() {
		for _, i := range state.Instances {
			require.Zero(t, i.Failures, "it is no fault of %s", state.Route)
		}
	}
}
