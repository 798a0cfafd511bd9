package core

import (
	"fmt"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"holon/modules/user"
)

// claims are what an access token says. Roles are those of the moment when it was issued.
type claims struct {
	jwt.RegisteredClaims
	Roles   []string `json:"roles,omitempty"`
	Session string   `json:"sid,omitempty"`
	// Revocation is the last Seq of the revocations at that moment.
	Revocation int64 `json:"rev"`
}

// grant is what a transaction has decided about an access token. The token is signed after the commit.
type grant struct {
	key             *SigningKey
	account         Account
	revocation      int64
	issued, expires time.Time
	// session and refresh are empty for a token without a session.
	session, refresh string
}

func (g grant) sign() (user.Session, error) {
	token := jwt.NewWithClaims(jwt.SigningMethodEdDSA, claims{
		RegisteredClaims: jwt.RegisteredClaims{
			Issuer: user.Issuer, Audience: jwt.ClaimStrings{user.Audience}, Subject: g.account.ID, ID: newID().String(),
			IssuedAt: jwt.NewNumericDate(g.issued), ExpiresAt: jwt.NewNumericDate(g.expires),
		},
		Roles: g.account.allRoles(), Session: g.session, Revocation: g.revocation,
	})
	token.Header["kid"] = g.key.ID
	signed, err := token.SignedString(g.key.Private)
	if err != nil {
		return user.Session{}, fmt.Errorf("sign a token: %w", err)
	}
	return user.Session{
		AccessToken: signed, TokenType: "Bearer", ExpiresIn: int64(g.expires.Sub(g.issued).Seconds()),
		RefreshToken: g.refresh, SessionID: g.session, UserID: g.account.ID,
	}, nil
}
