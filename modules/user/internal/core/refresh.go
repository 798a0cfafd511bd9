package core

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"time"
	"uuid"

	"holon/modules/user"
	"holon/transport/status"
)

// minRefreshTokenAge is how long a refresh token is not replaced. In that time, both the token and its predecessor yield this same
// token. Parallel refreshes of a page or of several tabs therefore agree on one token, in whatever order they arrive and return.
//
// The cost is that a thief who refreshes within this time of the owner is noticed only at a later refresh.
const minRefreshTokenAge = 30 * time.Second

var (
	errInvalidRefreshToken = status.New(status.Unauthenticated, "invalid_refresh_token", "the refresh token is not valid, or its session has ended").
				With(status.DetailHint, "sign in again")
	errRefreshReused = status.New(status.Unauthenticated, "refresh_token_reused", "the refresh token was used before, so its session was ended").
				With(status.DetailHint, "sign in again, and keep only the newest refresh token")
)

// Refresh exchanges a refresh token for a new refresh token and an access token. A token that two clients have used ends the
// session, because it may have been stolen. The module cannot distinguish the thief from the owner.
func (s *Sessions) Refresh(ctx context.Context, req user.RefreshRequest) (user.Session, error) {
	token, ok := parseRefreshToken(req.RefreshToken)
	if !ok {
		return user.Session{}, errInvalidRefreshToken
	}
	var (
		pending unsignedToken
		session Session
		reused  bool
	)
	loadSession := func(ctx context.Context, db AccountTables) (err error) {
		if session, err = db.Sessions.ByID(ctx, token.session.String()); err != nil {
			return err
		}
		if !hmac.Equal(session.Family, hashSecret(token.family)) || !s.now().Before(s.effectiveExpiry(session)) {
			return ErrNotFound
		}
		return nil
	}
	err := s.store.View(ctx, loadSession) // check by a read first, so that forged tokens cannot keep the writer busy
	if err == nil {
		err = s.store.UpdateToFreeSpace(ctx, func(ctx context.Context, db AccountTables) (err error) {
			if err := loadSession(ctx, db); err != nil {
				return err
			}
			if pending, err = s.prepareAccessToken(ctx, db, session.UserID); err != nil {
				return err
			}
			if !pending.account.HasSecondFactor() && s.policy.RequireSecondFactor {
				return ErrNotFound // the session is older than the requirement
			}
			next, ok := s.rotateRefreshToken(&session, token, pending.issuedAt, req.Client)
			if reused = !ok; reused {
				return s.endSession(ctx, db, session)
			}
			return s.saveSession(ctx, db, &pending, session, next)
		})
	}
	switch {
	case errors.Is(err, ErrNotFound) || errors.Is(err, errSuspended):
		return user.Session{}, errInvalidRefreshToken
	case err != nil:
		return user.Session{}, err
	case reused:
		s.log.WarnContext(ctx, "session ended: its refresh token was used twice", "audit", "refusal", "user", session.UserID, "session", session.ID)
		return user.Session{}, errRefreshReused
	}
	return pending.sign()
}

// rotateRefreshToken returns the refresh token that the client gets for token, and updates the session. It returns false if token must
// have been copied: a later token of the session has been used, or token is the result of a response that was considered lost.
func (s *Sessions) rotateRefreshToken(session *Session, token refreshToken, now time.Time, client string) (refreshToken, bool) {
	successor := token.deriveSuccessor(session.Salt)
	isCurrent := hmac.Equal(session.Secret, hashSecret(token.secret))
	isPredecessor := hmac.Equal(session.Secret, hashSecret(successor.secret))
	// The token of a sign-in is replaced at any age, because it has no predecessor that could still be on its way.
	keepCurrent := now.Sub(session.UsedAt) < minRefreshTokenAge && !bytes.Equal(session.Salt, signInSalt)
	currentIsUnused := session.PresentedAt.Before(session.UsedAt)
	switch {
	case isCurrent && keepCurrent:
		session.PresentedAt = laterTime(now, session.UsedAt) // another replica's clock may be ahead
		return token, true
	case isPredecessor && keepCurrent:
		if currentIsUnused {
			s.markSessionUsed(session, now, client) // restart the token's age, so that parallel retries cannot straddle its end
		}
		return successor, true
	case isCurrent, isPredecessor && currentIsUnused:
		// A client that comes back with the predecessor has lost a response. It gets a different successor, and not the lost one. If
		// the response was not lost, two clients share the session, and the other client's next refresh ends it.
		session.Salt = randomBytes(secretSize)
		successor = token.deriveSuccessor(session.Salt)
		session.Secret = hashSecret(successor.secret)
		s.markSessionUsed(session, now, client)
		return successor, true
	}
	return refreshToken{}, false
}

const (
	// refreshPrefix lets secret scanners recognise a refresh token.
	refreshPrefix = "hrt_"
	// secretSize is the size of each random part of a refresh token, in bytes.
	secretSize = sha256.Size / 2
)

// signInSalt is the Salt of a session whose refresh token comes from the sign-in, and so was not derived from another token.
var signInSalt = make([]byte, secretSize)

// refreshToken consists of a session's ID and two random values. secret changes with each refresh. family stays the same for the whole
// session.
//
// By family, the module recognises the session's old tokens without storing them. The session's ID alone would not do: it is in every
// access token, so anyone who saw one could fake a reused token and end the session.
type refreshToken struct {
	session        uuid.UUID
	family, secret []byte
}

func newRefreshToken(session uuid.UUID) refreshToken {
	return refreshToken{session: session, family: randomBytes(secretSize), secret: randomBytes(secretSize)}
}

// parseRefreshToken accepts only the exact text that encode returns.
func parseRefreshToken(text string) (refreshToken, bool) {
	const idSize = len(uuid.UUID{})
	raw, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(text, refreshPrefix))
	if err != nil || len(raw) != idSize+2*secretSize {
		return refreshToken{}, false
	}
	t := refreshToken{session: uuid.UUID(raw[:idSize]), family: raw[idSize : idSize+secretSize], secret: raw[idSize+secretSize:]}
	return t, hmac.Equal([]byte(t.encode()), []byte(text))
}

func (t refreshToken) encode() string {
	return refreshPrefix + base64.RawURLEncoding.EncodeToString(slices.Concat(t.session[:], t.family, t.secret))
}

// deriveSuccessor derives the refresh token that replaces t.
//
// The result depends only on t and salt. A repeated request can therefore get the same token again, although the database stores only
// the token's hash. Computing the token needs both the salt from the database and the secret from the client.
func (t refreshToken) deriveSuccessor(salt []byte) refreshToken {
	mac := hmac.New(sha256.New, t.secret)
	mac.Write(salt)
	t.secret = mac.Sum(nil)[:secretSize]
	return t
}

func hashSecret(secret []byte) []byte {
	s := sha256.Sum256(secret)
	return s[:]
}
