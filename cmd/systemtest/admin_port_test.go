package systemtest

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/transport/runtime/testkit/testenv"
)

// TestAdminPort checks that the admin port refuses foreign sites and hosts, and requires the token for commands.
func TestAdminPort(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	(&apiClient{t: t, url: node.URL}).register("ada@example.com")
	addr := &apiClient{t: t, url: "http://" + node.Admin}
	addr.expect(200, "GET", "/", "")
	addr.expect(200, "GET", "/livez", "")
	addr.expect(200, "GET", "/debug/pprof/", "")
	require.Equal(t, "foreign_site", addr.expect(403, "GET", "/status", "", "Sec-Fetch-Site", "cross-site").field(t, "code"))
	require.Equal(t, "by_gateway", addr.expect(403, "GET", "/status", "", "Via", "1.1 nginx, 1.1 shop.holon-0a1b2c3d").field(t, "code"))
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, addr.url+"/status", nil)
	require.NoError(t, err)
	r.Host = "evil.com"
	resp, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	require.NoError(t, resp.Body.Close())
	require.Equal(t, http.StatusForbidden, resp.StatusCode)

	const promote = `{"email":"ada@example.com"}`
	addr.expect(401, "POST", "/user/promote", promote)
	addr.token = "wrong"
	addr.expect(401, "POST", "/user/promote", promote)
	addr.expect(401, "POST", "/user/rotate-keys", "")
	path := filepath.Join(dir, admin.NodesDir, "n1", admin.TokenFile)
	token, err := os.ReadFile(path)
	require.NoError(t, err)
	info, err := os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
	addr.token = string(token)
	addr.expect(200, "POST", "/user/promote", promote)
	addr.expect(404, "POST", "/user/promote", `{"email":"nobody@example.com"}`)
	for range 2 {
		require.NotContains(t, string(addr.expect(200, "POST", "/user/demote", promote).body), "roles")
	}
	addr.expect(404, "POST", "/user/demote", `{"email":"nobody@example.com"}`)
	addr.expect(400, "POST", "/user/promote", `{`)

	// A restart after a kill replaces a token that others could read.
	node.Kill()
	require.NoError(t, os.Chmod(path, 0o644))
	start(t, dir)
	info, err = os.Stat(path)
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode().Perm())
	again, err := os.ReadFile(path)
	require.NoError(t, err)
	require.NotEqual(t, token, again)
}

// TestHealthPort checks that the health port serves /livez, /readyz and /metrics, and nothing else.
func TestHealthPort(t *testing.T) {
	t.Parallel()
	node := start(t, t.TempDir(), "--health-addr", "127.0.0.1:0")
	var s admin.NodeStatus
	require.NoError(t, admin.Client{Name: "n1", AdminAddr: node.Admin}.Get(t.Context(), "/status", &s))
	probe := &apiClient{t: t, url: "http://" + s.Addresses["health"]}
	for _, path := range []string{"/livez", "/readyz", "/metrics"} {
		probe.expect(200, "GET", path, "")
	}
	for _, path := range []string{"/status", "/debug/pprof/", "/"} {
		probe.expect(404, "GET", path, "")
	}
}

// TestCommandsSelectTheirNode checks how a command selects its node. A flag wins over the environment, and a running node over a
// killed one. A command that changes one node does not guess among several.
func TestCommandsSelectTheirNode(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "da[ta]")
	one := start(t, dir, "-m", "user,gateway")
	two := start(t, dir, "-m", "registry", "--name", "n2")
	command := func(code int, env []string, args ...string) string {
		t.Helper()
		var out, errs lockedBuffer
		args = append(args, "--config", "none", "--data-dir", dir)
		require.Equal(t, code, cli.Run(t.Context(), args, program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &errs, Env: env}), "%v: %s%s", args, &out, &errs)
		return out.String() + errs.String()
	}
	require.Contains(t, command(1, nil, "log-level", "debug"), "several nodes run")
	require.Contains(t, command(1, nil, "user", "promote", "a@example.com"), "there is no such user", "any node can ask for it")
	require.Contains(t, command(1, nil, "user", "promote", "a@example.com", "--node", "n1"), "there is no such user")
	env := []string{settings.AdminVariable + "=" + two.Admin}
	require.Contains(t, command(0, env, "health"), "node n2 is ready")
	require.Contains(t, command(0, env, "health", "--node", "n1"), "node n1 is ready")
	require.Contains(t, command(0, env, "health", "--admin", "http://"+one.Admin), "node n1 is ready")
	require.Contains(t, command(1, nil, "user", "promote", "a@example.com", "--admin", one.Admin), "there is no such user")
	require.Contains(t, command(64, nil, "health", "--admin", "nonsense"), "admin")
	notANode := httptest.NewServer(http.NotFoundHandler())
	defer notANode.Close()
	require.Contains(t, command(1, nil, "health", "--admin", notANode.URL), "is not the admin port of a node")
	command(1, nil, "health", "--admin", one.Admin, "--node", "n1")
	two.Kill()
	require.Contains(t, command(1, nil, "user", "promote", "a@example.com"), "there is no such user", "a killed node is none")
}
