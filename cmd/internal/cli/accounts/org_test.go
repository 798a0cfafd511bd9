package accounts

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/settings"
	"holon/modules/org"
	"holon/transport/runtime/testkit/testenv"
)

// TestOrgCommands runs the commands on a gateway's node, while the org module runs on another. The nodes run as in production.
func TestOrgCommands(t *testing.T) {
	testenv.Slow(t)
	p := nodetest.Build(t, "cmd/systemtest/testdata/orgprogram")
	p.Env = []string{settings.DevelopmentVariable + "="}
	gateway := p.StartCluster(t, t.TempDir(), []string{"gateway,user", "org"})[0]
	run := func(args ...string) string { return string(gateway.RunCommand(append([]string{"org"}, args...)...)) }
	ada, bo := signUp(t, gateway.URL, "ada@example.com"), signUp(t, gateway.URL, "bo@example.com")

	var north org.Details
	require.NoError(t, json.Unmarshal([]byte(run("create", "North", "ADA@example.com", "-o", "json")), &north))
	require.Equal(t, "bo@example.com is a member; roles: admin\n", run("add", north.ID, "bo@example.com", "--role", "admin"))
	require.Equal(t, "host names: north.example\n", run("hosts", north.ID, "--add", "north.example"))
	require.Regexp(t, north.ID+` +North +2 +1\n`, run("ls"))
	require.Regexp(t, `(?s)^North .*north\.example.*ada@example.com +owner\n.*bo@example.com +admin\n$`, run("show", north.ID))
	gateway.AwaitOutputMatch(`command done.*org add.*bo@example.com`)

	url := gateway.URL + "/orgs/" + north.ID
	require.Contains(t, send(t, http.MethodPost, url+"/invitations", ada, `{"email":"cy@example.com"}`)["hint"], "set user.url")
	require.Equal(t, "North", send(t, http.MethodGet, url, bo, "")["name"])
	require.Contains(t, run("require-second-factor", north.ID), "members need a second factor")
	require.Contains(t, run("show", north.ID), "members need a second factor")
	require.Equal(t, "second_factor_required", send(t, http.MethodGet, url, bo, "")["code"])
	require.Equal(t, "members need no second factor\n", run("require-second-factor", north.ID, "--off"))
	require.Equal(t, "North", send(t, http.MethodGet, url, bo, "")["name"])
	require.Contains(t, run("remove", north.ID, "bo@example.com"), "is no longer a member")
	require.Equal(t, "tenant_not_found", send(t, http.MethodGet, url, bo, "")["code"])
}

// signUp creates an account, and returns an access token.
func signUp(t *testing.T, gateway, email string) string {
	t.Helper()
	credentials := `"email":"` + email + `","password":"correct horse"}`
	require.Contains(t, send(t, http.MethodPost, gateway+"/users", "", `{"name":"Ada",`+credentials), "id")
	return send(t, http.MethodPost, gateway+"/sessions", "", `{`+credentials)["access_token"].(string)
}

func send(t *testing.T, method, url, token, body string) (reply map[string]any) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	require.NoError(t, err)
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Holon-Errors", "problem") // the program has its own format
	if token != "" {
		r.Header.Set("Authorization", "Bearer "+token)
	}
	response, err := http.DefaultClient.Do(r)
	require.NoError(t, err)
	defer func() { require.NoError(t, response.Body.Close()) }()
	require.NoError(t, json.NewDecoder(response.Body).Decode(&reply))
	return reply
}
