package systemtest

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/node"
	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
	"holon/modules/gateway/gatewayfx"
	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/transport/runtime/testkit/testenv"
)

// TestExampleOfServices checks that the routes in configs/examples/services.yaml load. docs/gateway.md links to that file.
func TestExampleOfServices(t *testing.T) {
	t.Parallel()
	s, err := settings.LoadFrom(testedProgram, loader.Sources{File: "../../configs/examples/services.yaml"})
	require.NoError(t, err)
	own, err := node.InspectGateway(s.WithAllModules())
	require.NoError(t, err)
	require.Equal(t, "people-v1", own.Routes.Find("GET", "h", "/v1/people/7").Name)
	listed := slices.DeleteFunc(own.Routes.List(), func(r gatewaystatus.RouteState) bool { return r.Own })
	require.Len(t, listed, len(s.Sections["gateway"].(*gatewayfx.Settings).Routes))
}

// TestRateLimitForUnknownRoute checks that a rate limit for an unknown route is refused.
func TestRateLimitForUnknownRoute(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "holon.yaml")
	require.NoError(t, os.WriteFile(path, []byte("gateway: {rate_limits: [{name: x, requests: 1, for: ['route:sing-in']}]}"), 0o600))
	s, err := settings.LoadFrom(testedProgram, loader.Sources{File: path})
	require.NoError(t, err)
	_, err = node.InspectGateway(s.WithAllModules())
	require.ErrorContains(t, err, `gateway.rate_limits[0].for, route must be one of`)
}

// TestReloadUnderLoad checks that 100 reloads of the routes, by command and by SIGHUP, fail no request, and that an invalid file
// changes nothing.
func TestReloadUnderLoad(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "here") }))
	t.Cleanup(up.Close)
	dir := t.TempDir()
	head := "gateway:\n  routes:\n" + routeYAML("kept", "/kept", up.URL)
	file := writeConfig(t, dir, head)
	node := start(t, dir, "--config", file)
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	var mu sync.Mutex
	answers := map[string]int{}
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 8}}
	for range 8 {
		clients.Go(func() {
			for ctx.Err() == nil {
				resp, err := client.Get(node.URL + "/kept")
				what := "ok"
				if err != nil {
					what = err.Error()
				} else if body, _ := io.ReadAll(resp.Body); resp.StatusCode != http.StatusOK || string(body) != "here" {
					what = resp.Status
				}
				if err == nil {
					_ = resp.Body.Close()
				}
				mu.Lock()
				answers[what]++
				mu.Unlock()
			}
		})
	}
	for i := range 100 {
		text := head
		if i%2 == 0 {
			text += routeYAML("other", "/other", up.URL)
		}
		writeConfig(t, dir, text)
		if i%10 == 9 {
			node.Signal(syscall.SIGHUP)
			continue
		}
		require.Contains(t, runCLIArgs(t, exit.OK, "routes", "reload", "--config", file, "--data-dir", dir), " unchanged")
	}
	stop()
	clients.Wait()
	require.Len(t, answers, 1, "%v", answers)
	t.Logf("%d requests while routes were reloaded 100 times", answers["ok"])

	writeConfig(t, dir, head+"    - {name: kept, path: /again, upstreams: [{url: '"+up.URL+"'}]}\n")
	require.Contains(t, runCLIArgs(t, exit.Config, "routes", "reload", "--config", file, "--data-dir", dir), `is "kept", as is that of`)
	node.Signal(syscall.SIGHUP)
	node.AwaitOutput("routes not reloaded")
	require.NoError(t, os.Truncate(file, 0))
	require.Contains(t, runCLIArgs(t, exit.Failed, "routes", "reload", "--config", "none", "--data-dir", dir), "is missing or empty")
	resp, err := client.Get(node.URL + "/kept")
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, 200, resp.StatusCode, "nothing was changed")
	client.CloseIdleConnections()
}

// TestExplainExternalRoute checks that holon explain shows a configured route, its upstreams, and why some are avoided.
func TestExplainExternalRoute(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	good := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "here") }))
	t.Cleanup(good.Close)
	bad := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusBadGateway) }))
	t.Cleanup(bad.Close)
	gone := httptest.NewServer(nil)
	gone.Close()
	dir := t.TempDir()
	file := writeConfig(t, dir, "gateway:\n  routes:\n    - {name: shop, path: '/shop/{rest...}', auth: none, upstreams: [{url: '"+
		good.URL+"'}, {url: '"+bad.URL+"'}, {url: '"+gone.URL+"'}]}\n")
	node := start(t, dir, "--config", file)
	require.Eventually(t, func() bool {
		getOnce(http.DefaultClient, node.URL+"/shop/x")
		out := runCLIArgs(t, exit.OK, "explain", "GET", "/shop/x", "--config", file, "--data-dir", dir)
		return strings.Contains(out, "is taken by route shop (gateway.routes)") && strings.Contains(out, "last: it has failed too often") &&
			strings.Contains(out, "last: it cannot be reached") && strings.Contains(out, good.URL)
	}, time.Minute, 10*time.Millisecond)
	require.Contains(t, runCLIArgs(t, exit.OK, "routes", "ls", "--config", file, "--data-dir", dir), "open", "or half-open by now")
	require.Contains(t, runCLIArgs(t, exit.OK, "explain", "GET", "/health", "--config", file, "--data-dir", dir), "of module gateway")
	require.Contains(t, runCLIArgs(t, exit.OK, "explain", "GET", "/shop/x", "--config", "none", "--data-dir", dir),
		"is taken by route shop (gateway.routes)", "the running gateway knows its routes")
	require.Contains(t, runCLIArgs(t, exit.OK, "explain", "GET", "/other", "--config", "none", "--data-dir", dir), "404 no_route\n  → all routes")
}

