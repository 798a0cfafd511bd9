package core

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
	"holon/transport/status"
)

// The default lifetimes of a session: since the sign-in, and since the last refresh.
const (
	DefaultSessionTTL  = 30 * 24 * time.Hour
	DefaultSessionIdle = 14 * 24 * time.Hour
)

// Session is what the module keeps of a sign-in.
type Session struct {
	ID, UserID string
	// Family and Secret are the SHA-256 of the two parts of the refresh token. Salt has made the second from its predecessor.
	Family, Secret, Salt []byte
	Client               string
	CreatedAt, UsedAt    time.Time
	// ExpiresAt is when the refresh token expires, and TokenUntil when the last access token does.
	ExpiresAt, TokenUntil time.Time
}

// SessionRows are the operations on sessions. An expired session keeps its row while it has an access token that can be revoked.
type SessionRows interface {
	Session(ctx context.Context, id string) (Session, error)
	// SessionsOf returns those that expire after now, the most recently used first.
	SessionsOf(ctx context.Context, userID string, now time.Time) ([]Session, error)
	PutSession(ctx context.Context, s Session) error
	RemoveSession(ctx context.Context, id string) error
	// RemoveSessionsOf reports whether there were any.
	RemoveSessionsOf(ctx context.Context, userID, except string) (bool, error)
	RemoveAllSessions(ctx context.Context) error
	// RemoveOldSessions removes some of those whose tokens have all expired before a time.
	RemoveOldSessions(ctx context.Context, before time.Time) error
}

// ListSessions returns the sessions of an account to itself or an admin.
func (c *Core) ListSessions(ctx context.Context, r user.ListSessionsRequest) (user.SessionList, error) {
	if err := allowSignedIn(ctx, r.ID); err != nil {
		return user.SessionList{}, err
	}
	return c.listSessions(ctx, r.ID)
}

// FindSessions returns the sessions of the account with an address.
func (c *Core) FindSessions(ctx context.Context, r user.FindRequest) (user.SessionList, error) {
	u, err := c.Find(ctx, r)
	if err != nil {
		return user.SessionList{}, err
	}
	return c.listSessions(ctx, u.ID)
}

func (c *Core) listSessions(ctx context.Context, userID string) (user.SessionList, error) {
	now := c.stamp()
	var open []Session
	err := c.store.View(ctx, func(ctx context.Context, rows Rows) (err error) {
		if _, err = rows.Account(ctx, userID); err == nil {
			open, err = rows.SessionsOf(ctx, userID, now)
		}
		return err
	})
	if err != nil {
		return user.SessionList{}, failure(err)
	}
	list := user.SessionList{Items: []user.SessionInfo{}}
	for _, s := range open {
		if end := c.expiry(s); now.Before(end) {
			list.Items = append(list.Items, user.SessionInfo{ID: s.ID, CreatedAt: s.CreatedAt, UsedAt: s.UsedAt, Client: s.Client, ExpiresAt: end})
		}
	}
	return list, nil
}

// EndSessions ends one session of an account or all, for the account itself or an admin.
func (c *Core) EndSessions(ctx context.Context, r user.EndSessionsRequest) (user.EndSessionsReply, error) {
	if err := allowSignedIn(ctx, r.ID); err != nil {
		return user.EndSessionsReply{}, err
	}
	return user.EndSessionsReply{}, c.signOut(ctx, r)
}

// SignOut ends sessions of the account with an address, or of all accounts.
func (c *Core) SignOut(ctx context.Context, r user.SignOutRequest) (reply user.EndSessionsReply, err error) {
	if !r.Everybody {
		u, err := c.Find(ctx, user.FindRequest{Email: r.Email})
		if err != nil {
			return reply, err
		}
		return reply, c.signOut(ctx, user.EndSessionsRequest{ID: u.ID, Session: r.Session})
	}
	if r.Email != "" || r.Session != "" {
		return reply, status.New(status.Invalid, "", "sign out either everybody or one account, not both")
	}
	return reply, c.store.Shrink(ctx, func(ctx context.Context, rows Rows) error {
		if err := rows.RemoveAllSessions(ctx); err != nil {
			return err
		}
		return c.revoke(ctx, rows, user.Revocation{})
	})
}

