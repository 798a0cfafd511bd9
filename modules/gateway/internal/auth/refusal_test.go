package auth_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules/modulestest"
	"holon/transport/status"
)

// The client sees the kind of problem. The operator also sees the issuer, and the actual and the expected value.
func TestWhyATokenIsRefused(t *testing.T) {
	t.Parallel()
	elsewhere := acme()
	elsewhere.Name, elsewhere.Issuer, elsewhere.AudienceClaim = "cognito", "https://cognito.example", "client_id"
	plain := acme()
	plain.Algorithms = []string{"EdDSA", "RS256"}
	g := newExternalAuthenticator(t, newIDP(returnBody(published(allKeys()...))), (&clock{}).now, plain, elsewhere)
	ok := acmeToken(edKey, start)
	for what, row := range map[string]struct{ token, told, why string }{
		"another audience": {ok.claim("aud", []string{"account", "shop"}).by(edKey), "the token is not for this service",
			`issuer acme: its aud is ["account" "shop"], not "https://holon.example"`},
		"no audience": {ok.claim("aud", nil).claim("client_id", acmeAud).by(edKey), "the token is not for this service",
			`issuer acme: it has no aud, which should be "https://holon.example"; if another claim has it, set the issuer's audience_claim`},
		"another client": {ok.claim("iss", elsewhere.Issuer).claim("client_id", "shop").by(edKey), "the token is not for this service",
			`issuer cognito: its client_id is ["shop"], not "https://holon.example"`},
		"issued ahead": {ok.claim("iat", start.Unix()+75).by(edKey),
			"the token begins in 1m15s: a clock is wrong, here or where it was issued", "issuer acme: its iat is 2026-03-01T12:01:15Z"},
		"begins ahead": {ok.claim("iat", start.Unix()+40).claim("nbf", start.Unix()+75).by(edKey),
			"the token begins in 1m15s: a clock is wrong, here or where it was issued", "issuer acme: its nbf is 2026-03-01T12:01:15Z"},
		"expired": {ok.lasting(-time.Hour, -75*time.Second).by(edKey),
			"the token has expired", "issuer acme: its exp is 2026-03-01T11:58:45Z, 1m15s ago by the clock here"},
		"no end": {ok.claim("exp", nil).by(edKey), "the token does not say when it expires", "issuer acme"},
		"unknown issuer": {ok.claim("iss", acmeIss+"x").by(edKey), "the token is from an unknown issuer",
			`no issuer of gateway.issuers is "https://id.acme.example/x"`},
		"unknown key": {ok.head("kid", "old").by(edKey), "the token is signed by an unknown key",
			`issuer acme: its kid is "old", and the known keys are ["ed-1" "rsa-1"]`},
		"another algorithm": {acmeToken(rsaKey().as("PS256"), start).by(rsaKey().as("PS256")),
			"the token is malformed, was changed, or has a wrong signature", "issuer acme: it is signed with PS256, but only EdDSA, RS256 is accepted"},
		"changed": {segment(ok.by(edKey), 2, flip),
			"the token is malformed, was changed, or has a wrong signature", "issuer acme: token signature is invalid: ed25519: verification error"},
		"no token": {"garbage", "the token is malformed, was changed, or has a wrong signature", "a segment is not a JSON object"},
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			_, err := g.Authenticate(t.Context(), row.token)
			e := modulestest.Refused(t, err, status.Unauthenticated, "")
			require.Equal(t, row.told, e.Message)
			require.EqualError(t, e.Unwrap(), row.why)
		})
	}
}
