package core

import (
	"context"
	"errors"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// Login opens a session for an address and its password. Whatever is wrong, the answer and the time it takes
// are the same, so that nobody learns which addresses have an account. Who is wrong too often has to wait.
func (s *Sessions) Login(ctx context.Context, req user.LoginRequest) (session user.Session, err error) {
	account, err := s.auth.verify(ctx, req)
	if err == nil {
		err = s.checkAddress(ctx, account, req.Email)
	}
	if err == nil {
		session, err = s.signIn(ctx, account.ID, req.Client, account.checkPasswordUnchanged)
	}
	if errors.Is(err, errWrongPassword) || errors.Is(err, ErrNotFound) {
		err = status.New(status.Unauthenticated, "wrong_credentials", "the e-mail address or the password is wrong")
	}
	return session, err
}

// checkAddress follows a right password for the address that the user typed. It confirms the address, and refuses one that must be verified.
func (s *Sessions) checkAddress(ctx context.Context, account Account, typedEmail string) error {
	// Equal lengths rule out an address that only folds to the typed one, as with the Kelvin sign for k.
	if account.EmailUnconfirmed && len(typedEmail) == len(account.Email) {
		err := s.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
			current, err := db.Accounts.ByID(ctx, account.ID)
			if err != nil || current.Email != account.Email {
				return err
			}
			current.EmailUnconfirmed = false
			return db.Accounts.Save(ctx, current)
		})
		if err != nil && status.CodeOf(err) != status.StorageFull { // users can sign in on a full disk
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
	return session, StatusError(err)
}

// signIn opens a session if check accepts the account. On a full disk, the user gets an access token without a
// session: people can still read, and admins can still make room.
func (s *Sessions) signIn(ctx context.Context, userID, client string, check func(Account) error) (user.Session, error) {
	var g tokenGrant
	read := func(ctx context.Context, db AccountTables) (err error) {
		if g, err = s.newGrant(ctx, db, userID); err != nil {
			return err
		}
		return check(g.account)
	}
	err := s.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		if err := read(ctx, db); err != nil {
			return err
		}
		return s.openSession(ctx, db, &g, client)
	})
	if status.CodeOf(err) == status.StorageFull {
		err = s.store.View(ctx, read)
	}
	if err != nil {
		return user.Session{}, err
	}
	return g.sign()
}

// newGrant reads what a token of an account needs. It reads the revocations before the account: outside of a transaction, a
// change in between then revokes the token.
func (s *Sessions) newGrant(ctx context.Context, db AccountTables, userID string) (g tokenGrant, err error) {
	if g.key, err = currentSigningKey(ctx, db.SigningKeys); err != nil {
		return g, err
	}
	if g.revocationSeq, err = db.Revocations.LastSeq(ctx); err != nil {
		return g, err
	}
	g.issuedAt = s.now()
	g.expiresAt = g.issuedAt.Add(s.tokenTTL)
	g.account, err = db.Accounts.ByID(ctx, userID)
	return g, err
}

// openSession stores a new session and adds it to the grant.
func (s *Sessions) openSession(ctx context.Context, db AccountTables, g *tokenGrant, client string) error {
	if err := s.pruneSessions(ctx, db, g.account.ID, g.issuedAt); err != nil {
		return err
	}
	id := newID()
	t := newRefreshToken(id)
	session := Session{ID: id.String(), UserID: g.account.ID, Family: hashSecret(t.family), Secret: hashSecret(t.secret), Salt: randomBytes(secretSize), CreatedAt: g.issuedAt}
	s.recordUse(&session, g.issuedAt, client)
	return s.saveSession(ctx, db, g, session, t)
}

// pruneSessions removes old rows, and lets the least recently used sessions of an account expire. Their access tokens stay valid: a
// script that signs in for every request must not throw out the account's other clients.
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

// saveSession makes the grant one of a session, and stores the session. The access token does not outlive it.
func (s *Sessions) saveSession(ctx context.Context, db AccountTables, g *tokenGrant, session Session, t refreshToken) error {
	g.sessionID, g.refreshToken, g.expiresAt = session.ID, t.encode(), earlier(g.expiresAt, s.expiry(session))
	session.TokenUntil = later(session.TokenUntil, g.expiresAt)
	return db.Sessions.Put(ctx, session)
}
