package core

import (
	"context"
	"errors"
	"strings"
	"time"

	"holon/transport/status"
)

const (
	// signInTokenTTL is how long a user has for the second step of a sign-in.
	signInTokenTTL = 10 * time.Minute
	// signInTokenPurpose is the purpose of the tickets that are sign-in tokens.
	signInTokenPurpose = "second step"
)

// A sign-in that lacks a factor fails. It does not succeed with a special reply, which a caller of Login could mistake for a sign-in.
var (
	errFactorRequired = status.New(status.Unauthenticated, "second_factor_required", "this account needs a second factor to sign in").
				With(status.DetailHint, "send the sign_in_token with a code to POST /sessions/second-factor, or use a passkey")
	errFactorSetupRequired = status.New(status.Unauthenticated, "second_factor_setup_required", "this service requires a second factor").
				With(status.DetailHint, "send the sign_in_token to POST /users/me/factors/challenge to set one up")
)

// pendingSignIn is the content of a sign-in token: the holder has passed the first step for this account.
type pendingSignIn struct {
	AccountID string `json:"sub"`
	// RevocationSeq is that of the newest revocation at the first step. Whatever ends all sessions of the account ends the token too.
	RevocationSeq int64 `json:"rev"`
	// DeviceToken is the token that the client has earned with its password. The client gets it with the session.
	DeviceToken string `json:"dev,omitempty"`
}

// checkSecondFactor fails if the account may not have a session on the strength of a sign-in with or without a second factor.
func (s *Sessions) checkSecondFactor(account Account, wasShown bool) error {
	switch {
	case account.HasSecondFactor() && !wasShown:
		return errFactorRequired
	case !account.HasSecondFactor() && s.policy.RequireSecondFactor:
		return errFactorSetupRequired
	}
	return nil
}

// withSignInToken adds what the client needs for the second step to an error of checkSecondFactor. It returns other errors unchanged.
func (s *Sessions) withSignInToken(ctx context.Context, err error, first unsignedToken, deviceToken string) error {
	if !errors.Is(err, errFactorRequired) && !errors.Is(err, errFactorSetupRequired) {
		return err
	}
	pending := pendingSignIn{AccountID: first.account.ID, RevocationSeq: first.revocationSeq, DeviceToken: deviceToken}
	token, sealErr := s.tickets.Seal(ctx, signInTokenPurpose, pending, signInTokenTTL)
	if sealErr != nil {
		return sealErr
	}
	return status.From(err).With(status.DetailSignInToken, token).With(status.DetailFactors, strings.Join(first.account.Factors, " "))
}

// openSignInToken returns the content of a sign-in token. Call checkSignInToken before you rely on it.
func (s *Sessions) openSignInToken(ctx context.Context, token string) (pending pendingSignIn, err error) {
	err = s.tickets.Open(ctx, signInTokenPurpose, token, &pending)
	return pending, err
}

// checkSignInToken returns the account of an opened token. It fails if the token has been used, or if the account's sessions have ended.
func checkSignInToken(ctx context.Context, db AccountTables, token string, pending pendingSignIn) (Account, error) {
	wasUsed, err := db.Tickets.Contains(ctx, ticketDigest(token))
	if err != nil {
		return Account{}, err
	}
	revokedAt, err := lastRevocationOfAccount(ctx, db.Revocations, pending.AccountID)
	if err != nil {
		return Account{}, err
	}
	account, err := db.Accounts.ByID(ctx, pending.AccountID)
	if wasUsed || revokedAt > pending.RevocationSeq || errors.Is(err, ErrNotFound) {
		return Account{}, ErrInvalidTicket
	}
	return account, err
}

// lastRevocationOfAccount returns the sequence number of the newest revocation that has ended all sessions of an account, or 0.
func lastRevocationOfAccount(ctx context.Context, rows RevocationRows, id string) (seq int64, err error) {
	for _, userID := range []string{id, ""} { // "" stands for everybody
		last, err := rows.LastForSession(ctx, userID, "")
		if err != nil && !errors.Is(err, ErrNotFound) {
			return 0, err
		}
		seq = max(seq, last.Seq)
	}
	return seq, nil
}
