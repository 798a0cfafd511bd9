package core

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"slices"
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

// Sessions signs users in and out, and issues their access and refresh tokens. Its methods for the sign-in are in signin.go, and
// those for the refresh in refresh.go.
type Sessions struct {
	store       Store[AccountTables]
	auth        *authenticator
	revocations *Revocations
	log         *slog.Logger
	now         func() time.Time
	// ttl is how long a session lasts after the sign-in, and idleTTL how long after the last refresh. tokenTTL is the lifetime of an access token.
	ttl, idleTTL, tokenTTL time.Duration
	// requireVerified rejects a sign-in while the account's address is not verified.
	requireVerified bool
}

// ListSessions returns the sessions of an account to itself or an admin.
func (c *Sessions) ListSessions(ctx context.Context, r user.ListSessionsRequest) (user.SessionList, error) {
	if err := allowSignedIn(ctx, r.ID); err != nil {
		return user.SessionList{}, err
	}
	return c.listSessions(ctx, byID, r.ID)
}

// FindSessions returns the sessions of the account with an address.
func (c *Sessions) FindSessions(ctx context.Context, r user.FindRequest) (user.SessionList, error) {
	return c.listSessions(ctx, byEmail, r.Email)
}

func (c *Sessions) listSessions(ctx context.Context, find accountLookup, key string) (user.SessionList, error) {
	now := c.now()
	var open []Session
	err := c.store.View(ctx, func(ctx context.Context, db AccountTables) error {
		a, err := find(ctx, db.Accounts, key)
		if err == nil {
			open, err = db.Sessions.SessionsOf(ctx, a.ID, now)
		}
		return err
	})
	if err != nil {
		return user.SessionList{}, StatusError(err)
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
func (c *Sessions) EndSessions(ctx context.Context, r user.EndSessionsRequest) (user.EndSessionsReply, error) {
	if err := allowSignedIn(ctx, r.ID); err != nil {
		return user.EndSessionsReply{}, err
	}
	return user.EndSessionsReply{}, c.signOut(ctx, r)
}

// SignOut ends sessions of the account with an address, or of all accounts.
func (c *Sessions) SignOut(ctx context.Context, r user.SignOutRequest) (reply user.EndSessionsReply, err error) {
	if !r.Everybody {
		u, err := readAccount(ctx, c.store, byEmail, r.Email)
		if err != nil {
			return reply, StatusError(err)
		}
		return reply, c.signOut(ctx, user.EndSessionsRequest{ID: u.ID, Session: r.Session})
	}
	if r.Email != "" || r.Session != "" {
		return reply, status.New(status.Invalid, "", "sign out either everybody or one account, not both")
	}
	return reply, c.store.Shrink(ctx, func(ctx context.Context, db AccountTables) error {
		if err := db.Sessions.RemoveAllSessions(ctx); err != nil {
			return err
		}
		return c.revocations.revoke(ctx, db.Revocations, user.Revocation{})
	})
}

// signOut also ends the caller's tokens if a restore has lost their session or their account: gateways still accept them.
func (c *Sessions) signOut(ctx context.Context, r user.EndSessionsRequest) error {
	userID, hasToken := r.ID, r.Current || contract.PrincipalOf(ctx).Subject == r.ID
	return StatusError(c.store.Shrink(ctx, func(ctx context.Context, db AccountTables) error {
		if _, err := db.Accounts.Account(ctx, userID); err != nil && (!hasToken || !errors.Is(err, ErrNotFound)) {
			return err
		}
		if r.Session != "" {
			return c.endRequestedSession(ctx, db, r)
		}
		// A token is accepted for a moment after it was revoked. It must not be able to flood the list in that time.
		repeated, err := c.revocations.justRevoked(ctx, db.Revocations, userID)
		if err != nil {
			return err
		}
		if some, err := db.Sessions.RemoveSessionsOf(ctx, userID, ""); err != nil || repeated && !some {
			return err
		}
		return c.revocations.revoke(ctx, db.Revocations, user.Revocation{User: userID})
	}))
}

// endRequestedSession ends the session that the request names. If that is the caller's current session, its tokens are revoked
// even if the store does not have the session.
func (c *Sessions) endRequestedSession(ctx context.Context, db AccountTables, r user.EndSessionsRequest) error {
	switch s, err := sessionOf(ctx, db.Sessions, r.ID, r.Session); {
	case err == nil:
		return c.endSession(ctx, db, s)
	case !errors.Is(err, ErrNotFound):
		return err
	case !r.Current:
		return status.New(status.NotFound, "session_not_found", "the account has no such session: it may have ended already")
	}
	if _, err := db.Revocations.LastRevocationOf(ctx, r.ID, r.Session); !errors.Is(err, ErrNotFound) {
		return err // nil for a repeated request, which must not add a second revocation
	}
	return c.revocations.revoke(ctx, db.Revocations, user.Revocation{User: r.ID, Session: r.Session})
}

// sessionOf returns a session if it is the account's, and ErrNotFound otherwise.
func sessionOf(ctx context.Context, sessions SessionRows, userID, id string) (Session, error) {
	if !contract.IsText(id) {
		return Session{}, ErrNotFound
	}
	s, err := sessions.Session(ctx, id)
	if err == nil && s.UserID != userID {
		return Session{}, ErrNotFound
	}
	return s, err
}

func (c *Sessions) endSession(ctx context.Context, db AccountTables, s Session) error {
	if err := db.Sessions.RemoveSession(ctx, s.ID); err != nil {
		return err
	}
	// After a restore, the session may have a newer access token than TokenUntil says.
	return c.revocations.revoke(ctx, db.Revocations, user.Revocation{User: s.UserID, Session: s.ID, Until: later(s.TokenUntil, c.now().Add(c.tokenTTL))})
}

// endSessions ends all tokens of an account, also those without a session, except for the session keep if the account has it.
func (c *Sessions) endSessions(ctx context.Context, db AccountTables, userID, keep string) error {
	kept, err := sessionOf(ctx, db.Sessions, userID, keep)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	if _, err := db.Sessions.RemoveSessionsOf(ctx, userID, kept.ID); err != nil {
		return err
	}
	return c.revocations.revoke(ctx, db.Revocations, user.Revocation{User: userID, Except: kept.ID})
}

// use notes a sign-in or a refresh, which starts the idle time anew.
func (c *Sessions) use(s *Session, now time.Time, client string) {
	s.UsedAt, s.Client = now, addressOf(client)
	s.ExpiresAt = c.limit(*s)
}

// limit is when a session expires by the present settings.
func (c *Sessions) limit(s Session) time.Time {
	return earlier(s.CreatedAt.Add(c.ttl), s.UsedAt.Add(c.idleTTL))
}

// expiry is when a session expires. Shorter lifetimes in the settings apply at once, and longer ones revive no session.
func (c *Sessions) expiry(s Session) time.Time { return earlier(s.ExpiresAt, c.limit(s)) }

// addressOf returns "" for a client that is not an IP address, such as the text of a zero netip.Addr.
func addressOf(client string) string {
	a, err := netip.ParseAddr(client)
	if err != nil {
		return ""
	}
	return a.WithZone("").String()
}

func earlier(a, b time.Time) time.Time { return slices.MinFunc([]time.Time{a, b}, time.Time.Compare) }

func later(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
