package core

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"slices"
	"strings"

	"github.com/google/uuid"
)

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
	return refreshToken{session: session, family: random(), secret: random()}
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

func random() []byte {
	b := make([]byte, secretSize)
	_, _ = rand.Read(b) // it never fails
	return b
}

func sum(secret []byte) []byte {
	s := sha256.Sum256(secret)
	return s[:]
}
