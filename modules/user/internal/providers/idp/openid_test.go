package idp_test

import (
	"crypto/ed25519"
	"errors"
	"maps"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/user/internal/providers/idp"
)

var standard = idp.Settings{Name: "company", Issuer: issuer}

func TestAddressAndItsVerificationComeFromOneSource(t *testing.T) {
	const ada, eve = "ada@example.com", "eve@example.com"
	for name, c := range map[string]struct {
		token, userInfo object
		email           string
		isVerified      bool
	}{
		"verified":                {token: object{"email": ada, "email_verified": true}, email: ada, isVerified: true},
		"verified as a string":    {token: object{"email": ada, "email_verified": "true"}, email: ada, isVerified: true},
		"unverified as a string":  {token: object{"email": ada, "email_verified": "false"}, email: ada},
		"no word on verification": {token: object{"email": ada}, email: ada},
		"Microsoft's claim":       {token: object{"email": ada, "xms_edov": true}, email: ada},
		"only in userinfo":        {userInfo: object{"sub": "ada", "email": ada, "email_verified": true}, email: ada, isVerified: true},
		"flag only in the token":  {token: object{"email_verified": true}, userInfo: object{"sub": "ada", "email": eve}, email: eve},
		"flag only in userinfo":   {token: object{"email": eve}, userInfo: object{"sub": "ada", "email_verified": true}, email: eve},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMock(t, issuer)
			maps.Copy(m.claims, c.token)
			if c.userInfo != nil {
				m.serveUserInfo(m.withToken(c.userInfo))
			}
			user, err := m.signIn(m.client(standard))
			require.NoError(t, err)
			require.Equal(t, idp.User{Issuer: issuer, Subject: "ada", Email: c.email, IsEmailVerified: c.isVerified}, user)
		})
	}
}

func TestWrongResponseIdentifiesNobody(t *testing.T) {
	_, otherKey, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	claim := func(name string, value any) func(*mock) { return func(m *mock) { m.claims[name] = value } }
	document := func(name string, value any) func(*mock) { return func(m *mock) { m.discovery[name] = value } }
	token := func(h http.HandlerFunc) func(*mock) { return func(m *mock) { m.handlers[issuer+"/token"] = h } }
	for want, change := range map[string]func(*mock){
		"ID token comes from another issuer": claim("iss", "https://other.example.com"),
		"expected audience":                  claim("aud", "other"),
		`azp is "other"`:                     claim("azp", "other"),
		`azp is ""`:                          claim("aud", []string{clientID, "other"}),
		"token is expired":                   claim("exp", 1),
		"nonce is missing":                   claim("nonce", ""),
		"subject is not a text":              claim("sub", ""),
		"failed to verify signature":         func(m *mock) { m.signingKey = otherKey },
		"another subject":                    func(m *mock) { m.serveUserInfo(m.withToken(object{"sub": "eve"})) },
		"response comes from another issuer": func(m *mock) { m.response.Issuer = "https://other.example.com" },
		`error "invalid_scope"`:              func(m *mock) { m.response = idp.Response{Error: "invalid_scope"} },
		"neither a code nor an error":        func(m *mock) { m.response = idp.Response{} },
		"lacks the parameter iss":            document("authorization_response_iss_parameter_supported", true),
		"did not match the issuer":           document("issuer", issuer+"/"),
		`"javascript:0" is no https URL`:     document("authorization_endpoint", "javascript:0"),
		`"http://127.0.0.1" is no https URL`: document("token_endpoint", "http://127.0.0.1"),
		"too large":                          document("padding", strings.Repeat("a", 1<<20)),
		"allow the client the scope openid":  token(respond(http.StatusOK, object{"access_token": accessToken})),
		"check client_id and the client":     token(respond(http.StatusUnauthorized, object{"error": "invalid_client"})),
		"307":                                token(http.RedirectHandler("https://other.example.com", http.StatusTemporaryRedirect).ServeHTTP),
	} {
		t.Run(want, func(t *testing.T) {
			m := newMock(t, issuer)
			change(m)
			user, err := m.signIn(m.client(standard))
			require.ErrorContains(t, err, want)
			require.Zero(t, user)
		})
	}
}

func TestErrorsQuoteNoSecret(t *testing.T) {
	m := newMock(t, issuer)
	m.serveUserInfo(respond(http.StatusUnauthorized, "unknown: "+accessToken+strings.Repeat(".", 5000)))
	_, err := m.signIn(m.client(standard))
	require.ErrorContains(t, err, "unknown: ***")
	require.Less(t, len(err.Error()), 1000)

	m.discovery["token_endpoint_auth_methods_supported"] = []string{"client_secret_post"}
	m.handlers[issuer+"/token"] = func(w http.ResponseWriter, r *http.Request) {
		m.expect(code, r.PostFormValue("code"))
		respond(http.StatusBadRequest, object{"error": "invalid_grant", "error_description": r.PostForm.Encode()})(w, r)
	}
	_, err = m.signIn(m.client(standard))
	require.ErrorIs(t, err, idp.ErrCodeRefused)
	require.ErrorContains(t, err, "client_secret=***&code=***&code_verifier=***&")
}

// silentProvider accepts requests, and never responds.
type silentProvider struct{}

func (silentProvider) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, errors.New("no response")
}

func TestSilentProviderFailsBeforeTheGatewayGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		_, err := idp.New(standard, silentProvider{}).AuthorizationURL(t.Context(), idp.Request{}, "")
		require.ErrorContains(t, err, "read the discovery document")
		require.Less(t, time.Since(began), 10*time.Second)
	})
}

func TestDiscoveryIsRepeatedAfterAFailureAndAfterAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const address = issuer + "/.well-known/openid-configuration"
		m := newMock(t, issuer)
		client := m.client(standard)
		signIn := func(discoveryStatus int) error {
			m.handlers[address] = respond(discoveryStatus, m.discovery)
			_, err := m.signIn(client)
			return err
		}
		require.ErrorContains(t, signIn(http.StatusBadGateway), "502")
		require.NoError(t, signIn(http.StatusOK))
		require.NoError(t, signIn(http.StatusBadGateway), "the document is cached")
		<-time.After(time.Hour)
		require.ErrorContains(t, signIn(http.StatusBadGateway), "502")
	})
}
