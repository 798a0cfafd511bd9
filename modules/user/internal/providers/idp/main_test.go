package idp_test

import (
	"crypto/ed25519"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"golang.org/x/oauth2"

	"holon/modules/user/internal/providers/idp"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	issuer       = "https://id.example.com"
	clientID     = "shop"
	clientSecret = "client/secret"
	code         = "code-of-ada"
	accessToken  = "access-token-of-ada"
)

type object = map[string]any

// mock is a provider in memory. It is the client's transport, so no request reaches a network.
type mock struct {
	t *testing.T
	// handlers serve the URLs, without their queries.
	handlers map[string]http.HandlerFunc
	// discovery and claims are the discovery document, and the claims of the next ID token.
	discovery, claims object
	signingKey        ed25519.PrivateKey
	// response is what the browser brings back, and query is that of the last authorization URL.
	response idp.Response
	query    url.Values
}

// newMock returns a provider whose discovery document is below base.
func newMock(t *testing.T, base string) *mock {
	public, private, err := ed25519.GenerateKey(nil)
	require.NoError(t, err)
	m := &mock{t: t, signingKey: private, response: idp.Response{Code: code}}
	m.claims = object{"iss": base, "sub": "ada", "aud": clientID, "exp": time.Now().Add(time.Hour).Unix()}
	m.discovery = object{
		"issuer": base, "authorization_endpoint": base + "/auth", "token_endpoint": base + "/token", "jwks_uri": issuer + "/keys",
		"id_token_signing_alg_values_supported": []string{oidc.EdDSA},
	}
	keys := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: public, KeyID: "key", Algorithm: oidc.EdDSA}}}
	m.handlers = map[string]http.HandlerFunc{
		base + "/.well-known/openid-configuration": respond(http.StatusOK, m.discovery),
		base + "/token":  m.serveToken,
		issuer + "/keys": keys.ServeHTTP,
	}
	return m
}

func (m *mock) RoundTrip(r *http.Request) (*http.Response, error) {
	address, _, _ := strings.Cut(r.URL.String(), "?")
	w := httptest.NewRecorder()
	if handler := m.handlers[address]; handler != nil {
		handler(w, r)
	} else {
		m.t.Errorf("unexpected request for %s", address)
	}
	return w.Result(), nil
}

func respond(status int, body any) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_ = json.NewEncoder(w).Encode(body) // a recorder accepts everything
	}
}

// expect fails the test from a handler, unless a request has the wanted value.
func (m *mock) expect(want, got string) {
	if got != want {
		m.t.Errorf("the request has %q instead of %q", got, want)
	}
}

// withToken is like respond, but requires the access token.
func (m *mock) withToken(body any) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		m.expect("Bearer "+accessToken, r.Header.Get("Authorization"))
		respond(http.StatusOK, body)(w, r)
	}
}

func (m *mock) serveToken(w http.ResponseWriter, r *http.Request) {
	m.expect(code, r.PostFormValue("code"))
	m.expect(m.query.Get("code_challenge"), oauth2.S256ChallengeFromVerifier(r.PostFormValue("code_verifier")))
	claims := object{"nonce": m.query.Get("nonce")}
	maps.Copy(claims, m.claims)
	payload, _ := json.Marshal(claims) // the tests have only plain values
	idToken := oidctest.SignIDToken(m.signingKey, "key", oidc.EdDSA, string(payload))
	respond(http.StatusOK, object{"access_token": accessToken, "token_type": "bearer", "id_token": idToken})(w, r)
}

func (m *mock) serveUserInfo(handler http.HandlerFunc) {
	m.discovery["userinfo_endpoint"] = issuer + "/me"
	m.handlers[issuer+"/me"] = handler
}

func (m *mock) client(s idp.Settings) *idp.Client {
	s.ClientID = clientID
	s.ClientSecret = clientSecret
	return idp.New(s, m)
}

// signIn runs both steps.
func (m *mock) signIn(c *idp.Client) (idp.User, error) {
	request := idp.NewRequest("https://shop.example.com/callback")
	target, err := c.AuthorizationURL(m.t.Context(), request, "state")
	if err != nil {
		return idp.User{}, err
	}
	parsed, err := url.Parse(target)
	require.NoError(m.t, err)
	m.query = parsed.Query()
	return c.Identify(m.t.Context(), request, m.response)
}

func requireRefusal(t *testing.T, err error) {
	t.Helper()
	require.ErrorAs(t, err, new(*idp.Refusal))
}
