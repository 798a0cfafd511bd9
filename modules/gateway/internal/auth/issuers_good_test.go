package auth_test

import (
	"context"
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/transport/contract"
)

func TestGoodTokensOfAnOutsideIssuer(t *testing.T) {
	t.Parallel()
	c := &clock{}
	g := newExternalAuthenticator(t, newIDP(returnBody(published(allKeys()...))), c.now)
	ada := contract.Principal{Subject: "acme|ada"}
	roles := func(names ...string) contract.Principal {
		return contract.Principal{Subject: "acme|ada", Roles: names}
	}
	scopes := func(names ...string) contract.Principal {
		return contract.Principal{Subject: "acme|ada", Scopes: names}
	}
	ok := acmeToken(edKey, start)
	for what, row := range map[string]struct {
		token string
		want  contract.Principal
	}{
		"EdDSA":                  {ok.by(edKey), ada},
		"ES256":                  {acmeToken(ecKey(), start).by(ecKey()), ada},
		"ES384":                  {acmeToken(ec3Key(), start).by(ec3Key()), ada},
		"RS256":                  {acmeToken(rsaKey(), start).by(rsaKey()), ada},
		"PS256 by the same key":  {acmeToken(rsaKey().as("PS256"), start).by(rsaKey().as("PS256")), ada},
		"no type":                {ok.head("typ", nil).by(edKey), ada},
		"access token":           {ok.head("typ", "at+JWT").by(edKey), ada},
		"access token in full":   {ok.head("typ", "application/at+jwt").by(edKey), ada},
		"other headers":          {ok.head("x5t", "AAAA").head("cty", "x").by(edKey), ada},
		"audience as a list":     {ok.claim("aud", []string{"shop", acmeAud}).by(edKey), ada},
		"times with a fraction":  {ok.claim("exp", json.RawMessage("1772370000.0")).claim("iat", json.RawMessage("1772366400.25")).by(edKey), ada},
		"times with an exponent": {ok.claim("exp", json.RawMessage("1.77237e9")).claim("iat", json.RawMessage("1.7723664E+9")).by(edKey), ada},
		"keys named in the header": {ok.head("jku", "https://id.acme.example/keys").head("x5u", "https://id.acme.example/cert").
			head("jwk", edSigner("x").jwk()).head("x5c", []string{"AAAA"}).by(edKey), ada},
		"roles as keys":               {ok.claim("roles", object{"admin": object{"41": "shop.example"}, "root": true}).by(edKey), roles("admin")},
		"roles as keys in a list":     {ok.claim("roles", []any{object{"clerk": true}, object{"admin": []string{"41"}}}).by(edKey), roles("admin", "clerk")},
		"keys that grant nothing":     {ok.claim("roles", []any{object{"admin": false, "clerk": object{}}, object{"admin": "no"}}).by(edKey), ada},
		"no key id, and one key fits": {ok.head("kid", nil).by(edKey), ada},
		"many roles of many clients":  {ok.claim("resource_access", strings.Repeat("x", 10<<10)).by(edKey), ada},
		"without time of issue":       {ok.claim("iat", nil).by(edKey), ada},
		"as long as any may be":       {ok.lasting(0, 24*time.Hour).by(edKey), ada},
		"as long, without issue":      {ok.lasting(0, 24*time.Hour).claim("iat", nil).by(edKey), ada},
		"as long, by a clock ahead":   {ok.lasting(0, 24*time.Hour+30*time.Second).claim("iat", nil).by(edKey), ada},
		"the issuer's clock is ahead": {ok.lasting(30*time.Second, time.Hour).by(edKey), ada},
		"expired, within the leeway":  {ok.lasting(-time.Hour, -29*time.Second).by(edKey), ada},
		"not before, within leeway":   {ok.claim("nbf", start.Unix()+30).by(edKey), ada},
		"a subject as they are": {ok.claim("sub", "system:serviceaccount:a/b@c d~").by(edKey),
			contract.Principal{Subject: "acme|system:serviceaccount:a/b@c d~"}},
		"a subject of Auth0":      {ok.claim("sub", "auth0|7").by(edKey), contract.Principal{Subject: "acme|auth0|7"}},
		"a long subject":          {ok.claim("sub", strings.Repeat("a", 255)).by(edKey), contract.Principal{Subject: "acme|" + strings.Repeat("a", 255)}},
		"claims nobody reads":     {ok.claim("Roles", []string{"admin"}).claim("groups", 7).claim("act", object{"sub": "eve"}).by(edKey), ada},
		"roles, as far as listed": {ok.claim("roles", []string{"root", "clerk", "x", "clerk", "Admin"}).by(edKey), roles("clerk")},
		"all roles":               {ok.claim("roles", []string{"clerk", "admin"}).by(edKey), roles("admin", "clerk")},
		"one role":                {ok.claim("roles", "admin").by(edKey), roles("admin")},
		"roles in one text":       {ok.claim("roles", "admin clerk").by(edKey), ada},
		"no roles":                {ok.claim("roles", []string{}).by(edKey), ada},
		"scopes in one text":      {ok.claim("scope", "openid module:order  route:list-*").by(edKey), scopes("openid", "module:order", "route:list-*")},
		"scopes as a list":        {ok.claim("scope", []string{"a", "https://x/y"}).by(edKey), scopes("a", "https://x/y")},
		"no scopes":               {ok.claim("scope", "").by(edKey), ada},
		"scopes of another claim": {ok.claim("scp", "x").by(edKey), ada},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			for range 2 { // the second time out of the cache
				p, err := g.Authenticate(t.Context(), row.token)
				require.NoError(t, err)
				require.Equal(t, row.want, p)
			}
		})
	}
}

