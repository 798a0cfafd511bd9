package core

import (
	"fmt"
	"time"
	"uuid"

	"github.com/golang-jwt/jwt/v5"

	"holon/modules/user"
)

// accessClaims are the claims of an access token. Roles are the account's roles at the time when the token was issued.
type accessClaims struct {
	jwt.RegisteredClaims
	Roles   []string `json:"roles,omitempty"`
	Session string   `json:"sid,omitempty"`
	// SignedInAt is when the session began. Methods has "mfa" (RFC 8176) if that sign-in had a second factor.
	SignedInAt *jwt.NumericDate `json:"auth_time"`
	Methods    []string         `json:"amr,omitempty"`
	// Revocation is the sequence number of the newest revocation at the time when the token was issued. Only later revocations apply
	// to the token.
	Revocation int64 `json:"rev"`
}

// unsignedToken holds the data for a new access token. The data is read in a transaction, and the token is signed after the commit.
type unsignedToken struct {
	key                             *SigningKey
	account                         Account
	revocationSeq                   int64
	signedInAt, issuedAt, expiresAt time.Time
	// sessionID and refreshToken are empty for a token without a session.
	sessionID, refreshToken string
}

// sign signs the access token and returns the reply to the client.
func (g unsignedToken) sign() (user.Session, error) {
	var methods []string
	if g.account.HasSecondFactor() { // the first factor has ended all sessions that were opened without one
		methods = []string{"mfa"}
	}
	token := jwt.NewWithClaims(jwt.SigningMethodEdDSA, accessClaims{
		RegisteredClaims: jwt.RegisteredClaims{
			Issuer: user.Issuer, Audience: jwt.ClaimStrings{user.Audience}, Subject: g.account.ID, ID: uuid.NewV7().String(),
			IssuedAt: jwt.NewNumericDate(g.issuedAt), ExpiresAt: jwt.NewNumericDate(g.expiresAt),
		},
		Roles: g.account.allRoles(), Session: g.sessionID, Revocation: g.revocationSeq,
		SignedInAt: jwt.NewNumericDate(g.signedInAt), Methods: methods,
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
