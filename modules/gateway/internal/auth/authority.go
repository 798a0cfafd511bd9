package auth

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"holon/modules/user"
	"holon/transport/contract"
)

// leeway is how far clocks may be apart.
const leeway = 30 * time.Second

// authority is somebody who may say who a token speaks for, with what is insisted on: their own algorithms, their own
// keys, one audience.
type authority struct {
	// name is what operators know the issuer by.
	name string
	// audience and algorithms are what its tokens have to have.
	audience   string
	algorithms []string
	ring       *ring
	parser     *jwt.Parser
	now        func() time.Time
	// renew is the hint for who has an expired token.
	renew string
	// unnamed takes tokens that name no key, where the issuer has only one.
	unnamed bool
	// types are what a token's header may name as its type, in lower case; nil means anything.
	types []string
	// revocable says that the issuer is the user module.
	revocable bool
	// takeOver makes a principal of claims that are good so far, or says what they lack.
	takeOver func(c *claims, now time.Time) (contract.Principal, error)
}

// newParser insists on an audience; "" leaves it to takeOver.
func newParser(iss, audience string, algorithms []string, now func() time.Time) *jwt.Parser {
	options := []jwt.ParserOption{jwt.WithValidMethods(algorithms), jwt.WithIssuer(iss),
		jwt.WithExpirationRequired(), jwt.WithIssuedAt(), jwt.WithLeeway(leeway), jwt.WithTimeFunc(now), jwt.WithStrictDecoding()}
	if audience != "" {
		options = append(options, jwt.WithAudience(audience))
	}
	return jwt.NewParser(options...)
}

// check tells who a well-formed token speaks for.
func (a *authority) check(ctx context.Context, token string) (entry, error) {
	var c claims
	e, guessed := entry{ring: a.ring}, false
	t, err := a.parser.ParseWithClaims(token, &c, func(t *jwt.Token) (any, error) {
		if err := a.checkHeader(t.Header); err != nil {
			return nil, err
		}
		var err error
		id, given := t.Header["kid"]
		switch e.keyID, _ = id.(string); {
		case e.keyID != "":
		case given || !a.unnamed:
			return nil, invalid("the token names no key")
		default:
			guessed = true
			if e.keyID, err = a.ring.only(ctx, t.Method.Alg()); err != nil {
				return nil, err
			}
		}
		if e.key, err = a.ring.key(ctx, e.keyID); err != nil {
			return nil, err
		}
		if !e.key.fits(t.Method.Alg()) {
			return nil, invalid("the token's key is not for its algorithm").WithCause(fmt.Errorf("key %.40q is not for %s", e.keyID, t.Method.Alg()))
		}
		return e.key.public, nil
	})
	if guessed && errors.Is(err, jwt.ErrTokenSignatureInvalid) && a.ring.renewed(ctx, e.keyID, e.key) {
		return a.check(ctx, token)
	}
	if err != nil {
		return entry{}, a.because(a.refusal(err, t, &c))
	}
	if e.principal, err = a.takeOver(&c, a.now()); err != nil {
		return entry{}, a.because(err)
	}
	if a.revocable {
		e.origin = originOf(&c)
	}
	e.good = c.ExpiresAt.Add(leeway)
	return e, nil
}

// checkHeader ignores jku, jwk, x5u and x5c: keys come only from the configured address, never from a token.
func (a *authority) checkHeader(header map[string]any) error {
	if _, ok := header["crit"]; ok {
		return invalid("the token's header names a crit")
	}
	if typ, ok := header["typ"]; ok && a.types != nil {
		if text, _ := typ.(string); !slices.Contains(a.types, strings.ToLower(text)) {
			return invalid("the token's type does not sign in a user")
		}
	}
	return nil
}

// ownAuthority is the user module.
func ownAuthority(k *Keyring, now func() time.Time) *authority {
	return &authority{
		name: user.Issuer, audience: user.Audience, algorithms: []string{algEdDSA},
		ring: k.ring, now: now, renew: "refresh the session, or sign in again", revocable: true, takeOver: takeOverOwn,
		parser: newParser(user.Issuer, user.Audience, []string{algEdDSA}, now),
	}
}

// ownLifetime is from iat to exp: the user module issues no longer ones.
const ownLifetime = 24 * time.Hour

func takeOverOwn(c *claims, _ time.Time) (contract.Principal, error) {
	roles, err := c.list("roles")
	switch {
	case c.Subject == "":
		return contract.Principal{}, invalid("the token has no subject")
	case c.IssuedAt == nil:
		return contract.Principal{}, invalid("the token does not say when it was issued")
	case c.ExpiresAt.Sub(c.IssuedAt.Time) > ownLifetime:
		return contract.Principal{}, invalid("the token's lifetime is longer than %s", ownLifetime)
	case err != nil || len(roles) > 0 && c.all["roles"][0] != '[':
		return contract.Principal{}, invalid("the token's roles are no list of names")
	}
	return contract.Principal{Subject: c.Subject, Roles: roles}, nil
}
