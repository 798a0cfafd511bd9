package core

import (
	"context"
	"time"

	"holon/transport/contract"
)

// DefaultRecentSignIn is how long after a sign-in the user may make changes with which a thief could take or destroy the account.
const DefaultRecentSignIn = 10 * time.Minute

// requireRecentSignIn fails unless the caller has just signed in, or is a module with a Grant. account is the one to be changed.
func (s *Sessions) requireRecentSignIn(ctx context.Context, account Account) error {
	caller := contract.PrincipalOf(ctx)
	// Gateways accept a token from before the account's first factor for a few more seconds.
	lacksFactor := caller.Subject == account.ID && account.HasSecondFactor() && !caller.HasSecondFactor
	if lacksFactor || !caller.HasSignedInSince(s.now().Add(-s.recentSignIn)) {
		return contract.ErrSignInNotRecent
	}
	return nil
}
