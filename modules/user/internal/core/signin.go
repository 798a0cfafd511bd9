package core

import (
	"context"
	"errors"
	"time"
	"uuid"

	"golang.org/x/text/unicode/norm"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// Login opens a session for an email address and its password. An unknown address and a wrong password give the same error after the
// same time, so that a caller cannot find out which addresses have an account. After too many wrong attempts, the caller has to wait.
func (s *Sessions) Login(ctx context.Context, req user.LoginRequest) (session user.Session, err error) {
	verified, err := s.auth.verifyByEmail(ctx, req)
	if err == nil {
		err = s.checkEmailAtSignIn(ctx, verified.Account, req.Email)
	}
	if err == nil {
		session, err = s.signIn(ctx, verified.ID, req.Client, verified.checkPasswordUnchanged)
	}
	if err == nil {
		session.DeviceToken = verified.device.newToken(verified.Account, s.now())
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
	if s.requireVerified && !account.EmailVerified {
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
	session, err := s.signIn(ctx, req.ID, req.Client, func(Account) error { return nil })
	return session, ToStatusError(err)
}

// signIn opens a session if checkAccount accepts the account. On a full disk, the user gets an access token without a session, so that
// users can still read and admins can still free space.
func (s *Sessions) signIn(ctx context.Context, userID, client string, checkAccount func(Account) error) (user.Session, error) {
	var pending unsignedToken
	read := func(ctx context.Context, db AccountTables) (err error) {
		if pending, err = s.prepareAccessToken(ctx, db, userID); err != nil {
			return err
		}
		return checkAccount(pending.account)
	}
	err := s.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		if err := read(ctx, db); err != nil {
			return err
		}
		if pending.account.Unused {
			if err := db.Accounts.Save(ctx, pending.account); err != nil {
				return err
			}
		}
		return s.openSession(ctx, db, &pending, client)
	})
	if status.CodeOf(err) == status.StorageFull {
		err = s.store.View(ctx, read)
	}
	if err != nil {
		return user.Session{}, err
	}
	return pending.sign()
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
	session.TokenUntil = laterTime(session.TokenUntil, pending.expiresAt)
	return db.Sessions.Put(ctx, session)
}