func TestClaimsAreNamedByTheOperator(t *testing.T) {
	t.Parallel()
	i := acme()
	i.RolesClaim, i.ScopesClaim, i.Roles = "https://acme.example/roles", "scp", []string{"clerk"}
	g := newExternalAuthenticator(t, newIDP(returnBody(published(edKey))), (&clock{}).now, i)
	p, err := g.Authenticate(t.Context(), acmeToken(edKey, start).claim(i.RolesClaim, []string{"admin", "clerk"}).
		claim("roles", []string{"admin"}).claim("scp", []string{"a"}).claim("scope", "b").by(edKey))
	require.NoError(t, err)
	require.Equal(t, contract.Principal{Subject: "acme|ada", Roles: []string{"clerk"}, Scopes: []string{"a"}}, p)
}

// Claims may be nested, as in Keycloak. An exact name takes precedence over a path, and a path through a non-object finds nothing.
func TestClaimsInsideOthers(t *testing.T) {
	t.Parallel()
	i := acme()
	i.RolesClaim, i.ScopesClaim, i.Roles = "realm_access.roles", "a.b.c", []string{"clerk", "admin"}
	g := newExternalAuthenticator(t, newIDP(returnBody(published(edKey))), (&clock{}).now, i)
	clerk := object{"roles": []string{"clerk"}}
	for what, row := range map[string]struct {
		token tokenBuilder
		want  contract.Principal
	}{
		"inside":            {acmeToken(edKey, start).claim("realm_access", clerk), contract.Principal{Subject: "acme|ada", Roles: []string{"clerk"}}},
		"deeper":            {acmeToken(edKey, start).claim("a", object{"b": object{"c": "x y"}}), contract.Principal{Subject: "acme|ada", Scopes: []string{"x", "y"}}},
		"by its own name":   {acmeToken(edKey, start).claim("realm_access", clerk).claim("realm_access.roles", "admin"), contract.Principal{Subject: "acme|ada", Roles: []string{"admin"}}},
		"not there":         {acmeToken(edKey, start).claim("roles", "admin"), contract.Principal{Subject: "acme|ada"}},
		"nothing is inside": {acmeToken(edKey, start).claim("realm_access", "roles"), contract.Principal{Subject: "acme|ada"}},
		"null":              {acmeToken(edKey, start).claim("realm_access", nil), contract.Principal{Subject: "acme|ada"}},
	} {
		p, err := g.Authenticate(t.Context(), row.token.by(edKey))
		require.NoError(t, err, what)
		require.Equal(t, row.want, p, what)
	}
}

