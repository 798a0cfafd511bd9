package auth

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"holon/transport/status"
)

// An issuer signs all its tokens with the same keys, and often for the same audience. Most access tokens do not say what they are, so
// the gateway refuses the tokens that say they are something else. The claims nonce, auth_time, sid and azp prove nothing, because the
// access tokens of Keycloak, Cognito or Clerk have them too.

var (
	// purposeClaims name a token's purpose: typ at Keycloak, token_use at Amazon Cognito, and token_type at others.
	purposeClaims = []string{"typ", "token_use", "token_type"}
	// refusedPurposes never authenticate a request. The last is Keycloak's session cookie.
	refusedPurposes = []string{"refresh", "offline", "logout", "serialized-id"}
	// idTokenClaims bind an ID token to the rest of a sign-in's response (OpenID Connect Core, section 3, and FAPI).
	idTokenClaims = []string{"at_hash", "c_hash", "s_hash"}
)

// logoutEvent is the member of the claim events that marks a logout token (OpenID Connect Back-Channel Logout, section 2.4).
const logoutEvent = "http://schemas.openid.net/event/backchannel-logout"

var errNoAccessToken = invalidTokenError("the token is not an access token").
	With(status.DetailHint, "send the access token of the sign-in, not its ID token or refresh token")

// checkPurpose refuses a token whose claims show that it is not meant to authenticate a request.
func (c *claims) checkPurpose(acceptIDTokens bool) error {
	const idTokenRemedy = "if clients have no access token for this program, set the issuer's id_tokens"
	for _, name := range purposeClaims {
		switch purpose := c.purpose(name); {
		case slices.Contains(refusedPurposes, purpose):
			return errNoAccessToken.WithCause(fmt.Errorf("its %s is %s", name, c.raw[name]))
		case purpose == "id" && !acceptIDTokens:
			return errNoAccessToken.WithCause(fmt.Errorf("its %s is %s; %s", name, c.raw[name], idTokenRemedy))
		}
	}
	if c.find("events."+logoutEvent) != nil {
		return errNoAccessToken.WithCause(fmt.Errorf("it has the event %s", logoutEvent))
	}
	for _, name := range idTokenClaims {
		if c.raw[name] != nil && !acceptIDTokens {
			return errNoAccessToken.WithCause(fmt.Errorf("it has the claim %s of an ID token; %s", name, idTokenRemedy))
		}
	}
	return nil
}

// purpose returns the value of a claim in one spelling, so that both ID and id_token become id.
func (c *claims) purpose(name string) string {
	var value string
	_ = json.Unmarshal(c.raw[name], &value) // a claim that is missing or no string names no purpose
	return strings.TrimSuffix(strings.ToLower(value), "_token")
}
