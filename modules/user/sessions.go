package user

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"strings"
	"time"
)

// Sessions manages the sessions that Service.Login opens. When a session ends, every gateway refuses its access tokens within
// five seconds.
type Sessions interface {
	// Refresh exchanges a refresh token for the next one, and for an access token with the account's current roles. For 30 seconds
	// after that, both refresh tokens yield the newer one again. The older token also works later if the newer one was never used.
	//
	// Errors: Unauthenticated "refresh_token_reused" for any other earlier token of the session, which ends the session;
	// Unauthenticated "invalid_refresh_token" for any other bad token.
	//holon:idempotent
	Refresh(ctx context.Context, r RefreshRequest) (Session, error)

	// ListSessions returns the sessions of an account to its owner or to an admin. Errors: PermissionDenied, also for API keys and
	// users of other issuers; NotFound.
	//holon:idempotent
	ListSessions(ctx context.Context, r ListSessionsRequest) (SessionList, error)

	// EndSessions ends one or all sessions of an account. The caller must be the account's signed-in owner or an admin.
	//
	// Errors: NotFound "user_not_found" or "session_not_found". Users who end their own current session, or all their own sessions,
	// never get these errors.
	EndSessions(ctx context.Context, r EndSessionsRequest) (EndSessionsReply, error)

	// IssueSession opens a session without a password, for a module that has identified the user in its own way. The program must
	// grant the method to that module. That is one factor, like a password.
	//
	// Errors: NotFound; PermissionDenied "account_suspended"; Unauthenticated if the account needs a second factor, as for Login.
	//holon:idempotent callers=none
	IssueSession(ctx context.Context, r IssueSessionRequest) (Session, error)
}

// MaxSessions limits the sessions of one account. A further sign-in expires the least recently used session: its refresh token stops
// working at once, while its access token stays valid until it expires.
const MaxSessions = 100

// RefreshRequest exchanges a refresh token for new tokens.
type RefreshRequest struct {
	RefreshToken string `json:"refresh_token"`
	// Client is the client's IP address, or "" if it is not known.
	Client string `json:"client,omitempty"`
}

// IssueSessionRequest names the account that gets a session.
type IssueSessionRequest struct {
	ID string `json:"id"`
	// Client is the client's IP address, or "" if it is not known.
	Client string `json:"client,omitempty"`
}

// ListSessionsRequest names the account whose sessions are listed.
type ListSessionsRequest struct {
	ID string `json:"id"`
}

// SessionInfo describes a session. It holds no token.
type SessionInfo struct {
	ID        string    `json:"id"`
	CreatedAt time.Time `json:"created_at"`
	// UsedAt is the time of the sign-in or of the last refresh, and Client is the IP address that it came from, if known.
	UsedAt time.Time `json:"used_at"`
	Client string    `json:"client,omitempty"`
	// ExpiresAt is when the session ends unless it is refreshed.
	ExpiresAt time.Time `json:"expires_at"`
}

// SessionList holds the sessions of an account, the most recently used first.
type SessionList struct {
	Items []SessionInfo `json:"items"`
}

// EndSessionsRequest ends sessions of the account with this ID.
type EndSessionsRequest struct {
	ID string `json:"id"`
	// Session is the ID of the session to end. If it is empty, all sessions end.
	Session string `json:"session,omitempty"`
	// Current is true if the caller is ending the session that it is using. The session's tokens are then revoked even if the session
	// is missing from the database, for example after a restore from a backup. Set Current only if Session is the SessionID of a token
	// that the gateway has accepted.
	Current bool `json:"current,omitempty"`
}

// EndSessionsReply confirms that the sessions have ended.
type EndSessionsReply struct{}

// SessionID returns the ID of the session that an access token belongs to. It returns "" for any other text, such as an API key or a
// token without a session. SessionID does not verify the token. Pass only a token that the gateway has accepted, such as the result of
// web.TokenOf.
func SessionID(accessToken string) string {
	_, afterHeader, _ := strings.Cut(accessToken, ".")
	body, _, _ := strings.Cut(afterHeader, ".")
	var claims struct {
		Issuer  string `json:"iss"`
		Session string `json:"sid"`
	}
	raw, err := base64.RawURLEncoding.DecodeString(body)
	if err != nil || json.Unmarshal(raw, &claims) != nil || claims.Issuer != Issuer {
		return ""
	}
	return claims.Session
}
