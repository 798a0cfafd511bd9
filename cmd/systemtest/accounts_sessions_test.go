package systemtest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/cmd/internal/cli"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/user"
	"holon/transport/runtime/testkit/testenv"
)

// TestOperatorEndsAccess checks that the commands for sessions and passwords revoke tokens at two gateways, and log no secret.
func TestOperatorEndsAccess(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	one := start(t, dir)
	second := []string{"--name", "n2", "-m", "gateway", "--join", one.GossipAddr()}
	two := start(t, dir, second...)
	ada := &apiClient{t: t, url: one.URL}
	ada.register("ada@example.com")
	at := func(node *process, token string) *apiClient { return &apiClient{t: t, url: node.URL, token: token} }
	// ends runs a command that must revoke a token which both gateways have accepted before.
	ends := func(token string, command func()) {
		t.Helper()
		for _, node := range []*process{one, two} {
			at(node, token).expect(200, "GET", "/orders", "")
		}
		command()
		began := time.Now()
		for _, node := range []*process{one, two} {
			require.Eventually(t, func() bool {
				a, err := at(node, token).send("GET", "/orders", "")
				return err == nil && a.code == 401
			}, time.Minute, 20*time.Millisecond)
		}
		t.Logf("both gateways refuse the token after %s", time.Since(began).Round(time.Millisecond))
	}

	phone := ada.expect(201, "POST", "/sessions", `{"email":"ada@example.com","password":"correct horse"}`)
	id := phone.field(t, "session_id")
	require.Regexp(t, `ID +SIGNED IN.*\n`+id+` .* 127\.0\.0\.1 .*\n.*\n$`, runCLIInDir(t, dir, exit.OK, "user", "sessions", "ada@example.com"))
	ends(phone.field(t, "access_token"), func() {
		runCLIInDir(t, dir, exit.OK, "user", "sign-out", "ada@example.com", "--session", id, "--node", "n2")
	})
	require.NotContains(t, runCLIInDir(t, dir, exit.OK, "user", "sessions", "ada@example.com", "-o", "json"), id)

	file := filepath.Join(t.TempDir(), "password")
	require.NoError(t, os.WriteFile(file, []byte(" battery staple\r\n"), 0o600))
	ends(ada.token, func() {
		runCLIInDir(t, dir, exit.OK, "user", "set-password", "ada@example.com", "--password-file", file)
	})
	ada.expect(201, "POST", "/sessions", `{"email":"ada@example.com","password":" battery staple"}`)
	var out lockedBuffer
	require.Equal(t, exit.OK, cli.Run(t.Context(), []string{"user", "set-password", "ada@example.com", "--config", "none", "--data-dir", dir},
		program.CommandEnvironment{Program: testedProgram, In: strings.NewReader("correct horse"), Out: &out, Err: &out}), "%s", &out)
	require.Contains(t, runCLIInDir(t, dir, exit.OK, "user", "sessions", "ada@example.com"), "has no sessions")

	require.Contains(t, runCLIInDir(t, dir, exit.OK, "user", "roles", "ada@example.com"), ": none")
	require.Contains(t, runCLIInDir(t, dir, 1, "user", "roles", "ada@example.com", "--add", "editor"), "userfx.Options.Roles")
	require.Contains(t, runCLIInDir(t, dir, 1, "user", "sign-out", "nobody@example.com"), "there is no such user")
	for _, args := range [][]string{
		{"sign-out"}, {"sign-out", "ada@example.com", "--everybody"}, {"sign-out", "ada@example.com", "--session", ""},
		{"set-password", "ada@example.com", "battery staple"}, {"set-password", "ada@example.com", "--password-file", os.DevNull},
	} {
		require.NotContains(t, runCLIInDir(t, dir, exit.Usage, append([]string{"user"}, args...)...), "battery")
	}

	key := regexp.MustCompile(user.APIKeyPrefix + `\w+`).FindString(runCLIInDir(t, dir, exit.OK, "apikey", "create", "--owner", "ada@example.com", "--name", "ci", "--scope", "*"))
	ends(key, func() { runCLIInDir(t, dir, exit.OK, "user", "suspend", "ada@example.com") })
	require.Contains(t, runCLIInDir(t, dir, exit.OK, "user", "find", "ADA@example.com"), "suspended, not verified")
	runCLIInDir(t, dir, exit.OK, "user", "unsuspend", "ada@example.com")
	require.Contains(t, runCLIInDir(t, dir, exit.OK, "user", "resend"), "0 queued again")

	// A gateway that was down during the sign-out refuses the token as soon as it starts.
	ada.signIn("ada@example.com")
	at(two, ada.token).expect(200, "GET", "/orders", "")
	two.Stop()
	runCLIInDir(t, dir, exit.OK, "user", "sign-out", "--everybody")
	require.Equal(t, "token_revoked", at(start(t, dir, second...), ada.token).expect(401, "GET", "/orders", "").field(t, "code"))

	one.Stop()
	log := one.FinalOutput() + two.FinalOutput()
	require.Regexp(t, `user set-password.*ada@example.com`, log)
	for _, secret := range []string{"battery", "correct horse", "list_revocations"} {
		require.NotContains(t, log, secret)
	}
}

