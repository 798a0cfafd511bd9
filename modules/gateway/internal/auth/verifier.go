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
	"holon/transport/status"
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

// A refusal tells the client what kind of fault its token has. What exactly was found and wanted is its cause, which is
// for the operator: it names audiences and keys.
var (
	errMalformed = invalid("the token is malformed, was changed, or has a wrong signature")
	errElsewhere = invalid("the token is not for this service")
)

func invalid(format string, args ...any) *status.Error {
	return status.New(status.Unauthenticated, "invalid_token", format, args...)
}

// because adds to the refusal of a token of this issuer whose it is.
func (a *authority) because(err error) error {
	e := status.From(err)
	if e.Code != status.Unauthenticated {
		return err
	}
	if why := e.Unwrap(); why != nil {
		return e.WithCause(fmt.Errorf("issuer %s: %w", a.name, why))
	}
	return e.WithCause(fmt.Errorf("issuer %s", a.name))
}

// refusal says what kind of fault the parser has found, and why. What we said ourselves on the way stays as it is.
func (a *authority) refusal(err error, t *jwt.Token, c *claims) error {
	if e, ok := errors.AsType[*status.Error](err); ok {
		return e
	}
	switch {
	case errors.Is(err, jwt.ErrTokenExpired):
		return status.New(status.Unauthenticated, "token_expired", "the token has expired").With(status.DetailHint, a.renew).
			WithCause(fmt.Errorf("its exp is %s, %s ago by the clock here", moment(c.ExpiresAt), a.until(c.ExpiresAt).Abs()))
	case errors.Is(err, jwt.ErrTokenUsedBeforeIssued), errors.Is(err, jwt.ErrTokenNotValidYet):
		claim, begins := "iat", c.IssuedAt
		if begins == nil || c.NotBefore != nil && c.NotBefore.After(begins.Time) {
			claim, begins = "nbf", c.NotBefore
		}
		return invalid("the token begins in %s: a clock is wrong, here or where it was issued", a.until(begins)).
			WithCause(fmt.Errorf("its %s is %s", claim, moment(begins)))
	case errors.Is(err, jwt.ErrTokenRequiredClaimMissing) && c.ExpiresAt == nil:
		return invalid("the token does not say when it expires")
	case errors.Is(err, jwt.ErrTokenInvalidAudience), errors.Is(err, jwt.ErrTokenRequiredClaimMissing):
		return errElsewhere.WithCause(otherAudience(audienceClaim, c.Audience, a.audience))
	case t != nil && t.Method != nil && !slices.Contains(a.algorithms, t.Method.Alg()):
		err = fmt.Errorf("it is signed by %s, and only %s is taken", t.Method.Alg(), strings.Join(a.algorithms, ", "))
	}
	return errMalformed.WithCause(err)
}

func moment(t *jwt.NumericDate) string { return t.UTC().Format(time.RFC3339) }

func (a *authority) until(t *jwt.NumericDate) time.Duration { return t.Sub(a.now()).Round(time.Second) }

// otherAudience says for whom a token is.
func otherAudience(claim string, found []string, wanted string) error {
	if len(found) == 0 {
		return fmt.Errorf("it has no %s, which should be %q; if another claim has it, set the issuer's audience_claim", claim, wanted)
	}
	return fmt.Errorf("its %s is %.200q, not %q", claim, found, wanted)
}

// refusedKey says of a refused API key which it was.
func refusedKey(err error, text string) error {
	if status.CodeOf(err) != status.Unauthenticated {
		return err
	}
	e := status.From(err)
	if id, _, ok := user.ParseAPIKey(text); ok {
		return e.WithCause(fmt.Errorf("key %s", id))
	}
	return e.WithCause(errors.New("it is not whole"))
}
