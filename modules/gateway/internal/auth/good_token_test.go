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

// A claim about the sign-in that is not of the standard's form says nothing, and leaves the token valid.
func TestClaimsAboutTheSignIn(t *testing.T) {
	t.Parallel()
	own, c := newAuthenticator(t)
	external := newExternalAuthenticator(t, newIDP(returnBody(published(edKey))), c.now)
	earlier := start.Add(-time.Hour).UTC()
	for what, row := range map[string]struct {
		authTime, amr   any
		signedInAt      time.Time
		hasSecondFactor bool
	}{
		"both":                        {earlier.Unix(), []string{"pwd", "mfa"}, earlier, true},
		"a fraction, and two methods": {float64(earlier.Unix()) + 0.5, []string{"pwd", "otp", "MFA"}, earlier, false},
		"within the leeway":           {start.Unix() + 30, nil, start.Add(30 * time.Second).UTC(), false},
		"in the future":               {start.Unix() + 31, []string{"mfa"}, time.Time{}, true},
		"texts":                       {"1772366400", "mfa", time.Time{}, false},
		"zero, and objects":           {0, []any{"mfa", object{"method": "mfa"}}, time.Time{}, false},
	} {
		for g, token := range map[*auth.Authenticator]string{
			own:      validToken().claim("auth_time", row.authTime).claim("amr", row.amr).signed(),
			external: acmeToken(edKey, start).claim("auth_time", row.authTime).claim("amr", row.amr).by(edKey),
		} {
			p, err := g.Authenticate(t.Context(), token)
			require.NoError(t, err, what)
			require.Equal(t, row.signedInAt, p.SignedInAt, what)
			require.Equal(t, row.hasSecondFactor, p.HasSecondFactor, what)
		}
	}
}
