package api_test

import (
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"github.com/descope/virtualwebauthn"
	"github.com/pquerna/otp/totp"
	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
)

// TestFactorRoutes takes each route once. Package factors tests the rules.
func TestFactorRoutes(t *testing.T) {
	t.Parallel()
	each(t, func(t *testing.T, n *modulestest.Node) {
		const origin = "http://localhost:8080"
		post := func(path, token string, body any) modulestest.Reply {
			reply := n.Do(t, modulestest.Request{Method: http.MethodPost, Path: origin + path, Token: token, Body: body})
			if reply.Status < http.StatusBadRequest {
				require.Equal(t, "no-store", reply.Header.Get("Cache-Control"))
			}
			return reply
		}
		asJSON := func(v any) string {
			text, err := json.Marshal(v)
			require.NoError(t, err)
			return string(text)
		}
		_, token := n.SignUp(t, "ada@example.com")
		require.Equal(t, []any{}, get(t, n, "/users/me/factors", token).OK(t, http.StatusOK, "items", "recovery_codes_left")["items"])
		require.Equal(t, http.StatusUnauthorized, post("/users/me/factors/challenge", "", object{"kind": "totp"}).Status)

		app := post("/users/me/factors/challenge", token, object{"kind": "totp"}).OK(t, http.StatusOK, "ticket", "secret", "uri", "qr")
		code, err := totp.GenerateCode(app["secret"].(string), time.Now())
		require.NoError(t, err)
		added := post("/users/me/factors", token, object{"ticket": app["ticket"], "code": code}).
			OK(t, http.StatusCreated, "factor", "recovery_codes", "session")
		token = added["session"].(map[string]any)["access_token"].(string)

		recoveryCodes := post("/users/me/recovery-codes", token, nil).OK(t, http.StatusOK, "recovery_codes")["recovery_codes"].([]any)
		firstStep := post("/sessions", "", object{"email": "ada@example.com", "password": modulestest.Password})
		require.Equal(t, "no-store", firstStep.Header.Get("Cache-Control"))
		refusal := firstStep.Problem(t, http.StatusUnauthorized, "second_factor_required")
		require.Equal(t, "totp", refusal["factors"])
		signInToken := refusal["sign_in_token"]
		post("/sessions/second-factor", "", object{"sign_in_token": signInToken, "code": code}).
			Problem(t, http.StatusUnauthorized, "wrong_code")
		post("/sessions/second-factor", "", object{"sign_in_token": signInToken, "code": recoveryCodes[0]}).
			OK(t, http.StatusCreated, sessionFields...)

		site := virtualwebauthn.RelyingParty{ID: "localhost", Origin: origin}
		device, key := virtualwebauthn.NewAuthenticator(), virtualwebauthn.NewCredential(virtualwebauthn.KeyTypeEC2)
		challenge := post("/users/me/factors/challenge", token, object{"kind": "passkey"}).OK(t, http.StatusOK, "ticket", "options")
		creation, err := virtualwebauthn.ParseAttestationOptions(asJSON(challenge["options"]))
		require.NoError(t, err)
		device.Options.UserHandle = []byte(creation.UserID)
		credential := json.RawMessage(virtualwebauthn.CreateAttestationResponse(site, device, key, *creation))
		post("/users/me/factors", token, object{"ticket": challenge["ticket"], "credential": credential}).
			OK(t, http.StatusCreated, "factor")

		challenge = post("/sessions/passkey/challenge", "", nil).OK(t, http.StatusOK, "ticket", "options")
		request, err := virtualwebauthn.ParseAssertionOptions(asJSON(challenge["options"]))
		require.NoError(t, err)
		credential = json.RawMessage(virtualwebauthn.CreateAssertionResponse(site, device, key, *request))
		session := post("/sessions/passkey", "", object{"ticket": challenge["ticket"], "credential": credential}).
			OK(t, http.StatusCreated, sessionFields...)

		path := "/users/me/factors/" + added["factor"].(map[string]any)["id"].(string)
		n.Do(t, modulestest.Request{Method: http.MethodDelete, Path: path, Token: session["access_token"].(string)}).
			OK(t, http.StatusOK, "session")
	})
}