// TestTLS checks that the public port serves TLS, picks up a new certificate, and keeps it if the file becomes invalid.
func TestTLS(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	first := writeCertificate(t, dir, "first.example")
	file := writeConfig(t, dir, "gateway: {tls: {cert_file: '"+filepath.Join(dir, "tls.crt")+"', key_file: '"+filepath.Join(dir, "tls.key")+"'}}")
	node := start(t, dir, "--config", file)
	addr := strings.TrimPrefix(node.URL, "http://")
	ask := func(pool *x509.CertPool, name string) error {
		client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: pool, ServerName: name}}}
		resp, err := client.Get("https://" + addr + "/health")
		if err != nil {
			return err
		}
		return resp.Body.Close()
	}
	require.NoError(t, ask(first, "first.example"))
	second := writeCertificate(t, dir, "second.example")
	require.Eventually(t, func() bool { return ask(second, "second.example") == nil }, time.Minute, 50*time.Millisecond)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "tls.crt"), []byte("garbage"), 0o600))
	require.Eventually(t, func() bool {
		return ask(second, "second.example") == nil && node.CountInOutput("cannot use the new certificate") > 0
	}, time.Minute, 50*time.Millisecond)
}

// TestOwnPortsCannotBeUpstreams checks that neither a lease nor a route can point to a node's own ports. Another node's public port is
// allowed.
func TestOwnPortsCannotBeUpstreams(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	file := writeConfig(t, dir, "gateway: {}")
	node := start(t, dir, "--config", file, "--http-addr", nodetest.ReserveAddr(t), "--health-addr", "127.0.0.1:0")
	var now admin.NodeStatus
	node.GetAdminJSON("/status", &now)
	require.Len(t, now.Addresses, 5)
	ada := &apiClient{t: t, url: node.URL}
	ada.register("ada@example.com")
	lessee := &apiClient{t: t, url: node.URL, token: createLeaseKey(t, dir)}
	const at = "/registry/services/shop/instances/1"
	for what, addr := range now.Addresses {
		_, port, err := net.SplitHostPort(addr)
		require.NoError(t, err)
		for _, address := range []string{addr, "localhost:" + port} {
			a := lessee.expect(422, "PUT", at, `{"address":"`+address+`","check":{"tcp":true}}`)
			require.Equal(t, "own_port", a.field(t, "code"))
			require.Contains(t, a.field(t, "detail"), fmt.Sprintf("%s is the %s port of this holon node itself", address, what))
			require.Contains(t, a.field(t, "hint"), "where the service itself takes requests")

			require.NotContains(t, string(ada.expect(403, "PUT", at, `{"address":"`+address+`"}`).body), "port of", "who may not register learns nothing")

			writeConfig(t, dir, "gateway:\n  routes:\n"+routeYAML("inside", "/inside/{rest...}", "http://"+address))
			out := runCLIArgs(t, exit.Failed, "routes", "reload", "--config", file, "--data-dir", dir)
			require.Contains(t, out, fmt.Sprintf("gateway.routes[0].upstreams must not go there: %s is the %s port of this holon node itself", address, what))
		}
	}
	lessee.expect(404, "GET", "/registry/services/shop", "")

	// Validation finds the conflict before the node starts.
	writeConfig(t, dir, "gateway:\n  routes:\n"+routeYAML("inside", "/inside/{rest...}", "http://"+now.Addresses["gossip"]))
	runCLIArgs(t, exit.OK, "routes", "validate", "--config", file, "--data-dir", dir)
	for _, command := range []string{"routes", "config"} {
		out := runCLIArgs(t, exit.Config, command, "validate", "--config", file, "--data-dir", dir, "--gossip-addr", now.Addresses["gossip"])
		require.Contains(t, out, "gossip port of this holon node itself")
	}

	// Another node may route to the public port. The node itself refuses to start with that route.
	writeConfig(t, dir, "gateway:\n  routes:\n"+routeYAML("first", "/first/{rest...}", node.URL))
	other := start(t, t.TempDir(), "--config", file)
	(&apiClient{t: t, url: other.URL}).expect(404, "GET", "/first/nothing", "")
	require.Contains(t, string((&apiClient{t: t, url: other.URL}).expect(404, "GET", "/first/nothing", "").body), "no route for /first/nothing")
	node.Stop()
	again := launch(t, dir, "--config", file, "--http-addr", now.Addresses["http"])
	require.Equal(t, exit.Config, again.Wait())
	again.AwaitOutput("is the http port of this holon node itself")
}

// TestRevokedKeysEndTheirStreams checks that revoking an API key ends its registry watch and its proxied stream, but not an anonymous
// stream.
func TestRevokedKeysEndTheirStreams(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	}))
	t.Cleanup(up.Close)
	dir := t.TempDir()
	file := writeConfig(t, dir, "registry: {anonymous_read: true}\ngateway:\n  routes:\n    - {name: tail, path: /tail, streams: true, upstreams: [{url: '"+up.URL+"'}]}\n")
	node := start(t, dir, "--config", file)
	(&apiClient{t: t, url: node.URL}).register("ada@example.com")
	made := runHolon(t, "apikey", "create", "--owner", "ada@example.com", "--name", "streams", "--scope", "registry:shop", "--scope", "service:tail", "--data-dir", dir)
	key := apiKeyPattern.FindString(made)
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
	runHolon(t, "apikey", "revoke", strings.Split(key, "_")[1], "--data-dir", dir)
	require.ElementsMatch(t, []string{"watch", "tail"}, []string{<-ended, <-ended})
	require.Empty(t, ended)
	node.Signal(syscall.SIGTERM)
	require.Equal(t, "anybody", <-ended)
}
