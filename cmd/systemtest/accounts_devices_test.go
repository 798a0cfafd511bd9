package systemtest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/modulestest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// localProxy is a reverse proxy on loopback that no gateway trusts. It sends each request to the next of its nodes.
type localProxy struct {
	t     *testing.T
	url   string
	nodes atomic.Pointer[[]*process]
}

func startLocalProxy(t *testing.T, nodes ...*process) *localProxy {
	p := &localProxy{t: t}
	p.sendTo(nodes...)
	var requests atomic.Int64
	server := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		nodes := *p.nodes.Load()
		r.SetURL(&url.URL{Scheme: "http", Host: nodes[int(requests.Add(1))%len(nodes)].HTTPAddr()})
		r.SetXForwarded()
	}})
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

func (p *localProxy) sendTo(nodes ...*process) { p.nodes.Store(&nodes) }

// newBrowser returns a client that keeps cookies.
func (p *localProxy) newBrowser() *apiClient {
	return &apiClient{t: p.t, url: p.url, client: &http.Client{Jar: modulestest.NewJar()}}
}

// newScript returns a client that keeps no cookies.
func (p *localProxy) newScript() *apiClient { return &apiClient{t: p.t, url: p.url} }

// guessUntilRefused sends wrong passwords for ada until every gateway refuses them for this reason.
func (p *localProxy) guessUntilRefused(reason string) {
	p.t.Helper()
	for guesses, refusals := 0, 0; refusals < len(*p.nodes.Load()); guesses++ {
		require.Less(p.t, guesses, 100)
		response, err := p.newScript().send("POST", "/sessions", signInBody("ada", "a guess"))
		require.NoError(p.t, err)
		if response.field(p.t, "code") == reason {
			refusals++
		} else {
			refusals = 0
		}
	}
}

func signInBody(name, password string) string {
	return fmt.Sprintf(`{"email":"%s@example.com","password":%q}`, name, password)
}

// signInLimit returns the flags for a rate limit that does not refill during a test.
func signInLimit(t *testing.T) []string {
	file := filepath.Join(t.TempDir(), "holon.yaml")
	limit := `gateway: {rate_limits: [{name: sign-in, requests: 40, per: 24h, by: address, for: ["route:sign-in"]}]}`
	require.NoError(t, os.WriteFile(file, []byte(limit), 0o600))
	return []string{"--config", file}
}

// TestStrangerBehindAProxyLocksNobodyOut lets a stranger use up the user module's limit, and then the gateway's.
func TestStrangerBehindAProxyLocksNobodyOut(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	t.Run("one process", func(t *testing.T) {
		t.Parallel()
		dir := t.TempDir()
		checkNobodyIsLockedOut(t, func() []*process { return []*process{start(t, dir, signInLimit(t)...)} })
	})
	t.Run("replicas and a gateway", func(t *testing.T) {
		testenv.Deep(t)
		t.Parallel()
		database := postgrestest.Database(t)
		runBinary(t, binary, "db", "init", database)
		flags := append(signInLimit(t), "--database", database)
		checkNobodyIsLockedOut(t, func() []*process {
			return startGroups(t, binary, []string{"gateway,user", "gateway,user", "gateway"}, flags...)
		})
	})
}

func checkNobodyIsLockedOut(t *testing.T, startNodes func() []*process) {
	ofAda := signInBody("ada", "correct horse")
	ofBob := signInBody("bob", "correct horse")
	nodes := startNodes()
	proxy := startLocalProxy(t, nodes...)
	browser := proxy.newBrowser()
	script := proxy.newScript()
	browser.register("ada@example.com")
	browser.register("bob@example.com") // two people share the browser
	browser.expect(204, "DELETE", "/sessions/current", "")
	browser.token = ""
	tokenOfAda := script.expect(201, "POST", "/sessions", ofAda).header.Get("Device-Token")
	tokenOfBob := script.expect(201, "POST", "/sessions", ofBob).header.Get("Device-Token")

	for _, node := range nodes {
		node.Stop()
	}
	proxy.sendTo(startNodes()...)
	for _, reason := range []string{"too_many_attempts", "rate_limited"} {
		proxy.guessUntilRefused(reason)
		require.Equal(t, reason, proxy.newBrowser().expect(429, "POST", "/sessions", ofAda).field(t, "code"))
		require.Equal(t, reason, script.expect(429, "POST", "/sessions", ofAda, "Device-Token", tokenOfBob).field(t, "code"))
		browser.expect(201, "POST", "/sessions", ofAda)
		browser.expect(201, "POST", "/sessions", ofBob)
		script.expect(201, "POST", "/sessions", ofAda, "Device-Token", tokenOfAda)
	}

	for signIns := 0; ; signIns++ {
		require.Less(t, signIns, 50, "the gateway's limit applies to each device too")
		response, err := script.send("POST", "/sessions", ofBob, "Device-Token", tokenOfBob)
		require.NoError(t, err)
		if response.code == http.StatusTooManyRequests {
			break
		}
		tokenOfBob = response.header.Get("Device-Token")
	}
}

// TestDeviceTokensDuringARoll passes a device token through every mix of this release and 0.6.
func TestDeviceTokensDuringARoll(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	old := buildRelease(t, "0.6")
	for name, binaries := range map[string][2]string{"old gateway": {old, binary}, "old user module": {binary, old}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ofAda := signInBody("ada", "correct horse")
			dir := t.TempDir()
			node := start(t, dir)
			proxy := startLocalProxy(t, node)
			browser := proxy.newBrowser()
			browser.register("ada@example.com")
			node.Stop()

			accounts := startBinary(t, binaries[1], dir, "-m", "user")
			gateway := startBinary(t, binaries[0], dir, append(signInLimit(t), "--name", "n2", "-m", "gateway", "--join", accounts.GossipAddr())...)
			nodetest.AwaitCluster(accounts.Node, gateway.Node)
			proxy.sendTo(gateway)
			browser.expect(201, "POST", "/sessions", ofAda)
			proxy.guessUntilRefused("rate_limited")
			browser.expect(429, "POST", "/sessions", ofAda)
			gateway.Stop()
			accounts.Stop()

			proxy.sendTo(start(t, dir))
			proxy.guessUntilRefused("too_many_attempts")
			browser.expect(201, "POST", "/sessions", ofAda)
		})
	}
}
