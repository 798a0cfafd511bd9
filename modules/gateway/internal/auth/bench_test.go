package auth_test

import (
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
	"holon/modules/user"
)

// BenchmarkAuthenticate measures the cost of cached tokens and API keys, and of the first use of a token.
func BenchmarkAuthenticate(b *testing.B) {
	now := time.Now()
	is := startForTest(b, newIssuers(b, returnBody(published(allKeys()...)), b.TempDir(), time.Now, acme()))
	own := startForTest(b, auth.NewKeyring(newKeySource(returnKeys(userKey)), b.TempDir()+"/keys.json", keyRefreshInterval, discard, time.Now))
	programs := startForTest(b, auth.NewAPIKeys(auth.APIKeysParams{Users: newKeyChecker(1), CacheSize: 100, MaxChecks: 8, Log: discard, Now: time.Now}))
	list := &revocationList{}
	for i := range 10_000 { // all of them after the token, which is the slow case
		list.add(user.Revocation{Seq: now.UnixMicro() + 1 + int64(i), User: "other", Session: strconv.Itoa(i)})
	}
	revocations := startForTest(b, auth.NewRevocations(auth.RevocationsParams{
		List: list.list, Keys: own, Path: b.TempDir() + "/revocations.jsonl", Log: discard, Now: time.Now}))
	scopes := []string{"openid", "module:order", "module:user"}
	tokens := []struct{ what, token string }{
		{"own", validToken().lastingFrom(now, time.Hour).signed()},
		{"EdDSA", acmeToken(edKey, now).claim("scope", scopes).by(edKey)},
		{"ES256", acmeToken(ecKey(), now).claim("scope", scopes).by(ecKey())},
		{"ES384", acmeToken(ec3Key(), now).claim("scope", scopes).by(ec3Key())},
		{"RS256", acmeToken(rsaKey(), now).claim("scope", scopes).by(rsaKey())},
		{"key", apiKey(1)},
	}
	for _, row := range tokens {
		b.Run("cached "+row.what, func(b *testing.B) {
			g := auth.New(auth.Params{Keys: own, Issuers: is, APIKeys: programs, Revocations: revocations, CacheSize: 100, Now: time.Now})
			_, err := g.Authenticate(b.Context(), row.token)
			require.NoError(b, err)
			b.ReportAllocs()
			for b.Loop() {
				if _, err := g.Authenticate(b.Context(), row.token); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
	for _, row := range tokens[:5] {
		b.Run("first "+row.what, func(b *testing.B) {
			g := auth.New(auth.Params{Keys: own, Issuers: is, CacheSize: 0, Now: time.Now})
			b.ReportAllocs()
			for b.Loop() {
				g.ClearCache()
				if _, err := g.Authenticate(b.Context(), row.token); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