// TestAccessAfterARestore checks that revoked credentials stay refused after a restore of the user module, and that the commands which
// the restore prints work.
func TestAccessAfterARestore(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	dir, backup := t.TempDir(), filepath.Join(t.TempDir(), "backup")
	edge := start(t, dir, "--name", "edge", "-m", "gateway")
	flags := []string{"--name", "users", "-m", "user", "--join", edge.GossipAddr()}
	users := start(t, dir, flags...)
	const sessions = "/sessions"
	with := func(token string) *apiClient { return &apiClient{t: t, url: edge.URL, token: token} }
	await := func(code int, token, path string) {
		t.Helper()
		require.Eventually(t, func() bool {
			a, err := with(token).send("GET", path, "")
			return err == nil && a.code == code
		}, time.Minute, 20*time.Millisecond, "GET %s never answers %d", path, code)
	}
	signIn := func() apiResponse {
		return with("").expect(201, "POST", sessions, `{"email":"ada@example.com","password":"correct horse"}`)
	}
	await(200, "", "/.well-known/jwks.json")
	ada := with("")
	profile := "/users/" + ada.register("ada@example.com")
	with("").register("bob@example.com")
	runCLIInDir(t, dir, exit.OK, "user", "promote", "ada@example.com")
	admin, phone := signIn().field(t, "access_token"), signIn()
	newKey := func(name string) string {
		return apiKeyPattern.FindString(runCLIInDir(t, dir, exit.OK, "apikey", "create", "--owner", "ada@example.com", "--name", name, "--scope", "*"))
	}
	revoked, other := newKey("revoked"), newKey("other")
	runCLIInDir(t, dir, exit.OK, "backup", "--node", "users", "--to", backup)

	unknown := signIn().field(t, "access_token")
	runCLIInDir(t, dir, exit.OK, "apikey", "revoke", revoked)
	runCLIInDir(t, dir, exit.OK, "user", "demote", "ada@example.com")
	with(phone.field(t, "access_token")).expect(204, "DELETE", "/sessions/current", "")
	await(401, phone.field(t, "access_token"), sessions)

	users.Stop()
	printed := runCLIInDir(t, dir, exit.OK, "restore", "--from", backup, "--replace")
	start(t, dir, flags...)
	await(200, unknown, sessions)
	with(unknown).expect(204, "DELETE", "/sessions/current", "")
	await(401, unknown, sessions) // now the gateway has the restored revocation list too

	refreshed := with("").expect(200, "POST", "/sessions/refresh", `{"refresh_token":"`+phone.field(t, "refresh_token")+`"}`)
	for _, token := range []string{phone.field(t, "access_token"), refreshed.field(t, "access_token"), revoked} {
		with(token).expect(401, "GET", profile, "")
	}
	with(admin).expect(403, "GET", "/users", "")
	for _, token := range []string{ada.token, other} {
		with(token).expect(200, "GET", profile, "")
	}

	var output []string
	for _, line := range regexp.MustCompile(`(?m)^  holon ((?:user|apikey) .*)$`).FindAllStringSubmatch(printed, -1) {
		output = append(output, runHolon(t, strings.Fields(line[1])...))
	}
	require.Len(t, output, 5, printed)
	require.Regexp(t, `ada@example.com +admin .*\n$`, output[1])
	require.Contains(t, output[2], "bob@example.com")
	require.Contains(t, output[3], "revoked")
	require.Regexp(t, `\(other\).*\n.*\(revoked\)`, output[4])
	await(401, ada.token, profile)
	await(401, other, profile)
	for _, token := range []string{signIn().field(t, "access_token"), newKey("revoked")} {
		with(token).expect(200, "GET", profile, "")
	}
	runCLIInDir(t, dir, exit.OK, "apikey", "revoke", "--all")
	require.JSONEq(t, `{"items":[]}`, runCLIInDir(t, dir, exit.OK, "apikey", "revoke", "--all", "-o", "json"))
}
