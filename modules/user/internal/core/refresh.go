package core

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"holon/modules/user"
	"holon/transport/status"
)

// reuseGrace is how long a refresh token that was replaced still gets its successor: two tabs refresh at once, and replies get lost.
const reuseGrace = 30 * time.Second

var (
	errRefreshToken = status.New(status.Unauthenticated, "invalid_refresh_token", "the refresh token is not valid, or its session has ended").
			With(status.DetailHint, "sign in again")
	errRefreshReused = status.New(status.Unauthenticated, "refresh_token_reused", "the refresh token was used before, so its session was ended").
				With(status.DetailHint, "sign in again, and keep only the newest refresh token")
)

// Refresh replaces a refresh token and issues an access token. A token that was replaced earlier may have been stolen, and nobody
// can tell the thief from the owner: it ends the session.
func (c *Sessions) Refresh(ctx context.Context, r user.RefreshRequest) (user.Session, error) {
	t, ok := parseRefreshToken(r.RefreshToken)
	if !ok {
		return user.Session{}, errRefreshToken
	}
	var (
		g      grant
		s      Session
		reused bool
	)
	find := func(ctx context.Context, db AccountTables) (err error) {
		if s, err = db.Sessions.Session(ctx, t.session.String()); err != nil {
			return err
		}
		if !hmac.Equal(s.Family, sum(t.family)) || !c.now().Before(c.expiry(s)) {
			return ErrNotFound
		}
		return nil
	}
	err := c.store.View(ctx, find) // anybody can make up tokens, and those must not keep the writer busy
	if err == nil {
		err = c.store.Shrink(ctx, func(ctx context.Context, db AccountTables) (err error) {
			if err := find(ctx, db); err != nil {
				return err
			}
			if g, err = c.newGrant(ctx, db, s.UserID); err != nil {
				return err
			}
			next, ok := c.advance(&s, t, g.issued, r.Client)
			if reused = !ok; reused {
				return c.endSession(ctx, db, s)
			}
			return c.attach(ctx, db, &g, s, next)
		})
	}
	switch {
	case errors.Is(err, ErrNotFound):
		return user.Session{}, errRefreshToken
	case err != nil:
		return user.Session{}, err
	case reused:
		c.log.WarnContext(ctx, "session ended: its refresh token was used twice", "audit", "refusal", "user", s.UserID, "session", s.ID)
		return user.Session{}, errRefreshReused
	}
	return g.sign()
}

// advance returns the successor of a token of this session, or false if the token is no longer good for one.
func (c *Sessions) advance(s *Session, t refreshToken, now time.Time, client string) (refreshToken, bool) {
	if hmac.Equal(s.Secret, sum(t.secret)) {
		s.Salt = random(secretSize)
		next := t.next(s.Salt)
		s.Secret = sum(next.secret)
		c.use(s, now, client)
		return next, true
	}
	next := t.next(s.Salt)
	return next, hmac.Equal(s.Secret, sum(next.secret)) && now.Sub(s.UsedAt) < reuseGrace
}

const (
	// refreshPrefix lets secret scanners recognise a refresh token.
	refreshPrefix = "hrt_"
	// secretSize is the size of each random part, in bytes.
	secretSize = sha256.Size / 2
)

// refreshToken is a session's ID and two secrets. The family stays the same for the whole session, so that any earlier token is
// recognised without a row for each, and the ID alone, which is in every access token, cannot end the session.
type refreshToken struct {
	session        uuid.UUID
	family, secret []byte
}

func newRefreshToken(session uuid.UUID) refreshToken {
	return refreshToken{session: session, family: random(secretSize), secret: random(secretSize)}
}

func parseRefreshToken(text string) (refreshToken, bool) {
	const id = len(uuid.UUID{})
	raw, err := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(text, refreshPrefix))
	if err != nil || len(raw) != id+2*secretSize {
		return refreshToken{}, false
	}
	t := refreshToken{session: uuid.UUID(raw[:id]), family: raw[id : id+secretSize], secret: raw[id+secretSize:]}
	return t, hmac.Equal([]byte(t.text()), []byte(text))
}

func (t refreshToken) text() string {
	return refreshPrefix + base64.RawURLEncoding.EncodeToString(slices.Concat(t.session[:], t.family, t.secret))
}

// next derives the successor. So a repeated request can get the same one, although the store has only its hash: the store has the
// salt, the client has the secret, and neither can compute it alone.
func (t refreshToken) next(salt []byte) refreshToken {
	mac := hmac.New(sha256.New, t.secret)
	mac.Write(salt)
	t.secret = mac.Sum(nil)[:secretSize]
	return t
}

func random(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b) // it never fails
	return b
}

func sum(secret []byte) []byte {
	s := sha256.Sum256(secret)
	return s[:]
}
