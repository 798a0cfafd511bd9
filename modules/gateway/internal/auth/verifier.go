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

// clockLeeway is the tolerated difference between the clocks of an issuer and the gateway.
const clockLeeway = 30 * time.Second

// verifier checks the tokens of one issuer against that issuer's algorithms, keys and audience.
type verifier struct {
	// name is the issuer's name in the settings and in logs.
	name string
	// audience is the audience that every token must name. algorithms lists the signature algorithms that a token may use.
	audience   string
	algorithms []string
	keys       *keyCache
	parser     *jwt.Parser
	now        func() time.Time
	// expiredHint explains to a client how to replace an expired token.
	expiredHint string
	// allowMissingKeyID accepts tokens without a kid header, if the issuer has only one key for their algorithm.
	allowMissingKeyID bool
	// allowedTypes lists the accepted typ headers, in lower case. Nil allows any type.
	allowedTypes []string
	// revocable is true for the user module, whose tokens can be revoked.
	revocable bool
	// principalFromClaims does the issuer's own checks after the parser has accepted the token, and builds the principal.
	principalFromClaims func(c *claims, now time.Time) (contract.Principal, error)
}

// newParser returns a strict JWT parser. If audience is empty, principalFromClaims must check the audience.
func newParser(iss, audience string, algorithms []string, now func() time.Time) *jwt.Parser {
	options := []jwt.ParserOption{jwt.WithValidMethods(algorithms), jwt.WithIssuer(iss),
		jwt.WithExpirationRequired(), jwt.WithIssuedAt(), jwt.WithLeeway(clockLeeway), jwt.WithTimeFunc(now), jwt.WithStrictDecoding()}
	if audience != "" {
		options = append(options, jwt.WithAudience(audience))
	}
	return jwt.NewParser(options...)
}

// verify checks the signature and the claims of a token that unverifiedIssuer has accepted.
func (v *verifier) verify(ctx context.Context, token string) (verifiedToken, error) {
	var c claims
	e, keyIDInferred := verifiedToken{keys: v.keys}, false
	t, err := v.parser.ParseWithClaims(token, &c, func(t *jwt.Token) (any, error) {
		if err := v.checkHeader(t.Header); err != nil {
			return nil, err
		}
		var err error
		id, hasKeyID := t.Header["kid"]
		switch e.keyID, _ = id.(string); {
		case e.keyID != "":
		case hasKeyID || !v.allowMissingKeyID:
			return nil, invalidTokenError("the token names no key")
		default:
			keyIDInferred = true
			if e.keyID, err = v.keys.soleKeyID(ctx, t.Method.Alg()); err != nil {
				return nil, err
			}
		}
		if e.key, err = v.keys.keyByID(ctx, e.keyID); err != nil {
			return nil, err
		}
		if !e.key.allowsAlgorithm(t.Method.Alg()) {
			return nil, invalidTokenError("the token's key is not for its algorithm").WithCause(fmt.Errorf("key %.40q is not for %s", e.keyID, t.Method.Alg()))
		}
		return e.key.public, nil
	})
	if keyIDInferred && errors.Is(err, jwt.ErrTokenSignatureInvalid) {
		switch replaced, fetchErr := v.keys.keyWasReplaced(ctx, e.keyID, e.key); {
		case fetchErr != nil:
			err = fetchErr
		case replaced:
			return v.verify(ctx, token)
		}
	}
	if err != nil {
		return verifiedToken{}, v.withIssuerName(v.translateError(err, t, &c))
	}
	if e.principal, err = v.principalFromClaims(&c, v.now()); err != nil {
		return verifiedToken{}, v.withIssuerName(err)
	}
	e.principal.SignedInAt = c.signedInAt(v.now())
	e.principal.HasSecondFactor = c.hasSecondFactor()
	if v.revocable {
		e.origin = issueInfoFromClaims(&c)
	}
	e.validUntil = c.ExpiresAt.Add(clockLeeway)
	return e, nil
}

// checkHeader rejects critical extensions and wrong token types. It ignores jku, jwk, x5u and x5c, because keys come only from the
// configured URL and never from a token.
func (v *verifier) checkHeader(header map[string]any) error {
	if _, ok := header["crit"]; ok {
		return invalidTokenError("the token's header has a crit parameter, which is not supported")
	}
	if typ, ok := header["typ"]; ok && v.allowedTypes != nil {
		if text, _ := typ.(string); !slices.Contains(v.allowedTypes, strings.ToLower(text)) {
			return invalidTokenError("the token's type is not that of an access token")
		}
	}
	return nil
}

// newUserModuleVerifier returns the verifier for holon's own access tokens.
func newUserModuleVerifier(k *Keyring, now func() time.Time) *verifier {
	return &verifier{
		name: user.Issuer, audience: user.Audience, algorithms: []string{algEdDSA},
		keys: k.keyCache, now: now, expiredHint: "refresh the session, or sign in again", revocable: true, principalFromClaims: principalFromUserClaims,
		parser: newParser(user.Issuer, user.Audience, []string{algEdDSA}, now),
	}
}

