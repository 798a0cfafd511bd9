package systemtest

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli"
	"holon/cmd/internal/cli/accounts"
	"holon/cmd/internal/program"
	"holon/modules/user"
	"holon/transport/runtime/testkit/testenv"
)

// createAPIKey runs holon apikey create for ada@example.com and returns the key, which must be the only text on standard output.
func createAPIKey(t *testing.T, dir string, args ...string) string {
	t.Helper()
	var out, beside lockedBuffer
	args = append([]string{"apikey", "create", "--owner", "ada@example.com", "--config", "none", "--data-dir", dir}, args...)
	require.Zero(t, cli.Run(t.Context(), args, program.CommandEnvironment{Program: testedProgram, Out: &out, Err: &beside}), "%s%s", &out, &beside)
	text := strings.TrimSuffix(out.String(), "\n")
	id, _, ok := user.ParseAPIKey(text)
	require.True(t, ok, "%q", text)
	require.Contains(t, beside.String(), "The key is not shown again")
	require.Contains(t, beside.String(), "Authorization: Bearer holon_"+id+"…\n")
	require.NotContains(t, beside.String(), text)
	return text
}

// TestAPIKeyCommands checks the output of the apikey commands, and that a key's secret is printed only when the key is created.
func TestAPIKeyCommands(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir, "--log-level", "debug")
	(&apiClient{t: t, url: node.URL}).register("ada@example.com")
	require.Contains(t, runCLI(t, 0, dir, "apikey", "ls"), "create one with: holon apikey create")

	ci := createAPIKey(t, dir, "--name", "nightly build", "--scope", "module:order", "--scope", "route:list-*,service:mail", "--ttl", "90d")
	var shop user.CreateAPIKeyReply
	require.NoError(t, json.Unmarshal([]byte(runCLI(t, 0, dir, "apikey", "create", "--owner", "ADA@example.com", "--name", "shop",
		"--scope", "*", "-o", "json")), &shop))
	id, _, _ := user.ParseAPIKey(string(shop.Text))
	require.Equal(t, id, shop.APIKey.ID)
	require.True(t, shop.APIKey.ExpiresAt.IsZero())

	var l accounts.APIKeyList
	require.NoError(t, json.Unmarshal([]byte(runCLI(t, 0, dir, "apikey", "ls", "--owner", "ada@example.com", "-o", "json")), &l))
	require.Len(t, l.Items, 2)
	require.Equal(t, []string{"module:order", "route:list-*", "service:mail"}, l.Items[0].Scopes)
	require.Equal(t, 90*24*time.Hour, l.Items[0].ExpiresAt.Sub(l.Items[0].CreatedAt))
	require.Equal(t, shop.APIKey, l.Items[1])
	table := runCLI(t, 0, dir, "apikey", "ls")
	require.Regexp(t, `^ID +OWNER +NAME +SCOPES +CREATED +EXPIRES\n`, table)
	require.Regexp(t, l.Items[0].ID+` +ada@example\.com +nightly build +module:order, route:list-\*, service:mail +\d\S+Z +\d\S+Z\n`, table)
	require.Regexp(t, id+` +ada@example\.com +shop +\* +\d\S+Z +never\n`, table)

	require.Contains(t, runCLI(t, 1, dir, "apikey", "ls", "--owner", "eve@example.com"), "there is no such user")
	again := runCLI(t, 1, dir, "apikey", "create", "--owner", "ada@example.com", "--name", "nightly build", "--scope", "*")
	require.Contains(t, again, "the user has an API key of this name")
	slip := runCLI(t, 1, dir, "apikey", "create", "--owner", "ada@example.com", "--name", "x", "--scope", "modules:order")
	require.Contains(t, slip, "→ did you mean module:order?")

	// revoke accepts a whole key in place of its id. It does not echo an argument that is neither.
	require.Equal(t, "key "+l.Items[0].ID+" (nightly build) of ada@example.com is revoked\n", runCLI(t, 0, dir, "apikey", "revoke", ci))
	require.Contains(t, runCLI(t, 1, dir, "apikey", "revoke", l.Items[0].ID), "there is no such API key")
	part := ci[:len(ci)-1]
	require.NotContains(t, runCLI(t, 64, dir, "apikey", "revoke", part), part[len(part)-30:])
	var ended user.APIKey
	require.NoError(t, json.Unmarshal([]byte(runCLI(t, 0, dir, "apikey", "revoke", "holon_"+id, "-o", "json")), &ended))
	require.Equal(t, shop.APIKey, ended)
	require.Contains(t, runCLI(t, 0, dir, "apikey", "ls"), "no such keys")

	node.Stop()
	log := node.FinalOutput()
	require.Contains(t, log, "apikey create")
	for _, text := range []string{ci, string(shop.Text)} {
		require.NotContains(t, log, text[len(text)-user.APIKeySecretLength:])
	}
}

