package systemtest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/pquerna/otp/totp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/testkit/testenv"
)

// TestOperatorManagesFactors takes a node under run through a lost and a replaced key, and resets an account's factors.
func TestOperatorManagesFactors(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	const oldKey, newKey = "0123456789abcdef0123456789abcdef", "fedcba9876543210fedcba9876543210"
	dir, keyFile := t.TempDir(), filepath.Join(t.TempDir(), "keys")
	ada := &apiClient{t: t}
	var node *process
	var log string
	restart := func(keys string) {
		if node != nil {
			node.Stop()
			log += node.FinalOutput()
		}
		require.NoError(t, os.WriteFile(keyFile, []byte(keys+"\n"), 0o600))
		node = startWithEnv(t, []string{"HOLON_USER_FACTOR_KEYS_FILE=" + keyFile, settings.DevelopmentVariable + "="}, dir)
		ada.url = node.URL
	}
	code := func(secret string, ahead time.Duration) string {
		code, err := totp.GenerateCode(secret, time.Now().Add(ahead))
		require.NoError(t, err)
		return code
	}
	signIn := func(want int, code string) apiResponse {
		token := ada.expect(401, "POST", "/sessions", sampleBodies["sign-in"]).field(t, "sign_in_token")
		return ada.expect(want, "POST", "/sessions/second-factor", fmt.Sprintf(`{"sign_in_token":%q,"code":%q}`, token, code))
	}

	restart(oldKey)
	ada.register("ada@example.com")
	challenge := ada.expect(200, "POST", "/users/me/factors/challenge", `{"kind":"totp"}`)
	secret, ticket := challenge.field(t, "secret"), challenge.field(t, "ticket")
	ada.expect(201, "POST", "/users/me/factors", fmt.Sprintf(`{"ticket":%q,"code":%q,"name":"Phone"}`, ticket, code(secret, 0)))
	require.Regexp(t, `(?s)totp +Phone .*recovery codes left: 10\n$`, runCLIInDir(t, dir, exit.OK, "user", "find", "ada@example.com"))
	require.Contains(t, runCLIInDir(t, dir, exit.OK, "user", "find", "ada@example.com", "-o", "json"), `"Phone"`)

	restart(newKey)
	require.Equal(t, "factor_key_missing", signIn(503, code(secret, 30*time.Second)).field(t, "code"))
	require.Contains(t, runCLIInDir(t, dir, 1, "user", "reencrypt-factors"), "secrets that no key decrypts: 1")
	restart(newKey + "\n" + oldKey)
	require.Contains(t, log, "user.factor_keys lacks their key")
	require.Contains(t, runCLIInDir(t, dir, exit.OK, "user", "reencrypt-factors"), "secrets encrypted again: 1")
	restart(newKey)
	signIn(201, code(secret, 30*time.Second))

	runCLIInDir(t, dir, exit.OK, "user", "reset-factors", "ada@example.com")
	ada.signIn("ada@example.com")
	node.Stop()
	audit, err := os.ReadFile(filepath.Join(dir, "nodes", "n1", "audit.jsonl"))
	require.NoError(t, err)
	require.Regexp(t, `user reset-factors.*ada@example.com`, string(audit))
	for _, hidden := range []string{oldKey, newKey, secret, ticket} {
		require.NotContains(t, log+node.FinalOutput()+string(audit), hidden)
	}
}

// TestFactorsWithoutAKey checks that a node under run does not fall back on the key of development.
func TestFactorsWithoutAKey(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	required := []string{"HOLON_USER_REQUIRE_SECOND_FACTOR=true", settings.DevelopmentVariable + "="}
	refused := &process{nodetest.Program{Path: binary, Env: required}.StartWithoutWaiting(t, dir), t}
	require.Contains(t, refused.FinalOutput(), "nobody could set up a factor")

	ada := &apiClient{t: t, url: startWithEnv(t, append(required, "HOLON_USER_URL=https://shop.example.com"), dir).URL}
	ada.expect(201, "POST", "/users", sampleBodies["register"])
	token := ada.expect(401, "POST", "/sessions", sampleBodies["sign-in"]).field(t, "sign_in_token")
	refusal := ada.expect(409, "POST", "/users/me/factors/challenge", fmt.Sprintf(`{"kind":"totp","sign_in_token":%q}`, token))
	require.Equal(t, "totp_not_available", refusal.field(t, "code"))
}
