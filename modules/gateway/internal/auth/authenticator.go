package auth

import (
	"context"
	"fmt"
	"strings"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
)

// maxTokenSize is in bytes: as many as there may be in all headers by default. Tokens with a role for each of many clients have 10 KiB.
const maxTokenSize = 32 << 10

// Authenticator tells who a token speaks for, after RFC 8725: the token's iss picks who may say so, and with that the
// algorithms, the audience and the keys, among which one is chosen by id and by nothing else the token says. What begins
// as an API key is one.
type Authenticator struct {
	verifiers   map[string]*verifier // by iss
	apiKeys     *APIKeys
	admins      *AdminChecker
	revocations *Revocations
	cache       *cache[verifiedToken]
	now         func() time.Time
}

// Params are what New needs.
type Params struct {
	// Keys are of holon's own tokens.
	Keys *Keyring
	// Issuers are those outside, nil for none.
	Issuers *Issuers
	// APIKeys are those that come with API keys, nil where none are taken.
	APIKeys *APIKeys
	// Admins confirms who is one; nil believes the tokens.
	Admins *AdminChecker
	// Revocations are those of holon's own tokens, nil for none.
	Revocations *Revocations
	// CacheSize is how many tokens that were checked are remembered, to the nearest doubling.
	CacheSize int
	Now       func() time.Time
}

// New returns a gatekeeper. It starts and stops nothing of what it is given.
func New(p Params) *Authenticator {
	a := &Authenticator{apiKeys: p.APIKeys, admins: p.Admins, revocations: p.Revocations, cache: newCache[verifiedToken](p.CacheSize), now: p.Now,
		verifiers: make(map[string]*verifier)}
	if p.Issuers != nil {
		for _, issuer := range p.Issuers.all {
			a.verifiers[issuer.Issuer.Issuer] = issuer.newVerifier(p.Now)
		}
	}
	a.verifiers[user.Issuer] = newUserModuleVerifier(p.Keys, p.Now) // last: nobody may stand in its place
	return a
}

// Authenticate answers Unauthenticated "invalid_token", "token_expired" or "token_revoked" for a token that is not good,
// "invalid_api_key" or "api_key_expired" for an API key that is not, and Unavailable while nothing can be checked.
func (a *Authenticator) Authenticate(ctx context.Context, token string) (contract.Principal, error) {
	if len(token) > maxTokenSize {
		return contract.Principal{}, invalidToken("the token is over %d bytes", maxTokenSize)
	}
	if strings.HasPrefix(token, user.APIKeyPrefix) && a.apiKeys != nil {
		p, err := a.apiKeys.Authenticate(ctx, token)
		if err == nil && a.revocations != nil && a.revocations.keyRevoked(p) {
			p, err = contract.Principal{}, errInvalidAPIKey
		}
		return p, withKeyID(err, token)
	}
	digest := tokenDigest(token)
	now := a.now()
	e, ok := a.cache.get(digest)
	if !ok || !now.Before(e.validUntil) || !e.keys.hasKey(e.keyID, e.key, now) {
		var err error
		if e, err = a.verify(ctx, token); err != nil {
			return contract.Principal{}, err
		}
		a.cache.put(digest, e)
	}
	p, err := a.revocations.apply(ctx, e.principal, e.origin)
	if err != nil {
		return contract.Principal{}, err
	}
	return a.admins.dropStaleAdminRole(ctx, p), nil
}

func (a *Authenticator) verify(ctx context.Context, token string) (verifiedToken, error) {
	iss, err := unverifiedIssuer(token)
	if err != nil {
		return verifiedToken{}, errMalformed.WithCause(err)
	}
	v, ok := a.verifiers[iss]
	if !ok {
		return verifiedToken{}, invalidToken("the token is from an unknown issuer").
			WithCause(fmt.Errorf("no issuer of gateway.issuers is %.200q", iss))
	}
	return v.verify(ctx, token)
}

// callSafely calls another module or an issuer with a timeout. It turns a panic into an error, because the callers are background
// goroutines, where a panic would end the process.
func callSafely[T any](ctx context.Context, timeout time.Duration, call func(context.Context) (T, error)) (_ T, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v", v)
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return call(ctx)
}
