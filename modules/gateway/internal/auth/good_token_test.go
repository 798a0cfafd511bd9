package auth_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/gateway/internal/auth"
	"holon/transport/contract"
)

// newAuthenticator returns an Authenticator that has userKey, with a clock set to start.
func newAuthenticator(t *testing.T) (*auth.Authenticator, *clock) {
	t.Helper()
	c := &clock{}
	ring, _ := newKeyring(t, newKeySource(returnKeys(userKey)), c.now)
	return auth.NewUserTokenAuthenticator(started(t, ring), 100, c.now), c
}

func TestGoodTokens(t *testing.T) {
	t.Parallel()
	g, _ := newAuthenticator(t)
	ada := contract.Principal{Subject: "ada"}
	for _, row := range []struct {
		what  string
		token tokenBuilder
		want  contract.Principal
	}{
		{"plain", validToken(), ada},
		{"with roles", validToken().claim("roles", []string{"admin", "x"}), contract.Principal{Subject: "ada", Roles: []string{"admin", "x"}}},
		{"audience as a text", validToken().claim("aud", "holon"), ada},
		{"audience among others", validToken().claim("aud", []string{"shop", "holon"}), ada},
		{"without type or id", validToken().head("typ", nil).claim("jti", nil), ada},
		{"with claims nobody reads", validToken().claim("name", "Ada").claim("Name", "x").claim("azp", object{"sub": "eve"}), ada},
		{"not before, and it is after", validToken().claim("nbf", start.Unix()), ada},
		{"not before, within the leeway", validToken().claim("nbf", start.Add(30*time.Second).Unix()), ada},
		{"issued in the future, within the leeway", validToken().lasting(30*time.Second, time.Hour), ada},
		{"expired, within the leeway", validToken().lasting(-time.Hour, -29*time.Second), ada},
		{"as long as any may be", validToken().lasting(0, 24*time.Hour), ada},
	} {
		t.Run(row.what, func(t *testing.T) {
			t.Parallel()
			for range 2 { // the second time out of the cache
				p, err := g.Authenticate(t.Context(), row.token.signed())
				require.NoError(t, err)
				require.Equal(t, row.want, p)
			}
		})
	}
}
