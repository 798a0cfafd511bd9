package auth_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/transport/status"
)

// The claims have the shapes of each issuer's tokens. All tokens name the right audience.
func TestOnlyAccessTokensSignIn(t *testing.T) {
	t.Parallel()
	accessTokens := map[string]object{
		"Auth0":    {"azp": "spa", "scope": "openid read", "gty": "password", "permissions": []string{"read"}},
		"Entra":    {"azp": "spa", "azpacr": "0", "scp": "read", "idtyp": "user", "tid": "t", "uti": "u", "ver": "2.0"},
		"Cognito":  {"token_use": "access", "client_id": "spa", "auth_time": 1, "event_id": "e", "origin_jti": "j"},
		"Keycloak": {"typ": "Bearer", "azp": "spa", "nonce": "n", "auth_time": 1, "sid": "s", "acr": "1"},
		"Supabase": {"role": "authenticated", "aal": "aal1", "amr": []object{{"method": "password"}}, "session_id": "s"},
		"Clerk":    {"azp": "https://shop.example", "sid": "sess_1", "fva": []int{0, -1}, "v": 2},
		// Firebase calls it an ID token, but it has no mark, and is made for the application's server.
		"Firebase":   {"auth_time": 1, "user_id": "ada", "firebase": object{"sign_in_provider": "password"}},
		"own claims": {"typ": 1, "token_type": "Bearer", "events": object{"concert": true}},
	}
	idTokens := map[string]object{
		"Keycloak":    {"typ": "ID", "azp": "spa", "sid": "s"},
		"Cognito":     {"token_use": "id", "cognito:username": "ada"},
		"Google":      {"azp": "spa", "email": "ada@example.com", "at_hash": "h"},
		"hybrid flow": {"nonce": "n", "c_hash": "h"},
		"FAPI":        {"s_hash": "h"},
		"named":       {"token_type": "id_token"},
	}
	otherTokens := map[string]object{
		"Keycloak's refresh token": {"typ": "Refresh"},
		"Keycloak's offline token": {"typ": "Offline"},
		"Keycloak's logout token":  {"typ": "Logout"},
		"Keycloak's cookie":        {"typ": "Serialized-ID"},
		"refresh token":            {"token_type": "refresh_token", "token_use": "id"},
		"logout token":             {"sid": "s", "events": object{"http://schemas.openid.net/event/backchannel-logout": object{}}},
	}
	for _, audienceClaim := range []string{"aud", "azp"} {
		for _, acceptIDTokens := range []bool{false, true} {
			issuer := acme()
			issuer.AudienceClaim = audienceClaim
			issuer.IDTokens = acceptIDTokens
			g := newExternalAuthenticator(t, newIDP(returnBody(published(edKey))), (&clock{}).now, issuer)
			authenticate := func(claims object) error {
				token := acmeToken(edKey, start)
				for name, value := range claims {
					token = token.claim(name, value)
				}
				_, err := g.Authenticate(t.Context(), token.claim(audienceClaim, acmeAud).by(edKey))
				return err
			}
			for name, claims := range accessTokens {
				require.NoError(t, authenticate(claims), name)
			}
			for name, claims := range otherTokens {
				require.ErrorContains(t, authenticate(claims), "not an access token", name)
			}
			for name, claims := range idTokens {
				if acceptIDTokens {
					require.NoError(t, authenticate(claims), name)
					continue
				}
				refusal := modulestest.Refused(t, authenticate(claims), status.Unauthenticated, "invalid_token")
				require.ErrorContains(t, refusal.Unwrap(), "set the issuer's id_tokens", name)
			}
		}
	}
}
