package core

import (
	"context"
	"crypto/hmac"
	"errors"
	"time"
	"uuid"

	"golang.org/x/text/unicode/norm"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// SignIn is what a client has proven about an account.
type SignIn struct {
	AccountID string
	// Token is the sign-in token that this sign-in completes and uses up. It is empty for a first step.
	Token           string
	HasSecondFactor bool
	Client          string
	// Replaces is as in user.LoginRequest.
	Replaces string
	// Check may be nil. It runs in the transaction that stores the session, and may write. Its error rolls everything back.
	Check func(ctx context.Context, a Account) error
}

// Login opens a session for an email address and its password. An unknown address and a wrong password give the same error after the
// same time, so that a caller cannot find out which addresses have an account. After too many wrong attempts, the caller has to wait.
func (s *Sessions) Login(ctx context.Context, req user.LoginRequest) (session user.Session, err error) {
	verified, err := s.auth.verifyByEmail(ctx, req)
	if err == nil {
		err = s.checkEmailAtSignIn(ctx, verified.Account, req.Email)
	}
	if err == nil {
		in := SignIn{AccountID: verified.ID, Client: req.Client, Replaces: req.Replaces}
		session, err = s.signIn(ctx, in, verified.checkPasswordUnchanged, verified.device.newToken(verified.Account, s.now()))
	}
	if errors.Is(err, errWrongPassword) || errors.Is(err, ErrNotFound) {
		err = status.New(status.Unauthenticated, "wrong_credentials", "the e-mail address or the password is wrong")
	}
	return session, err
}

// checkEmailAtSignIn handles the account's email address after a sign-in with the correct password. It records that the owner has
// entered this address, which allows password reset links to it. It then fails if the settings require a verified address and the
// address is not verified.
func (s *Sessions) checkEmailAtSignIn(ctx context.Context, account Account, typedEmail string) error {
	// A thief may have set a lookalike of the owner's address, which the owner must not confirm unawares. Earlier releases also stored
	// lookalikes that NFC hides, such as the Kelvin sign in place of K.
	if account.EmailUnconfirmed && IsSameMailbox(typedEmail, account.Email) && (typedEmail == account.Email || norm.NFC.IsNormalString(account.Email)) {
		err := s.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
			current, err := db.Accounts.ByID(ctx, account.ID)
			if err != nil || current.Email != account.Email {
				return err
			}
			current.EmailUnconfirmed = false
			return db.Accounts.Save(ctx, current)
		})
		if err != nil && status.CodeOf(err) != status.StorageFull { // users must be able to sign in on a full disk
			return err
		}
	}
	return s.requireVerifiedEmail(account)
}

func (s *Sessions) requireVerifiedEmail(account Account) error {
	if s.policy.RequireVerified && !account.EmailVerified {
		return status.New(status.PermissionDenied, "email_not_verified", "the email address of this account is not verified").
			With(status.DetailHint, "open the link in the verification mail, or ask for a new one")
	}
	return nil
}

// IssueSession opens a session without a password, for a module that has identified the user itself.
func (s *Sessions) IssueSession(ctx context.Context, req user.IssueSessionRequest) (user.Session, error) {
	if !contract.PrincipalOf(ctx).Module() {
		return user.Session{}, status.New(status.PermissionDenied, "", "only a module that was granted user.IssueSession may issue a session")
	}
	session, err := s.signIn(ctx, SignIn{AccountID: req.ID, Client: req.Client}, func(Account) error { return nil }, "")
	return session, ToStatusError(err)
}

// signIn opens a session if checkAccount accepts the account. deviceToken is the token that the client has earned in this step, if any.
//
// On a full disk, the user gets an access token without a session, so that users can still read and admins can still free space.
func (s *Sessions) signIn(ctx context.Context, in SignIn, checkAccount func(Account) error, deviceToken string) (user.Session, error) {
	var first pendingSignIn
	if in.Token != "" {
		var err error
		if first, err = s.openSignInToken(ctx, in.Token); err != nil {
			return user.Session{}, err
		}
		deviceToken = first.DeviceToken
	}
	var pending unsignedToken
	admit := func(ctx context.Context, db AccountTables) (err error) {
		if pending, err = s.prepareAccessToken(ctx, db, in.AccountID); err != nil {
			return err
		}
		if err := checkAccount(pending.account); err != nil {
			return err
		}
		return s.useProof(ctx, db, pending.account, in, first)
	}
	err := s.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		if err := admit(ctx, db); err != nil {
			return err
		}
		if pending.account.Unused {
			if err := db.Accounts.Save(ctx, pending.account); err != nil {
				return err
			}
		}
		if err := s.endReplacedSession(ctx, db, in); err != nil {
			return err
		}
		return s.openSession(ctx, db, &pending, in.Client)
	})
	switch {
	case status.CodeOf(err) != status.StorageFull:
	case in.Token == "" && in.Check == nil:
		err = s.store.View(ctx, admit)
	default: // a code must work once on a full disk too
		err = s.store.UpdateToFreeSpace(ctx, admit)
	}
	if err != nil {
		return user.Session{}, s.withSignInToken(ctx, err, pending, deviceToken)
	}
	session, err := pending.sign()
	session.DeviceToken = deviceToken
	return session, err
}

