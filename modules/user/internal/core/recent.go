package core

import (
	"context"
	"time"

	"holon/transport/contract"
)

// DefaultRecentSignIn is how long after a sign-in the user may make changes with which a thief could take or destroy the account.
const DefaultRecentSignIn = 10 * time.Minute

// revocationDelay is twice the time for which gateways may accept a revoked token.
const revocationDelay = 10 * time.Second

// requireRecentSignIn fails unless the caller has just signed in, or is a module with a Grant. account is the one to be changed.
//
// A thief who has just been signed out must not use the token's last seconds. The principal does not name its session, so for that
// time any revocation of the caller's tokens outdates the earlier sign-ins.
func (s *Sessions) requireRecentSignIn(ctx context.Context, db AccountTables, account Account) error {
	caller := contract.PrincipalOf(ctx)
	seq, err := db.Revocations.LastSeqForUser(ctx, caller.Subject)
	if err != nil {
		return err
	}
	since := s.now().Add(-s.recentSignIn)
	if revokedAt := time.UnixMicro(seq); s.now().Sub(revokedAt) < revocationDelay {
		since = revokedAt.Truncate(time.Second) // a token has the time of its sign-in in seconds
	}
	lacksFactor := caller.Subject == account.ID && account.HasSecondFactor() && !caller.HasSecondFactor
	if lacksFactor || !caller.HasSignedInSince(since) {
		return contract.ErrSignInNotRecent
	}
	return nil
}
