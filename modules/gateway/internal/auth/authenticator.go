package auth

import (
	"context"
	"fmt"
	"strings"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
)

// maxTokenSize limits a token, in bytes. It equals the default limit for all headers together. Real tokens with roles for many clients
// reach 10 KiB.
const maxTokenSize = 32 << 10

// Authenticator turns a JWT or an API key into a principal. A token that starts with user.APIKeyPrefix is treated as an API key.
//
// For JWTs it follows RFC 8725. The iss claim selects a verifier, which fixes the algorithms, the audience and the keys. The token can
// only select one of those keys by its ID.
type Authenticator struct {
	verifiers   map[string]*verifier // by the iss claim
	apiKeys     *APIKeys
	admins      *AdminChecker
	revocations *Revocations
	cache       *cache[verifiedToken]
	now         func() time.Time
}

// Params configures New.
type Params struct {
	// Keys verifies the tokens of the user module.
	Keys *Keyring
	// Issuers verifies the tokens of external issuers. It may be nil.
	Issuers *Issuers
	// APIKeys checks API keys. If it is nil, API keys are rejected.
	APIKeys *APIKeys
	// Admins confirms with the user module that a token's admin role is still valid. If it is nil, the token's roles are trusted.
	Admins *AdminChecker
	// Revocations rejects revoked tokens of the user module. It may be nil.
	Revocations *Revocations
	// CacheSize is the number of verified tokens to cache. The cache may hold up to twice as many.
	CacheSize int
	Now       func() time.Time
}

// New returns an Authenticator. The caller starts and stops the components in p.
func New(p Params) *Authenticator {
	a := &Authenticator{apiKeys: p.APIKeys, admins: p.Admins, revocations: p.Revocations, cache: newCache[verifiedToken](p.CacheSize), now: p.Now,
		verifiers: make(map[string]*verifier)}
	if p.Issuers != nil {
		for _, issuer := range p.Issuers.all {
			a.verifiers[issuer.Issuer.Issuer] = issuer.newVerifier(p.Now)
		}
	}
	a.verifiers[user.Issuer] = newUserModuleVerifier(p.Keys, p.Now) // added last, so that no external issuer can replace it
	return a
}

// Authenticate returns the principal of a token or an API key. A bad token gets Unauthenticated, with the reason "invalid_token",
// "token_expired" or "token_revoked". A bad API key gets "invalid_api_key" or "api_key_expired". The error is Unavailable while the
// gateway cannot check the credential.
func (a *Authenticator) Authenticate(ctx context.Context, token string) (contract.Principal, error) {
	if len(token) > maxTokenSize {
		return contract.Principal{}, invalidTokenError("the token is over %d bytes", maxTokenSize)
	}
	if strings.HasPrefix(token, user.APIKeyPrefix) && a.apiKeys != nil {
		p, err := a.apiKeys.Authenticate(ctx, token)
		if err == nil && a.revocations != nil && a.revocations.isAPIKeyRevoked(p) {
			p, err = contract.Principal{}, errInvalidAPIKey
		}
		return p, withAPIKeyID(err, token)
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
	p, err := a.revocations.checkToken(ctx, e.principal, e.origin)
	if err != nil {
		return contract.Principal{}, err
	}
	return a.admins.dropStaleAdminRole(ctx, p), nil
}

// verify passes a token that is not cached to the verifier of its issuer.
func (a *Authenticator) verify(ctx context.Context, token string) (verifiedToken, error) {
	iss, err := unverifiedIssuer(token)
	if err != nil {
		return verifiedToken{}, errMalformed.WithCause(err)
	}
	v, ok := a.verifiers[iss]
	if !ok {
		return verifiedToken{}, invalidTokenError("the token is from an unknown issuer").
			WithCause(fmt.Errorf("no issuer of gateway.issuers is %.200q", iss))
	}
	return v.verify(ctx, token)
}

// callWithTimeoutAndRecover calls another module or an issuer with a timeout. It turns a panic into an error, because the callers are
// background goroutines, where a panic would end the process.
func callWithTimeoutAndRecover[T any](ctx context.Context, timeout time.Duration, call func(context.Context) (T, error)) (_ T, err error) {
	defer func() {
		if v := recover(); v != nil {
			err = fmt.Errorf("panic: %v", v)
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return call(ctx)
}
