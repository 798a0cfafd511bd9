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

// The default lifetimes of a session, counted from the sign-in and from the last refresh.
const (
	DefaultSessionTTL  = 30 * 24 * time.Hour
	DefaultSessionIdle = 14 * 24 * time.Hour
)

// Session is the stored state of one sign-in, which lasts across token refreshes.
type Session struct {
	ID, UserID string
	// Family and Secret are SHA-256 hashes of the two random parts of the session's refresh token. Family is the part that never
	// changes, and Secret is the part that changes with each refresh. Salt is the random input with which the current token was
	// derived from the previous token.
	Family, Secret, Salt []byte
	Client               string
	// UsedAt is when the current refresh token was last issued. PresentedAt is when a client last sent a token and got the same token
	// back. If PresentedAt is before UsedAt, no client has sent the current token yet.
	CreatedAt, UsedAt, PresentedAt time.Time
	// ExpiresAt is when the refresh token expires, and TokenUntil is when the session's last access token expires.
	ExpiresAt, TokenUntil time.Time
}

// SessionRows are the operations on the table of sessions. An expired session keeps its row while it has a valid access token, so that
// the token can still be revoked.
type SessionRows interface {
	ByID(ctx context.Context, id string) (Session, error)
	// ListByUser returns the account's sessions that expire after now, the most recently used first.
	ListByUser(ctx context.Context, userID string, now time.Time) ([]Session, error)
	Put(ctx context.Context, s Session) error
	Remove(ctx context.Context, id string) error
	// RemoveByUser removes all sessions of an account, apart from the session whose ID is except. It reports whether it removed any.
	RemoveByUser(ctx context.Context, userID, except string) (bool, error)
	RemoveAll(ctx context.Context) error
	// RemoveExpired removes a limited number of the sessions whose tokens all expired before the given time.
	RemoveExpired(ctx context.Context, before time.Time) error
}

// Sessions signs users in and out, and issues their access and refresh tokens. Its methods for the sign-in are in signin.go and
// secondstep.go, and those for the refresh in refresh.go.
type Sessions struct {
	store       Store[AccountTables]
	auth        *passwordAuthenticator
	revocations *Revocations
	tickets     *Tickets
	log         *slog.Logger
	now         func() time.Time
	// ttl is how long a session lasts after the sign-in, and idleTTL how long after the last refresh. tokenTTL is the lifetime of an access token.
	ttl, idleTTL, tokenTTL time.Duration
	// recentSignIn is how long a sign-in counts as recent.
	recentSignIn time.Duration
	policy       AccountPolicy
}

// ListSessions returns the sessions of an account to its owner or to an admin.
func (s *Sessions) ListSessions(ctx context.Context, req user.ListSessionsRequest) (user.SessionList, error) {
	if err := requireSignedInSelfOrAdmin(ctx, req.ID); err != nil {
		return user.SessionList{}, err
	}
	return s.listSessions(ctx, AccountReader.ByID, req.ID)
}

// FindSessions lets an operator list the sessions of an account. It does not check the caller's rights, because the contract limits
// who may call it.
func (s *Sessions) FindSessions(ctx context.Context, req user.FindRequest) (user.SessionList, error) {
	return s.listSessions(ctx, AccountReader.ByEmail, req.Email)
}

func (s *Sessions) listSessions(ctx context.Context, find accountLookup, key string) (user.SessionList, error) {
	now := s.now()
	var open []Session
	err := s.store.View(ctx, func(ctx context.Context, db AccountTables) error {
		account, err := find(db.Accounts, ctx, key)
		if err == nil {
			open, err = db.Sessions.ListByUser(ctx, account.ID, now)
		}
		return err
	})
	if err != nil {
		return user.SessionList{}, ToStatusError(err)
	}
	list := user.SessionList{Items: []user.SessionInfo{}}
	for _, session := range open {
		if end := s.effectiveExpiry(session); now.Before(end) {
			list.Items = append(list.Items, user.SessionInfo{ID: session.ID, CreatedAt: session.CreatedAt, UsedAt: session.UsedAt,
				Client: session.Client, ExpiresAt: end})
		}
	}
	return list, nil
}

// EndSessions ends one or all sessions of an account, for its owner or an admin.
func (s *Sessions) EndSessions(ctx context.Context, req user.EndSessionsRequest) (user.EndSessionsReply, error) {
	if err := requireSignedInSelfOrAdmin(ctx, req.ID); err != nil {
		return user.EndSessionsReply{}, err
	}
	return user.EndSessionsReply{}, s.endSessions(ctx, req)
}

// SignOut lets an operator end the sessions of one account or of all accounts. It does not check the caller's rights, because the
// contract limits who may call it.
func (s *Sessions) SignOut(ctx context.Context, req user.SignOutRequest) (reply user.EndSessionsReply, err error) {
	if !req.Everybody {
		account, err := readAccount(ctx, s.store.View, AccountReader.ByEmail, req.Email)
		if err != nil {
			return reply, ToStatusError(err)
		}
		return reply, s.endSessions(ctx, user.EndSessionsRequest{ID: account.ID, Session: req.Session})
	}
	if req.Email != "" || req.Session != "" {
		return reply, status.New(status.Invalid, "", "sign out either everybody or one account, not both")
	}
	return reply, s.store.UpdateToFreeSpace(ctx, func(ctx context.Context, db AccountTables) error {
		if err := db.Sessions.RemoveAll(ctx); err != nil {
			return err
		}
		return s.revocations.revoke(ctx, db.Revocations, user.Revocation{})
	})
}