// useProof decides whether a sign-in suffices for the account, and uses up what works only once. Each new session has passed it. first is
// the content of in.Token.
func (s *Sessions) useProof(ctx context.Context, db AccountTables, account Account, in SignIn, first pendingSignIn) error {
	if in.Token != "" {
		if first.AccountID != account.ID {
			return ErrInvalidTicket
		}
		if _, err := checkSignInToken(ctx, db, in.Token, first); err != nil {
			return err
		}
		if err := s.tickets.Use(ctx, in.Token); err != nil {
			return err
		}
	}
	if in.Check != nil {
		if err := in.Check(ctx, account); err != nil {
			return err
		}
	}
	return s.checkSecondFactor(account, in.HasSecondFactor)
}

// endReplacedSession ends the session that the client has had with this account until now, if it has named one.
func (s *Sessions) endReplacedSession(ctx context.Context, db AccountTables, in SignIn) error {
	token, ok := parseRefreshToken(in.Replaces)
	if !ok {
		return nil
	}
	switch session, err := readOwnSession(ctx, db.Sessions, in.AccountID, token.session.String()); {
	case errors.Is(err, ErrNotFound):
		return nil
	case err != nil || !hmac.Equal(session.Family, hashSecret(token.family)):
		return err
	default:
		return s.endSession(ctx, db, session)
	}
}

// replaceAllSessions ends all sessions of an account, and opens a new one for the caller who has changed the account's credentials.
func (s *Sessions) replaceAllSessions(ctx context.Context, db AccountTables, userID string, in SignIn) (*unsignedToken, error) {
	if err := s.endAllSessions(ctx, db, userID, ""); err != nil {
		return nil, err
	}
	pending, err := s.prepareAccessToken(ctx, db, userID)
	if err != nil {
		return nil, err
	}
	if err := s.useProof(ctx, db, pending.account, in, pendingSignIn{}); err != nil {
		return nil, err
	}
	return &pending, s.openSession(ctx, db, &pending, in.Client)
}

// prepareAccessToken reads everything that is needed to sign an access token for the account. It fails for a suspended account.
//
// Outside of a transaction, the order of the reads matters: the last revocation must be read before the account. If the account loses
// a role between the two reads, the revocation of that role is then newer than the token, and applies to it.
func (s *Sessions) prepareAccessToken(ctx context.Context, db AccountTables, userID string) (pending unsignedToken, err error) {
	if pending.key, err = currentSigningKey(ctx, db.SigningKeys); err != nil {
		return pending, err
	}
	if pending.revocationSeq, err = db.Revocations.LastSeq(ctx); err != nil {
		return pending, err
	}
	pending.issuedAt = s.now()
	pending.signedInAt = pending.issuedAt
	pending.expiresAt = pending.issuedAt.Add(s.tokenTTL)
	if pending.account, err = db.Accounts.ByID(ctx, userID); err == nil && pending.account.Suspended {
		err = errSuspended
	}
	return pending, err
}

// openSession stores a new session. It adds the session's ID and refresh token to pending, the data for the reply to the client.
func (s *Sessions) openSession(ctx context.Context, db AccountTables, pending *unsignedToken, client string) error {
	if err := s.pruneSessions(ctx, db, pending.account.ID, pending.issuedAt); err != nil {
		return err
	}
	id := uuid.NewV7()
	token := newRefreshToken(id)
	session := Session{
		ID: id.String(), CreatedAt: pending.issuedAt, UserID: pending.account.ID,
		Family: hashSecret(token.family), Secret: hashSecret(token.secret), Salt: signInSalt,
	}
	s.markSessionUsed(&session, pending.issuedAt, client)
	return s.saveSession(ctx, db, pending, session, token)
}

// pruneSessions removes expired sessions. If the account has reached user.MaxSessions, it also expires the least recently used ones.
// Their access tokens stay valid, so that a script that signs in for every request does not lock out the account's other clients.
func (s *Sessions) pruneSessions(ctx context.Context, db AccountTables, userID string, now time.Time) error {
	if err := db.Sessions.RemoveExpired(ctx, now.Add(-expiryMargin)); err != nil {
		return err
	}
	open, err := db.Sessions.ListByUser(ctx, userID, now)
	if err != nil {
		return err
	}
	for _, session := range open[min(len(open), user.MaxSessions-1):] {
		session.ExpiresAt = time.Time{}
		if err := db.Sessions.Put(ctx, session); err != nil {
			return err
		}
	}
	return nil
}

// saveSession stores a session. It adds the session's ID and refresh token to pending, the data for the reply to the client. It also
// shortens the access token's lifetime if the token would outlive the session.
func (s *Sessions) saveSession(ctx context.Context, db AccountTables, pending *unsignedToken, session Session, token refreshToken) error {
	pending.sessionID, pending.refreshToken, pending.expiresAt = session.ID, token.encode(), earlierTime(pending.expiresAt, s.effectiveExpiry(session))
	pending.signedInAt = session.CreatedAt
	session.TokenUntil = laterTime(session.TokenUntil, pending.expiresAt)
	return db.Sessions.Put(ctx, session)
}
