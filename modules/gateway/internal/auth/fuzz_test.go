package auth_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
	"holon/transport/contract"
)

// FuzzAuthenticate passes any text as a token. That must not panic, and only tokens signed with the key may pass. It then signs the
// two halves of the text as header and claims: an accepted token's principal must match its claims.
func FuzzAuthenticate(f *testing.F) {
	ring := auth.NewKeyring(newKeySource(returnKeys(userKey)), f.TempDir()+"/keys.json", keyRefreshInterval, discard, (&clock{}).now)
	require.NoError(f, ring.Start(f.Context()))
	f.Cleanup(ring.Stop)
	g := auth.NewUserTokenAuthenticator(ring, 100, (&clock{}).now)

	genuine := validToken().signed()
	f.Add(genuine)
	f.Add(text(validToken().header) + "." + text(validToken().claims))
	f.Add(text(validToken().header) + "." + text(validToken().claim("roles", []string{"admin"}).claims))
	f.Add(text(validToken().header) + `.{"sub":"eve",` + text(validToken().claims)[1:])
	for _, token := range badTokens() {
		f.Add(token)
	}
	f.Fuzz(func(t *testing.T, token string) {
		if _, err := g.Authenticate(t.Context(), token); err == nil {
			require.Equal(t, genuine, token, "only this one was ever signed")
		}
		header, claims, _ := strings.Cut(token, ".")
		p, err := g.Authenticate(t.Context(), sign(header, claims, userKey))
		if err != nil {
			require.Empty(t, p.Subject)
			return
		}
		var said map[string]any
		require.NoError(t, json.Unmarshal([]byte(claims), &said))
		require.Equal(t, said["sub"], p.Subject)
		require.Equal(t, "holon", said["iss"])
		if aud, list := said["aud"].([]any); list {
			require.Contains(t, aud, "holon")
		} else {
			require.Equal(t, "holon", said["aud"])
		}
		require.NotNil(t, said["exp"])
		require.NotNil(t, said["iat"])
	})
}

// FuzzOutside signs the two halves of any text as header and claims, with an external issuer's key. An accepted token's principal must
// match its claims, have the issuer's name as a prefix, and have only listed roles.
func FuzzOutside(f *testing.F) {
	is := startForTest(f, newIssuers(f, returnBody(published(edKey)), f.TempDir(), (&clock{}).now, acme()))
	g := authenticatorFor(f, is, (&clock{}).now)
	ok := acmeToken(edKey, start)
	for _, good := range []tokenBuilder{
		ok, ok.claim("roles", []string{"admin", "root"}), ok.claim("roles", "clerk"), ok.claim("scope", "a b"), ok.claim("scope", []string{"a"}),
	} {
		f.Add(text(good.header) + "." + text(good.claims))
	}
	for _, bad := range []map[string]string{algorithmConfusionTokens(), tokensWithBadClaims(), malformedExternalTokens()} {
		for _, token := range bad {
			header, remainder, _ := strings.Cut(token, ".")
			claims, _, _ := strings.Cut(remainder, ".")
			raw, _ := base64.RawURLEncoding.DecodeString(header)
			body, _ := base64.RawURLEncoding.DecodeString(claims)
			f.Add(string(raw) + "." + string(body))
		}
	}
	f.Fuzz(func(t *testing.T, token string) {
		_, err := g.Authenticate(t.Context(), token)
		require.Error(t, err, "this was never signed")
		header, claims, _ := strings.Cut(token, ".")
		p, err := g.Authenticate(t.Context(), edKey.sign(header, claims))
		if err != nil {
			require.Equal(t, contract.Principal{}, p)
			return
		}
		var said map[string]any
		require.NoError(t, json.Unmarshal([]byte(claims), &said))
		require.Equal(t, acmeIss, said["iss"])
		require.Equal(t, fmt.Sprint("acme|", said["sub"]), p.Subject)
		require.True(t, strings.HasPrefix(p.Subject, "acme|"))
		require.Subset(t, []string{"admin", "clerk"}, p.Roles)
		require.Regexp(t, `^[!#-\[\]-~ ]*$`, strings.Join(p.Scopes, " "))
		require.LessOrEqual(t, said["exp"], float64(start.Add(24*time.Hour+30*time.Second).Unix()))
		require.Empty(t, p.Key)
	})
}