// signOut also ends the caller's tokens if a restore has lost their session or their account: gateways still accept them.
func (c *Core) signOut(ctx context.Context, r user.EndSessionsRequest) error {
	userID, hasToken := r.ID, r.Current || contract.PrincipalOf(ctx).Subject == r.ID
	return failure(c.store.Shrink(ctx, func(ctx context.Context, rows Rows) error {
		if _, err := rows.Account(ctx, userID); err != nil && (!hasToken || !errors.Is(err, ErrNotFound)) {
			return err
		}
		if r.Session != "" {
			s, err := sessionOf(ctx, rows, userID, r.Session)
			if errors.Is(err, ErrNotFound) && r.Current {
				if _, err := rows.LastRevocationOf(ctx, userID, r.Session); !errors.Is(err, ErrNotFound) {
					return err // a repeat adds nothing to the list
				}
				return c.revoke(ctx, rows, user.Revocation{User: userID, Session: r.Session})
			}
			if errors.Is(err, ErrNotFound) {
				return status.New(status.NotFound, "session_not_found", "the account has no such session: it may have ended already")
			}
			if err != nil {
				return err
			}
			return c.endSession(ctx, rows, s)
		}
		// A token is accepted for a moment after it was revoked. It must not be able to flood the list in that time.
		repeated, err := c.justRevoked(ctx, rows, userID)
		if err != nil {
			return err
		}
		if some, err := rows.RemoveSessionsOf(ctx, userID, ""); err != nil || repeated && !some {
			return err
		}
		return c.revoke(ctx, rows, user.Revocation{User: userID})
	}))
}

// sessionOf returns a session if it is the account's, and ErrNotFound otherwise.
func sessionOf(ctx context.Context, rows Rows, userID, id string) (Session, error) {
	if !contract.IsText(id) {
		return Session{}, ErrNotFound
	}
	s, err := rows.Session(ctx, id)
	if err == nil && s.UserID != userID {
		return Session{}, ErrNotFound
	}
	return s, err
}

func (c *Core) endSession(ctx context.Context, rows Rows, s Session) error {
	if err := rows.RemoveSession(ctx, s.ID); err != nil {
		return err
	}
	// After a restore, the session may have a newer access token than TokenUntil says.
	return c.revoke(ctx, rows, user.Revocation{User: s.UserID, Session: s.ID, Until: later(s.TokenUntil, c.stamp().Add(c.settings.TokenTTL))})
}

// endSessions ends all tokens of an account, also those without a session, except for the session keep if the account has it.
func (c *Core) endSessions(ctx context.Context, rows Rows, userID, keep string) error {
	kept, err := sessionOf(ctx, rows, userID, keep)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	if _, err := rows.RemoveSessionsOf(ctx, userID, kept.ID); err != nil {
		return err
	}
	return c.revoke(ctx, rows, user.Revocation{User: userID, Except: kept.ID})
}

// use notes a sign-in or a refresh, which starts the idle time anew.
func (c *Core) use(s *Session, now time.Time, client string) {
	s.UsedAt, s.Client = now, addressOf(client)
	s.ExpiresAt = c.limit(*s)
}

// limit is when a session expires by the present settings.
func (c *Core) limit(s Session) time.Time {
	return earlier(s.CreatedAt.Add(c.settings.SessionTTL), s.UsedAt.Add(c.settings.SessionIdle))
}

// expiry is when a session expires. Shorter lifetimes in the settings apply at once, and longer ones revive no session.
func (c *Core) expiry(s Session) time.Time { return earlier(s.ExpiresAt, c.limit(s)) }

// addressOf returns "" for a client that is not an IP address, such as the text of a zero netip.Addr.
func addressOf(client string) string {
	a, err := netip.ParseAddr(client)
	if err != nil {
		return ""
	}
	return a.WithZone("").String()
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