// maxUserTokenLifetime limits the time from iat to exp. The user module never issues tokens with a longer lifetime.
const maxUserTokenLifetime = 24 * time.Hour

func principalFromUserClaims(c *claims, _ time.Time) (contract.Principal, error) {
	roles, err := c.stringList("roles")
	switch {
	case c.Subject == "":
		return contract.Principal{}, invalidTokenError("the token has no subject")
	case c.IssuedAt == nil:
		return contract.Principal{}, invalidTokenError("the token does not say when it was issued")
	case c.ExpiresAt.Sub(c.IssuedAt.Time) > maxUserTokenLifetime:
		return contract.Principal{}, invalidTokenError("the token's lifetime is longer than %s", maxUserTokenLifetime)
	case err != nil || len(roles) > 0 && c.raw["roles"][0] != '[':
		return contract.Principal{}, invalidTokenError("the token's roles are not a list of strings")
	}
	return contract.Principal{Subject: c.Subject, Roles: roles}, nil
}

// These errors tell the client only what kind of problem its token has. Details such as audiences and key IDs go into the error's
// cause, which only the operator sees.
var (
	errMalformed     = invalidTokenError("the token is malformed, was changed, or has a wrong signature")
	errWrongAudience = invalidTokenError("the token is not for this service")
)

func invalidTokenError(format string, args ...any) *status.Error {
	return status.New(status.Unauthenticated, "invalid_token", format, args...)
}

// withIssuerName adds the issuer's name to the cause of an Unauthenticated error.
func (v *verifier) withIssuerName(err error) error {
	e := status.From(err)
	if e.Code != status.Unauthenticated {
		return err
	}
	if cause := e.Unwrap(); cause != nil {
		return e.WithCause(fmt.Errorf("issuer %s: %w", v.name, cause))
	}
	return e.WithCause(fmt.Errorf("issuer %s", v.name))
}

// translateError turns an error of the JWT parser into a status error with a cause. Status errors from the key callback pass
// unchanged.
func (v *verifier) translateError(err error, t *jwt.Token, c *claims) error {
	if e, ok := errors.AsType[*status.Error](err); ok {
		return e
	}
	switch {
	case errors.Is(err, jwt.ErrTokenExpired):
		return status.New(status.Unauthenticated, "token_expired", "the token has expired").With(status.DetailHint, v.expiredHint).
			WithCause(fmt.Errorf("its exp is %s, %s ago by the clock here", formatTime(c.ExpiresAt), v.timeUntil(c.ExpiresAt).Abs()))
	case errors.Is(err, jwt.ErrTokenUsedBeforeIssued), errors.Is(err, jwt.ErrTokenNotValidYet):
		claim, begins := "iat", c.IssuedAt
		if begins == nil || c.NotBefore != nil && c.NotBefore.After(begins.Time) {
			claim, begins = "nbf", c.NotBefore
		}
		return invalidTokenError("the token begins in %s: a clock is wrong, here or where it was issued", v.timeUntil(begins)).
			WithCause(fmt.Errorf("its %s is %s", claim, formatTime(begins)))
	case errors.Is(err, jwt.ErrTokenRequiredClaimMissing) && c.ExpiresAt == nil:
		return invalidTokenError("the token does not say when it expires")
	case errors.Is(err, jwt.ErrTokenInvalidAudience), errors.Is(err, jwt.ErrTokenRequiredClaimMissing):
		return errWrongAudience.WithCause(audienceMismatchError(defaultAudienceClaim, c.Audience, v.audience))
	case t != nil && t.Method != nil && !slices.Contains(v.algorithms, t.Method.Alg()):
		err = fmt.Errorf("it is signed with %s, but only %s is accepted", t.Method.Alg(), strings.Join(v.algorithms, ", "))
	}
	return errMalformed.WithCause(err)
}

func formatTime(t *jwt.NumericDate) string { return t.UTC().Format(time.RFC3339) }

func (v *verifier) timeUntil(t *jwt.NumericDate) time.Duration {
	return t.Sub(v.now()).Round(time.Second)
}

// audienceMismatchError describes a wrong or missing audience for the operator.
func audienceMismatchError(claim string, found []string, wanted string) error {
	if len(found) == 0 {
		return fmt.Errorf("it has no %s, which should be %q; if another claim has it, set the issuer's audience_claim", claim, wanted)
	}
	return fmt.Errorf("its %s is %.200q, not %q", claim, found, wanted)
}

// withAPIKeyID adds the ID of a rejected API key to the error's cause.
func withAPIKeyID(err error, apiKey string) error {
	if status.CodeOf(err) != status.Unauthenticated {
		return err
	}
	e := status.From(err)
	if id, _, ok := user.ParseAPIKey(apiKey); ok {
		return e.WithCause(fmt.Errorf("key %s", id))
	}
	return e.WithCause(errors.New("the key is incomplete"))
}
