package auth

import (
	"context"
	"fmt"
	"strings"
	"time"

	"holon/modules/user"
	"holon/transport/contract"
)

// maxToken is in bytes: as many as there may be in all headers by default. Tokens with a role for each of many clients have 10 KiB.
const maxToken = 32 << 10

// Gatekeeper tells who a token speaks for, after RFC 8725: the token's iss picks who may say so, and with that the
// algorithms, the audience and the keys, among which one is chosen by id and by nothing else the token says. What begins
// as an API key is one.
type Gatekeeper struct {
	authorities map[string]*authority // by iss
	programs    *Programs
	admins      *Admins
	revocations *Revocations
	cache       *cache[entry]
	now         func() time.Time
}

// Params are what New needs.
type Params struct {
	// Keys are of holon's own tokens.
	Keys *Keyring
	// Issuers are those outside, nil for none.
	Issuers *Issuers
	// Programs are those that come with API keys, nil where none are taken.
	Programs *Programs
	// Admins confirms who is one; nil believes the tokens.
	Admins *Admins
	// Revocations are those of holon's own tokens, nil for none.
	Revocations *Revocations
	// Remembered is how many tokens that were checked are remembered, to the nearest doubling.
	Remembered int
	Now        func() time.Time
}

// New returns a gatekeeper. It starts and stops nothing of what it is given.
func New(p Params) *Gatekeeper {
	g := &Gatekeeper{programs: p.Programs, admins: p.Admins, revocations: p.Revocations, cache: newCache[entry](p.Remembered), now: p.Now,
		authorities: make(map[string]*authority)}
	if p.Issuers != nil {
		for _, o := range p.Issuers.all {
			g.authorities[o.Issuer.Issuer] = o.authority(p.Now)
		}
	}
	g.authorities[user.Issuer] = ownAuthority(p.Keys, p.Now) // last: nobody may stand in its place
	return g
}

// Authenticate answers Unauthenticated "invalid_token", "token_expired" or "token_revoked" for a token that is not good,
// "invalid_api_key" or "api_key_expired" for an API key that is not, and Unavailable while nothing can be checked.
func (g *Gatekeeper) Authenticate(ctx context.Context, token string) (contract.Principal, error) {
	if len(token) > maxToken {
		return contract.Principal{}, invalid("the token is over %d bytes", maxToken)
	}
	if strings.HasPrefix(token, user.APIKeyPrefix) && g.programs != nil {
		p, err := g.programs.Authenticate(ctx, token)
		if err == nil && g.revocations != nil && g.revocations.keyRevoked(p) {
			p, err = contract.Principal{}, errNoKey
		}
		return p, refusedKey(err, token)
	}
	digest := digestOf(token)
	now := g.now()
	e, ok := g.cache.get(digest)
	if !ok || !now.Before(e.good) || !e.ring.holds(e.keyID, e.key, now) {
		var err error
		if e, err = g.check(ctx, token); err != nil {
			return contract.Principal{}, err
		}
		g.cache.put(digest, e)
	}
	p, err := g.revocations.apply(ctx, e.principal, e.origin)
	if err != nil {
		return contract.Principal{}, err
	}
	return g.admins.confirmed(ctx, p), nil
}

func (g *Gatekeeper) check(ctx context.Context, token string) (entry, error) {
	iss, err := wellFormed(token)
	if err != nil {
		return entry{}, errMalformed.WithCause(err)
	}
	a, ok := g.authorities[iss]
	if !ok {
		return entry{}, invalid("the token is from an unknown issuer").
			WithCause(fmt.Errorf("no issuer of gateway.issuers is %.200q", iss))
	}
	return a.check(ctx, token)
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
