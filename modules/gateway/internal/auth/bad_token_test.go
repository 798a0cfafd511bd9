package auth_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/transport/contract"
	"holon/transport/status"
)

// badTokens returns malformed tokens, and well-formed tokens with invalid claims.
func badTokens() map[string]string {
	bad := malformed()
	for what, token := range map[string]tokenBuilder{
		"no algorithm":            validToken().head("alg", nil),
		"algorithm none":          validToken().head("alg", "none"),
		"algorithm None":          validToken().head("alg", "None"),
		"algorithm HS256":         validToken().head("alg", "HS256"),
		"algorithm RS256":         validToken().head("alg", "RS256"),
		"algorithm ES256":         validToken().head("alg", "ES256"),
		"algorithm in lower case": validToken().head("alg", "eddsa"),
		"algorithm Ed25519":       validToken().head("alg", "Ed25519"),
		"algorithms":              validToken().head("alg", []string{"EdDSA"}),
		"no key id":               validToken().head("kid", nil),
		"empty key id":            validToken().head("kid", ""),
		"unknown key id":          validToken().head("kid", "key-2"),
		"key id a path":           validToken().head("kid", "../keys.json"),
		"key id a number":         validToken().head("kid", 1),
		"key id a list":           validToken().head("kid", []string{userKey.id}),
		"key id in capitals only": validToken().head("kid", nil).head("KID", userKey.id),
		"critical extensions":     validToken().head("crit", []string{"exp"}),
		"no critical extensions":  validToken().head("crit", []string{}),
		"no issuer":               validToken().claim("iss", nil),
		"another issuer":          validToken().claim("iss", "holon.example.com"),
		"issuer in capitals":      validToken().claim("iss", "Holon"),
		"issuer a list":           validToken().claim("iss", []string{"holon"}),
		"no audience":             validToken().claim("aud", nil),
		"another audience":        validToken().claim("aud", "shop"),
		"other audiences":         validToken().claim("aud", []string{"shop", "holon.example.com"}),
		"empty audience":          validToken().claim("aud", []string{}),
		"audience a number":       validToken().claim("aud", 1),
		"no subject":              validToken().claim("sub", nil),
		"empty subject":           validToken().claim("sub", ""),
		"subject a number":        validToken().claim("sub", 1),
		"subject only in capital": validToken().claim("sub", nil).claim("Sub", "ada"),
		"roles a text":            validToken().claim("roles", "admin"),
		"no expiry":               validToken().claim("exp", nil),
		"expiry a word":           validToken().claim("exp", "never"),
		"expiry before its issue": validToken().lasting(0, -time.Hour),
		"expiry beyond all time":  validToken().claim("exp", 1e300),
		"expiry below all time":   validToken().claim("exp", -1e300),
		"no time of issue":        validToken().claim("iat", nil),
		"issued too far ahead":    validToken().lasting(31*time.Second, time.Hour),
		"issued before all time":  validToken().claim("iat", -1e300),
		"not before too far":      validToken().claim("nbf", start.Add(31*time.Second).Unix()),
		"good for too long":       validToken().lasting(0, 24*time.Hour+time.Second),
		"good for years":          validToken().lasting(0, 20*365*24*time.Hour),
	} {
		bad[what] = token.signed()
	}
	return bad
}

func TestBadTokens(t *testing.T) {
	t.Parallel()
	g, _ := newAuthenticator(t)
	_, err := g.Authenticate(t.Context(), validToken().signed())
	require.NoError(t, err, "the token that all others are made of")
	for what, token := range badTokens() {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			require.NotEqual(t, validToken().signed(), token, "the row changes nothing")
			for range 2 {
				p, err := g.Authenticate(t.Context(), token)
				e := modulestest.Refused(t, err, status.Unauthenticated, "")
				require.Contains(t, []string{"invalid_token", "token_expired"}, e.Name())
				require.Equal(t, contract.Principal{}, p)
			}
		})
	}
}

func TestExpiredToken(t *testing.T) {
	t.Parallel()
	g, _ := newAuthenticator(t)
	for what, token := range map[string]tokenBuilder{
		"at the leeway's end": validToken().lasting(-time.Hour, -30*time.Second),
		"long ago":            validToken().lasting(-48*time.Hour, -47*time.Hour),
		"at once":             validToken().lasting(-time.Hour, -time.Hour),
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			_, err := g.Authenticate(t.Context(), token.signed())
			e := modulestest.Refused(t, err, status.Unauthenticated, "token_expired")
			require.Contains(t, e.Details[status.DetailHint], "sign in again")
		})
	}
}
