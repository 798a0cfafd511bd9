package systemtest

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/modulestest/testenv"
)

// TestOwnPortsAreNoService holds that nobody gets to a node's own ports through a lease or a route, and that another node's public
// port is a service like any other.
func TestOwnPortsAreNoService(t *testing.T) {
	testenv.SkipIfShort(t)
	testenv.SkipIfRace(t)
	t.Parallel()
	dir := t.TempDir()
	file := configFile(t, dir, "gateway: {}")
	node := start(t, dir, "--config", file, "--http-addr", nodetest.ReserveAddr(t), "--health-addr", "127.0.0.1:0")
	var now admin.NodeStatus
	node.Get("/status", &now)
	require.Len(t, now.Addresses, 5)
	ada := &person{t: t, url: node.URL}
	ada.register("ada@example.com")
	lessee := &person{t: t, url: node.URL, token: leaseKey(t, dir)}
	const at = "/registry/services/shop/instances/1"
	for what, addr := range now.Addresses {
		_, port, err := net.SplitHostPort(addr)
		require.NoError(t, err)
		for _, address := range []string{addr, "localhost:" + port} {
			a := lessee.ask(422, "PUT", at, `{"address":"`+address+`","check":{"tcp":true}}`)
			require.Equal(t, "own_port", a.field(t, "code"))
			require.Contains(t, a.field(t, "detail"), fmt.Sprintf("%s is the %s port of this holon node itself", address, what))
			require.Contains(t, a.field(t, "hint"), "where the service itself takes requests")

			require.NotContains(t, string(ada.ask(403, "PUT", at, `{"address":"`+address+`"}`).raw), "port of", "who may not register learns nothing")

			configFile(t, dir, "gateway:\n  routes:\n"+routeTo("inside", "/inside/{rest...}", "http://"+address))
			out := typedWith(t, exit.Failed, "routes", "reload", "--config", file, "--data-dir", dir)
			require.Contains(t, out, fmt.Sprintf("gateway.routes[0].upstreams must not go there: %s is the %s port of this holon node itself", address, what))
		}
	}
	lessee.ask(404, "GET", "/registry/services/shop", "")

	// What a node would open is known before it starts.
	configFile(t, dir, "gateway:\n  routes:\n"+routeTo("inside", "/inside/{rest...}", "http://"+now.Addresses["gossip"]))
	typedWith(t, exit.OK, "routes", "validate", "--config", file, "--data-dir", dir)
	for _, verb := range []string{"routes", "config"} {
		out := typedWith(t, exit.Config, verb, "validate", "--config", file, "--data-dir", dir, "--gossip-addr", now.Addresses["gossip"])
		require.Contains(t, out, "gossip port of this holon node itself")
	}

	// Another node may have it as a service, and the node itself does not start like that.
	configFile(t, dir, "gateway:\n  routes:\n"+routeTo("first", "/first/{rest...}", node.URL))
	other := start(t, t.TempDir(), "--config", file)
	(&person{t: t, url: other.URL}).ask(404, "GET", "/first/nothing", "")
	require.Contains(t, string((&person{t: t, url: other.URL}).ask(404, "GET", "/first/nothing", "").raw), "no route for /first/nothing")
	node.Stop()
	again := launch(t, dir, "--config", file, "--http-addr", now.Addresses["http"])
	require.Equal(t, exit.Config, again.Wait())
	again.AwaitOutput("is the http port of this holon node itself")
}

// TestRevokedKeysEndTheirStreams has one that watches with a key, one with a route's stream, and one without a key.
func TestRevokedKeysEndTheirStreams(t *testing.T) {
	testenv.SkipIfShort(t)
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(up.Close)
	dir := t.TempDir()
	file := configFile(t, dir, "gateway:\n  routes:\n    - {name: tail, path: /tail, streams: true, upstreams: [{url: '"+up.URL+"'}]}\n")
	node := start(t, dir, "--config", file)
	(&person{t: t, url: node.URL}).register("ada@example.com")
	made := holon(t, "apikey", "create", "--owner", "ada@example.com", "--name", "streams", "--scope", "registry:shop", "--scope", "service:tail", "--data-dir", dir)
	key := apiKeys.FindString(made)
	client := &http.Client{Transport: &http.Transport{}}
	t.Cleanup(client.CloseIdleConnections)
	open := func(path, token string) io.Reader {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, node.URL+path, nil)
		require.NoError(t, err)
		if token != "" {
			r.Header.Set("Authorization", "Bearer "+token)
		}
		resp, err := client.Do(r)
		require.NoError(t, err)
		t.Cleanup(func() { _ = resp.Body.Close() })
		require.Equal(t, http.StatusOK, resp.StatusCode)
		return resp.Body
	}
	ended := make(chan string, 3)
	for name, body := range map[string]io.Reader{"anybody": open("/registry/watch", ""), "watch": open("/registry/watch", key), "tail": open("/tail", key)} {
		go func() {
			_, _ = io.Copy(io.Discard, body)
			ended <- name
		}()
	}
	holon(t, "apikey", "revoke", strings.Split(key, "_")[1], "--data-dir", dir)
	require.ElementsMatch(t, []string{"watch", "tail"}, []string{<-ended, <-ended})
	require.Empty(t, ended)
	node.Signal(syscall.SIGTERM)
	require.Equal(t, "anybody", <-ended)
}