// endSessions ends one or all sessions of an account.
//
// Callers can revoke their own tokens even if their session or account is missing from the database. That can happen after a restore
// from a backup, and gateways would still accept the tokens.
func (s *Sessions) endSessions(ctx context.Context, req user.EndSessionsRequest) error {
	userID, hasToken := req.ID, req.Current || contract.PrincipalOf(ctx).Subject == req.ID
	return ToStatusError(s.store.UpdateToFreeSpace(ctx, func(ctx context.Context, db AccountTables) error {
		account, err := db.Accounts.ByID(ctx, userID)
		if err != nil && (!hasToken || !errors.Is(err, ErrNotFound)) {
			return err
		}
		if req.Session != "" {
			return s.endRequestedSession(ctx, db, req)
		}
		if account.Pending.Email != "" { // a thief may have requested the pending address
			account.Pending = PendingEmail{}
			if err := db.Accounts.Save(ctx, account); err != nil {
				return err
			}
		}
		// Do not add the same revocation twice. Gateways accept a revoked token for a moment longer, and its holder could flood the
		// list of revocations in that time.
		repeated, err := s.revocations.wasJustRevoked(ctx, db.Revocations, userID)
		if err != nil {
			return err
		}
		if removedAny, err := db.Sessions.RemoveByUser(ctx, userID, ""); err != nil || repeated && !removedAny {
			return err
		}
		return s.revocations.revoke(ctx, db.Revocations, user.Revocation{User: userID})
	}))
}

// endRequestedSession ends the session that the request names. Callers can end the session that they are using even if it is missing
// from the database: its tokens are revoked anyway.
func (s *Sessions) endRequestedSession(ctx context.Context, db AccountTables, req user.EndSessionsRequest) error {
	switch session, err := readOwnSession(ctx, db.Sessions, req.ID, req.Session); {
	case err == nil:
		return s.endSession(ctx, db, session)
	case !errors.Is(err, ErrNotFound):
		return err
	case !req.Current:
		return status.New(status.NotFound, "session_not_found", "the account has no such session: it may have ended already")
	}
	if _, err := db.Revocations.LastForSession(ctx, req.ID, req.Session); !errors.Is(err, ErrNotFound) {
		return err // nil for a repeated request, which must not add a second revocation
	}
	return s.revocations.revoke(ctx, db.Revocations, user.Revocation{User: req.ID, Session: req.Session})
}

// readOwnSession returns a session if it belongs to the account, and ErrNotFound otherwise.
func readOwnSession(ctx context.Context, sessions SessionRows, userID, id string) (Session, error) {
	if !contract.IsText(id) {
		return Session{}, ErrNotFound
	}
	s, err := sessions.ByID(ctx, id)
	if err == nil && s.UserID != userID {
		return Session{}, ErrNotFound
	}
	return s, err
}

// endSession removes a session and revokes its access tokens.
func (s *Sessions) endSession(ctx context.Context, db AccountTables, session Session) error {
	if err := db.Sessions.Remove(ctx, session.ID); err != nil {
		return err
	}
	// The stored expiry of the session's access tokens may be too early if the database was restored from a backup. So the revocation
	// lasts for at least one full token lifetime.
	until := laterTime(session.TokenUntil, s.now().Add(s.tokenTTL))
	return s.revocations.revoke(ctx, db.Revocations, user.Revocation{User: session.UserID, Session: session.ID, Until: until})
}

// endAllSessions removes the sessions of an account and revokes all its access tokens. That includes tokens that belong to no session.
// Only the session with the ID keepSessionID, if it exists, stays valid.
func (s *Sessions) endAllSessions(ctx context.Context, db AccountTables, userID, keepSessionID string) error {
	kept, err := readOwnSession(ctx, db.Sessions, userID, keepSessionID)
	if err != nil && !errors.Is(err, ErrNotFound) {
		return err
	}
	if _, err := db.Sessions.RemoveByUser(ctx, userID, kept.ID); err != nil {
		return err
	}
	return s.revocations.revoke(ctx, db.Revocations, user.Revocation{User: userID, Except: kept.ID})
}

// markSessionUsed records a sign-in or a refresh, which restarts the session's idle time.
func (s *Sessions) markSessionUsed(session *Session, now time.Time, client string) {
	session.UsedAt, session.Client = now, normalizeIP(client)
	session.ExpiresAt = s.configuredExpiry(*session)
}

// configuredExpiry returns when a session expires according to the current settings.
func (s *Sessions) configuredExpiry(session Session) time.Time {
	return earlierTime(session.CreatedAt.Add(s.ttl), session.UsedAt.Add(s.idleTTL))
}

// effectiveExpiry returns when a session expires. A shorter session lifetime in the settings applies at once. A longer lifetime does
// not revive an expired session.
func (s *Sessions) effectiveExpiry(session Session) time.Time {
	return earlierTime(session.ExpiresAt, s.configuredExpiry(session))
}

// normalizeIP returns an IP address in its standard form, without a zone. It returns "" for other text, such as that of a zero
// netip.Addr.
func normalizeIP(client string) string {
	a, err := netip.ParseAddr(client)
	if err != nil {
		return ""
	}
	return a.WithZone("").String()
}

func earlierTime(a, b time.Time) time.Time {
	return slices.MinFunc([]time.Time{a, b}, time.Time.Compare)
}

func laterTime(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
