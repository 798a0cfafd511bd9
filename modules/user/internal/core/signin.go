package core

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/google/uuid"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// Login opens a session for an address and its password. Whatever is wrong, the answer and the time it takes
// are the same, so that nobody learns which addresses have an account. Who is wrong too often has to wait.
func (c *Core) Login(ctx context.Context, r user.LoginRequest) (s user.Session, err error) {
	a, err := c.verify(ctx, r)
	if err == nil {
		err = NewAddresses(c).admit(ctx, a, r.Email)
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
func (s Addresses) admit(ctx context.Context, a Account, typed string) error {
	// Equal lengths rule out an address that only folds to the typed one, as with the Kelvin sign for k.
	if a.EmailUnconfirmed && len(typed) == len(a.Email) {
		err := s.c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
			now, err := rows.Account(ctx, a.ID)
			if err != nil || now.Email != a.Email {
				return err
			}
			now.EmailUnconfirmed = false
			return rows.Save(ctx, now)
		})
		if err != nil && status.CodeOf(err) != status.StorageFull { // users can sign in on a full disk
			return err
		}
	}
	if s.c.settings.RequireVerified && !a.EmailVerified {
		return status.New(status.PermissionDenied, "email_not_verified", "the email address of this account is not verified").
			With(status.DetailHint, "open the link in the verification mail, or ask for a new one")
	}
	return nil
}

// IssueSession opens a session without a password, for a module that has identified the user itself.
func (c *Core) IssueSession(ctx context.Context, r user.IssueSessionRequest) (user.Session, error) {
	if !contract.PrincipalOf(ctx).Module() {
		return user.Session{}, status.New(status.PermissionDenied, "", "only a module that was granted user.IssueSession may issue a session")
	}
	s, err := c.signIn(ctx, r.ID, r.Client, func(Account) error { return nil })
	return s, failure(err)
}

// signIn opens a session if check accepts the account. On a full disk, the user gets an access token without a
// session: people can still read, and admins can still make room.
func (c *Core) signIn(ctx context.Context, userID, client string, check func(Account) error) (user.Session, error) {
	var g grant
	read := func(ctx context.Context, rows Rows) (err error) {
		if g, err = c.newGrant(ctx, rows, userID); err != nil {
			return err
		}
		return check(g.account)
	}
	err := c.store.Update(ctx, func(ctx context.Context, rows Rows) error {
		if err := read(ctx, rows); err != nil {
			return err
		}
		return c.openSession(ctx, rows, &g, client)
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
func (c *Core) newGrant(ctx context.Context, rows Rows, userID string) (g grant, err error) {
	if g.key, err = signer(ctx, rows); err != nil {
		return g, err
	}
	if g.revocation, err = rows.LastRevocation(ctx); err != nil {
		return g, err
	}
	g.issued = c.stamp()
	g.expires = g.issued.Add(c.settings.TokenTTL)
	g.account, err = rows.Account(ctx, userID)
	return g, err
}

// openSession stores a new session and adds it to the grant.
func (c *Core) openSession(ctx context.Context, rows Rows, g *grant, client string) error {
	if err := c.makeRoom(ctx, rows, g.account.ID, g.issued); err != nil {
		return err
	}
	id, err := uuid.NewV7()
	if err != nil {
		return fmt.Errorf("make a session id: %w", err)
	}
	t := newRefreshToken(id)
	s := Session{ID: id.String(), UserID: g.account.ID, Family: sum(t.family), Secret: sum(t.secret), Salt: random(), CreatedAt: g.issued}
	c.use(&s, g.issued, client)
	return c.attach(ctx, rows, g, s, t)
}

// makeRoom removes old rows, and lets the least recently used sessions of an account expire. Their access tokens stay valid: a
// script that signs in for every request must not throw out the account's other clients.
func (c *Core) makeRoom(ctx context.Context, rows Rows, userID string, now time.Time) error {
	if err := rows.RemoveOldSessions(ctx, now.Add(-clockMargin)); err != nil {
		return err
	}
	open, err := rows.SessionsOf(ctx, userID, now)
	if err != nil {
		return err
	}
	for _, s := range open[min(len(open), user.MaxSessions-1):] {
		s.ExpiresAt = time.Time{}
		if err := rows.PutSession(ctx, s); err != nil {
			return err
		}
	}
	return nil
}

// attach makes the grant one of a session, and stores the session. The access token does not outlive it.
func (c *Core) attach(ctx context.Context, rows Rows, g *grant, s Session, t refreshToken) error {
	g.session, g.refresh, g.expires = s.ID, t.text(), earlier(g.expires, c.expiry(s))
	s.TokenUntil = later(s.TokenUntil, g.expires)
	return rows.PutSession(ctx, s)
}