// If the issuer's settings list no roles, the roles claim is not read at all.
func TestNoRolesUnlessListed(t *testing.T) {
	t.Parallel()
	i := acme()
	i.Roles = nil
	g := newExternalAuthenticator(t, newIDP(returnBody(published(edKey))), (&clock{}).now, i)
	for _, roles := range []any{"admin", []string{"admin"}, 7, object{}} {
		p, err := g.Authenticate(t.Context(), acmeToken(edKey, start).claim("roles", roles).by(edKey))
		require.NoError(t, err)
		require.Equal(t, contract.Principal{Subject: "acme|ada"}, p)
	}
}

// Two external issuers and the user module use the same key ID, and each token is verified with its own issuer's key.
func TestIssuersSideBySide(t *testing.T) {
	t.Parallel()
	beta := acme()
	beta.Name, beta.Issuer, beta.JWKS, beta.Roles = "beta", "https://beta.example", "https://beta.example/keys", nil
	betaKey := edSigner("beta").named(userKey.id)
	acmeKey := edKey.named(userKey.id)
	server := newIDP(nil)
	server.respondWith(func(_ context.Context, url string) ([]byte, error) {
		if url == beta.JWKS {
			return published(betaKey), nil
		}
		return published(acmeKey), nil
	})
	g := newExternalAuthenticator(t, server, (&clock{}).now, acme(), beta)
	for want, token := range map[string]string{
		"ada":      validToken().signed(),
		"acme|ada": acmeToken(acmeKey, start).by(acmeKey),
		"beta|ada": acmeToken(betaKey, start).claim("iss", beta.Issuer).by(betaKey),
	} {
		p, err := g.Authenticate(t.Context(), token)
		require.NoError(t, err)
		require.Equal(t, want, p.Subject)
	}
	for _, token := range []string{
		acmeToken(betaKey, start).by(betaKey), acmeToken(acmeKey, start).claim("iss", beta.Issuer).by(acmeKey),
		acmeToken(acmeKey, start).claim("iss", "holon").claim("aud", "holon").by(acmeKey), validToken().claim("iss", acmeIss).claim("aud", acmeAud).signed(),
	} {
		_, err := g.Authenticate(t.Context(), token)
		require.ErrorContains(t, err, "invalid_token")
	}
}

// Some issuers write access tokens without aud. The audience is then checked in another claim.
func TestAudienceOfAnotherClaim(t *testing.T) {
	t.Parallel()
	i := acme()
	i.AudienceClaim = "client_id"
	g := newExternalAuthenticator(t, newIDP(returnBody(published(edKey))), (&clock{}).now, i)
	ok := acmeToken(edKey, start).claim("aud", nil)
	p, err := g.Authenticate(t.Context(), ok.claim("client_id", acmeAud).by(edKey))
	require.NoError(t, err)
	require.Equal(t, "acme|ada", p.Subject)
	for _, other := range []tokenBuilder{ok, ok.claim("client_id", "shop"), ok.claim("aud", acmeAud)} {
		_, err = g.Authenticate(t.Context(), other.by(edKey))
		require.Error(t, err)
	}
}

// The error for a token from the future states how far the clocks differ.
func TestClockThatIsWrong(t *testing.T) {
	t.Parallel()
	g := newExternalAuthenticator(t, newIDP(returnBody(published(edKey))), (&clock{}).now)
	for _, name := range []string{"iat", "nbf"} {
		_, err := g.Authenticate(t.Context(), acmeToken(edKey, start).claim(name, start.Unix()+75).by(edKey))
		require.ErrorContains(t, err, "begins in 1m15s: a clock is wrong", name)
	}
}

// Roles are found under a Keycloak client whose name contains a dot.
func TestRolesOfAClientWithADot(t *testing.T) {
	t.Parallel()
	i := acme()
	i.RolesClaim, i.Roles = "resource_access.shop.example.com.roles", []string{"clerk"}
	g := newExternalAuthenticator(t, newIDP(returnBody(published(edKey))), (&clock{}).now, i)
	access := object{"shop": object{"roles": "x"}, "shop.example.com": object{"roles": []string{"clerk", "root"}}}
	p, err := g.Authenticate(t.Context(), acmeToken(edKey, start).claim("resource_access", access).by(edKey))
	require.NoError(t, err)
	require.Equal(t, []string{"clerk"}, p.Roles)
}
