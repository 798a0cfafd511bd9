package idp_test

import (
	"maps"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/user/internal/providers/idp"
)

func TestGoogle(t *testing.T) {
	const google = "https://accounts.google.com"
	signIn := func(domain string, claims object) (idp.User, error) {
		m := newMock(t, google)
		m.claims["email_verified"] = true
		maps.Copy(m.claims, claims)
		return m.signIn(m.client(idp.Settings{Preset: "google", Domain: domain}))
	}
	user, err := signIn("", object{"iss": "accounts.google.com", "email": "ada@gmail.com", "name": "Ada"})
	require.NoError(t, err)
	require.Equal(t, idp.User{Issuer: google, Subject: "ada", Name: "Ada", Email: "ada@gmail.com", IsEmailVerified: true}, user)

	user, err = signIn("", object{"email": "ada@example.com"})
	require.NoError(t, err)
	require.False(t, user.IsEmailVerified, "Google does not host the address")

	user, err = signIn("Example.com", object{"email": "ada@example.com", "hd": "example.com"})
	require.NoError(t, err)
	require.True(t, user.IsEmailVerified)

	_, err = signIn("example.com", object{"email": "ada@example.com"})
	requireRefusal(t, err)
	_, err = signIn("example.com", object{"email": "ada@example.com", "hd": "example.org"})
	requireRefusal(t, err)
	_, err = signIn("", object{"iss": issuer})
	require.ErrorContains(t, err, "another issuer")
}

func TestMicrosoft(t *testing.T) {
	const (
		own      = "aaaabbbb-0000-cccc-1111-dddd2222eeee"
		other    = "bbbbcccc-1111-dddd-2222-eeee3333ffff"
		personal = "9188040d-6c67-4c5b-b112-36a304b66dad"
	)
	issuerOf := func(tenant string) string { return "https://login.microsoftonline.com/" + tenant + "/v2.0" }
	signIn := func(setting, tenant string, claims object) (idp.User, error) {
		m := newMock(t, issuerOf(setting))
		m.discovery["issuer"] = issuerOf("{tenantid}")
		maps.Copy(m.claims, object{"iss": issuerOf(tenant), "tid": tenant, "email": "ada@example.com", "email_verified": true})
		maps.Copy(m.claims, claims)
		return m.signIn(m.client(idp.Settings{Preset: "microsoft", Tenant: setting}))
	}
	for setting, want := range map[string][]string{
		own: {own}, "organizations": {own, other}, "consumers": {personal}, "common": {own, other, personal},
	} {
		var admitted []string
		for _, tenant := range []string{own, other, personal, "common"} {
			user, err := signIn(setting, tenant, nil)
			if err != nil {
				requireRefusal(t, err)
				continue
			}
			require.Equal(t, idp.User{Issuer: issuerOf(tenant), Subject: "ada", Email: "ada@example.com"}, user)
			admitted = append(admitted, tenant)
		}
		require.Equal(t, want, admitted, setting)
	}

	user, err := signIn("common", own, object{"xms_edov": true})
	require.NoError(t, err)
	require.True(t, user.IsEmailVerified)
	_, err = signIn("common", own, object{"tid": other})
	require.ErrorContains(t, err, "another issuer")
}

func TestGitHub(t *testing.T) {
	const gitHub = "https://github.com/login/oauth"
	m := newMock(t, gitHub)
	m.response.Issuer = gitHub
	client := m.client(idp.Settings{Preset: "github"})
	primary := object{"email": "ada@example.com", "primary": true, "verified": true}
	m.handlers = map[string]http.HandlerFunc{
		gitHub + "/access_token":             m.serveToken,
		"https://api.github.com/user":        m.withToken(object{"id": 9007199254740993, "login": "ada", "email": "eve@example.com"}),
		"https://api.github.com/user/emails": m.withToken([]object{primary, {"email": "old@example.com", "verified": true}}),
	}
	want := idp.User{Issuer: gitHub, Subject: "9007199254740993", Name: "ada", Email: "ada@example.com"}
	for _, isVerified := range []bool{true, false} {
		primary["verified"] = isVerified
		want.IsEmailVerified = isVerified
		user, err := m.signIn(client)
		require.NoError(t, err)
		require.Equal(t, want, user)
	}

	m.handlers["https://api.github.com/user"] = m.withToken(object{"login": "ada"})
	_, err := m.signIn(client)
	require.ErrorContains(t, err, "has no ID")

	m.handlers[gitHub+"/access_token"] = respond(http.StatusOK, object{"error": "bad_verification_code"})
	_, err = m.signIn(client)
	require.ErrorIs(t, err, idp.ErrCodeRefused)
}

func TestSettingsAreChecked(t *testing.T) {
	for want, s := range map[string]idp.Settings{
		"either preset or issuer":       {Preset: "google", Issuer: issuer},
		"one of google":                 {Preset: "apple"},
		"http is only for loopback":     {Name: "a", Issuer: "http://id.example.com"},
		"without a query":               {Name: "a", Issuer: issuer + "?a=b"},
		"write preset: google":          {Name: "a", Issuer: "https://accounts.google.com"},
		"write preset: microsoft":       {Name: "a", Issuer: "https://login.microsoftonline.com/common/v2.0"},
		"lower-case letters":            {Issuer: issuer},
		"must say who may sign in":      {Preset: "microsoft"},
		"only for the preset microsoft": {Preset: "google", Tenant: "common"},
		"only for the preset google":    {Preset: "github", Domain: "example.com"},
		"must be one domain":            {Preset: "google", Domain: "*"},
		"client_id must be set":         {Preset: "github"},
	} {
		require.ErrorContains(t, s.Check("providers[0]"), want)
	}
	require.NoError(t, idp.Settings{Name: "local", Issuer: "http://[::1]:5556/dex", ClientID: clientID}.Check("providers[0]"))
}
