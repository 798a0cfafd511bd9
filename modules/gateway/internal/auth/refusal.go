package auth

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/golang-jwt/jwt/v5"

	"holon/modules/user"
	"holon/transport/status"
)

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
