package core

import (
	"context"
	"time"

	"holon/transport/contract"
	"holon/transport/status"
)

// DefaultRecentSignIn is how long after a sign-in the user may make changes with which a thief could take or destroy the account.
const DefaultRecentSignIn = 10 * time.Minute

// errNotRecent is no Unauthenticated error, because a client would then refresh or discard its valid token.
var errNotRecent = status.New(status.PermissionDenied, "recent_sign_in_required", "this change needs a recent sign-in").
	With(status.DetailHint, "sign in again, and repeat the request; an API key cannot make this change")

// requireRecentSignIn fails unless the caller has just signed in, or is a module with a Grant. account is the one to be changed.
func (s *Sessions) requireRecentSignIn(ctx context.Context, account Account) error {
	caller := contract.PrincipalOf(ctx)
	if caller.Module() {
		return nil
	}
	// Gateways accept a token from before the account's first factor for a few more seconds.
	lacksFactor := caller.Subject == account.ID && account.HasSecondFactor() && !caller.HasSecondFactor
	if caller.Key != "" || lacksFactor || s.now().Sub(caller.SignedInAt) > s.recentSignIn {
		return errNotRecent
	}
	return nil
}
