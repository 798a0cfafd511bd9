package core

import (
	"fmt"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"holon/modules/user"
)

// accessClaims are what an access token says. Roles are those of the moment when it was issued.
type accessClaims struct {
	jwt.RegisteredClaims
	Roles   []string `json:"roles,omitempty"`
	Session string   `json:"sid,omitempty"`
	// Revocation is the last Seq of the revocations at that moment.
	Revocation int64 `json:"rev"`
}

// tokenGrant is what a transaction has decided about an access token. The token is signed after the commit.
type tokenGrant struct {
	key                 *SigningKey
	account             Account
	revocationSeq       int64
	issuedAt, expiresAt time.Time
	// sessionID and refresh are empty for a token without a session.
	sessionID, refreshToken string
}

func (g tokenGrant) sign() (user.Session, error) {
	token := jwt.NewWithClaims(jwt.SigningMethodEdDSA, accessClaims{
		RegisteredClaims: jwt.RegisteredClaims{
			Issuer: user.Issuer, Audience: jwt.ClaimStrings{user.Audience}, Subject: g.account.ID, ID: newID().String(),
			IssuedAt: jwt.NewNumericDate(g.issuedAt), ExpiresAt: jwt.NewNumericDate(g.expiresAt),
		},
		Roles: g.account.allRoles(), Session: g.sessionID, Revocation: g.revocationSeq,
	})
	token.Header["kid"] = g.key.ID
	signed, err := token.SignedString(g.key.Private)
	if err != nil {
		return user.Session{}, fmt.Errorf("sign a token: %w", err)
	}
	return user.Session{
		AccessToken: signed, TokenType: "Bearer", ExpiresIn: int64(g.expiresAt.Sub(g.issuedAt).Seconds()),
		RefreshToken: g.refreshToken, SessionID: g.sessionID, UserID: g.account.ID,
	}, nil
}
