package systemtest

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pquerna/otp/totp"
	"github.com/stretchr/testify/require"

	"holon/cmd/internal/process/nodetest"
	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// addAuthenticatorApp gives the client's account its first factor, and returns the recovery codes. The client gets the new session.
func (p *apiClient) addAuthenticatorApp() []string {
	p.t.Helper()
	challenge := p.expect(200, "POST", "/users/me/factors/challenge", `{"kind":"totp"}`)
	code, err := totp.GenerateCode(challenge.field(p.t, "secret"), time.Now())
	require.NoError(p.t, err)
	response := p.expect(201, "POST", "/users/me/factors", fmt.Sprintf(`{"ticket":%q,"code":%q}`, challenge.field(p.t, "ticket"), code))
	var added struct {
		RecoveryCodes []string `json:"recovery_codes"`
		Session       struct {
			AccessToken string `json:"access_token"`
		}
	}
	require.NoError(p.t, json.Unmarshal(response.body, &added))
	p.token = added.Session.AccessToken
	return added.RecoveryCodes
}

// TestSecondFactorDuringARoll shares a database between release 0.6, which knows no factors, and this one.
func TestSecondFactorDuringARoll(t *testing.T) {
	testenv.Deep(t)
	t.Parallel()
	earlier, database := buildRelease(t, "0.6"), postgrestest.Database(t)
	runBinary(t, earlier, "db", "init", database)
	old := &apiClient{t: t, url: startBinary(t, earlier, t.TempDir(), "-m", "gateway,user", "--database", database).URL}
	old.register("bob@example.com")
	old.register("ada@example.com")
	ofAda := signInBody("ada", "correct horse")
	refresh := func(session apiResponse) string {
		return fmt.Sprintf(`{"refresh_token":%q}`, session.field(t, "refresh_token"))
	}
	session := old.expect(201, "POST", "/sessions", ofAda)

	withKey := nodetest.Program{Path: binary, Env: []string{"HOLON_USER_FACTOR_KEYS=" + strings.Repeat("0123456789abcdef", 4)}}
	node := startProgram(t, withKey, t.TempDir(), "--name", "n2", "-m", "gateway,user", "--database", database)
	current := &apiClient{t: t, url: node.URL, token: session.field(t, "access_token")}
	current.expect(200, "GET", "/users/me", "")
	refusal := current.expect(403, "POST", "/users/me/factors/challenge", `{"kind":"totp"}`)
	require.Equal(t, "recent_sign_in_required", refusal.field(t, "code"), "a token of 0.6 does not say when its session began")
	current.token = current.expect(200, "POST", "/sessions/refresh", refresh(session)).field(t, "access_token")
	recoveryCodes := current.addAuthenticatorApp()

	old.token = current.token
	id := old.expect(200, "GET", "/users/me", "").field(t, "id")
	old.expect(500, "POST", "/sessions", ofAda)
	old.expect(500, "PUT", "/users/"+id+"/password", `{"current_password":"correct horse","password":"battery staple"}`)
	old.signIn("bob@example.com")

	token := current.expect(401, "POST", "/sessions", ofAda).field(t, "sign_in_token")
	session = current.expect(201, "POST", "/sessions/second-factor", fmt.Sprintf(`{"sign_in_token":%q,"code":%q}`, token, recoveryCodes[0]))
	old.expect(200, "POST", "/sessions/refresh", refresh(session))

	node.RunCommand("user", "reset-factors", "ada@example.com")
	old.signIn("ada@example.com")
}