// TestAPIKeyAdminEndpoints checks that the admin endpoints for API keys require the admin token and reject invalid input.
func TestAPIKeyAdminEndpoints(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	node := start(t, dir)
	(&apiClient{t: t, url: node.URL}).register("ada@example.com")
	addr := &apiClient{t: t, url: "http://" + node.Admin}
	const create = `{"email":"ada@example.com","name":"ci","scopes":["*"]}`
	for _, path := range []string{"/user/create-api-key", "/user/list-api-keys", "/user/revoke-api-key"} {
		addr.expect(401, "POST", path, create)
		addr.expect(405, "GET", path, "")
	}
	token, err := os.ReadFile(filepath.Join(dir, admin.NodesDir, "n1", admin.TokenFile))
	require.NoError(t, err)
	addr.token = string(token)
	addr.expect(200, "POST", "/user/create-api-key", create)
	require.Equal(t, "api_key_name_taken", addr.expect(409, "POST", "/user/create-api-key", create).field(t, "code"))
	forever := `{"email":"ada@example.com","name":"x","scopes":["*"],"ttl":"90d"}`
	require.Contains(t, addr.expect(400, "POST", "/user/create-api-key", forever).field(t, "detail"), `unknown field "ttl"`)
	addr.expect(400, "POST", "/user/list-api-keys", `{`)
	addr.expect(422, "POST", "/user/list-api-keys", `{"limit":-1}`)
	addr.expect(404, "POST", "/user/revoke-api-key", `{"id":"x"}`)

	// A name that is not UTF-8 is rejected, because it would be stored as a different name.
	require.Equal(t, "not_utf8", addr.expect(400, "POST", "/user/create-api-key", strings.Replace(create, "ci", "J\xf6rg", 1)).field(t, "code"))
	require.Contains(t, runCLI(t, 64, dir, "apikey", "create", "--owner", "ada@example.com", "--name", "J\xf6rg", "--scope", "*"), "not valid UTF-8")
	for _, name := range []string{"Jörg", `\ufffd`, "\ufffd"} {
		runCLI(t, 0, dir, "apikey", "create", "--owner", "ada@example.com", "--name", name, "--scope", "*")
	}
}

// TestAPIKeysWithRemoteUserModule checks that the apikey commands work through a node that does not run the user module.
func TestAPIKeysWithRemoteUserModule(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir := t.TempDir()
	gateway := start(t, dir, "--name", "door", "-m", "gateway")
	var now admin.NodeStatus
	require.NoError(t, admin.Client{Name: "door", AdminAddr: gateway.Admin}.Get(t.Context(), "/status", &now))
	accounts := start(t, t.TempDir(), "--name", "accounts", "-m", "user", "--join", now.Addresses["gossip"])
	ada := &apiClient{t: t, url: gateway.URL}
	require.Eventually(t, func() bool {
		a, err := ada.send("GET", "/.well-known/jwks.json", "")
		return err == nil && a.code == 200
	}, time.Minute, 10*time.Millisecond)
	ada.register("ada@example.com")
	id, _, _ := user.ParseAPIKey(createAPIKey(t, dir, "--name", "ci", "--scope", "module:order"))
	require.Contains(t, runCLI(t, 0, dir, "apikey", "ls"), id)
	runCLI(t, 0, dir, "apikey", "revoke", id)
	accounts.Stop()
	require.Contains(t, runCLI(t, 1, dir, "apikey", "ls"), "user")
}
