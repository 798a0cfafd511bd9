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
func (c *Sessions) Login(ctx context.Context, r user.LoginRequest) (s user.Session, err error) {
	a, err := c.auth.verify(ctx, r)
	if err == nil {
		err = c.admit(ctx, a, r.Email)
	}
	if err == nil {
		s, err = c.signIn(ctx, a.ID, r.Client, a.samePassword)
	}
	if errors.Is(err, errWrongPassword) || errors.Is(err, ErrNotFound) {
		err = status.New(status.Unauthenticated, "wrong_credentials", "the e-mail address or the password is wrong")
	}
	return s, err
}

// admit follows a right password for the address that the user typed. It confirms the address, and refuses one that must be verified.
func (c *Sessions) admit(ctx context.Context, a Account, typed string) error {
	// Equal lengths rule out an address that only folds to the typed one, as with the Kelvin sign for k.
	if a.EmailUnconfirmed && len(typed) == len(a.Email) {
		err := c.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
			now, err := db.Accounts.Account(ctx, a.ID)
			if err != nil || now.Email != a.Email {
				return err
			}
			now.EmailUnconfirmed = false
			return db.Accounts.Save(ctx, now)
		})
		if err != nil && status.CodeOf(err) != status.StorageFull { // users can sign in on a full disk
			return err
		}
	}
	if c.requireVerified && !a.EmailVerified {
		return status.New(status.PermissionDenied, "email_not_verified", "the email address of this account is not verified").
			With(status.DetailHint, "open the link in the verification mail, or ask for a new one")
	}
	return nil
}

// IssueSession opens a session without a password, for a module that has identified the user itself.
func (c *Sessions) IssueSession(ctx context.Context, r user.IssueSessionRequest) (user.Session, error) {
	if !contract.PrincipalOf(ctx).Module() {
		return user.Session{}, status.New(status.PermissionDenied, "", "only a module that was granted user.IssueSession may issue a session")
	}
	s, err := c.signIn(ctx, r.ID, r.Client, func(Account) error { return nil })
	return s, StatusError(err)
}

// signIn opens a session if check accepts the account. On a full disk, the user gets an access token without a
// session: people can still read, and admins can still make room.
func (c *Sessions) signIn(ctx context.Context, userID, client string, check func(Account) error) (user.Session, error) {
	var g grant
	read := func(ctx context.Context, db AccountTables) (err error) {
		if g, err = c.newGrant(ctx, db, userID); err != nil {
			return err
		}
		return check(g.account)
	}
	err := c.store.Update(ctx, func(ctx context.Context, db AccountTables) error {
		if err := read(ctx, db); err != nil {
			return err
		}
		return c.openSession(ctx, db, &g, client)
	})
	if status.CodeOf(err) == status.StorageFull {
		err = c.store.View(ctx, read)
	}
	if err != nil {
		return user.Session{}, err
	}
	return g.sign()
}

// newGrant reads what a token of an account needs. It reads the revocations before the account: outside of a transaction, a
// change in between then revokes the token.
func (c *Sessions) newGrant(ctx context.Context, db AccountTables, userID string) (g grant, err error) {
	if g.key, err = signer(ctx, db.SigningKeys); err != nil {
		return g, err
	}
	if g.revocation, err = db.Revocations.LastRevocation(ctx); err != nil {
		return g, err
	}
	g.issued = c.now()
	g.expires = g.issued.Add(c.tokenTTL)
	g.account, err = db.Accounts.Account(ctx, userID)
	return g, err
}

// openSession stores a new session and adds it to the grant.
func (c *Sessions) openSession(ctx context.Context, db AccountTables, g *grant, client string) error {
	if err := c.makeRoom(ctx, db, g.account.ID, g.issued); err != nil {
		return err
	}
	id := newID()
	t := newRefreshToken(id)
	s := Session{ID: id.String(), UserID: g.account.ID, Family: sum(t.family), Secret: sum(t.secret), Salt: random(secretSize), CreatedAt: g.issued}
	c.use(&s, g.issued, client)
	return c.attach(ctx, db, g, s, t)
}

// makeRoom removes old rows, and lets the least recently used sessions of an account expire. Their access tokens stay valid: a
// script that signs in for every request must not throw out the account's other clients.
func (c *Sessions) makeRoom(ctx context.Context, db AccountTables, userID string, now time.Time) error {
	if err := db.Sessions.RemoveOldSessions(ctx, now.Add(-clockMargin)); err != nil {
		return err
	}
	open, err := db.Sessions.SessionsOf(ctx, userID, now)
	if err != nil {
		return err
	}
	for _, s := range open[min(len(open), user.MaxSessions-1):] {
		s.ExpiresAt = time.Time{}
		if err := db.Sessions.PutSession(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// attach makes the grant one of a session, and stores the session. The access token does not outlive it.
func (c *Sessions) attach(ctx context.Context, db AccountTables, g *grant, s Session, t refreshToken) error {
	g.session, g.refresh, g.expires = s.ID, t.text(), earlier(g.expires, c.expiry(s))
	s.TokenUntil = later(s.TokenUntil, g.expires)
	return db.Sessions.PutSession(ctx, s)
}
