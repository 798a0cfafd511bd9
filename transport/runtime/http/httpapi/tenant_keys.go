package httpapi

import (
	"context"
	"fmt"
	"hash/maphash"
	"net/netip"
	"sync/atomic"

	"golang.org/x/time/rate"

	"holon/transport/contract"
	"holon/transport/status"
)

var errTooManyInvalidKeys = status.New(status.Exhausted, "too_many_invalid_keys", "too many invalid API keys have come from this address").
	With(status.DetailRetryAfter, "1")

// Authenticate gives a key of the directory to it, and any other token to the gateway's own Authenticator.
func (a *TenantAccess) Authenticate(ctx context.Context, token string) (contract.Principal, error) {
	if !a.gate.directory.IsKey(token) {
		return a.others.Authenticate(ctx, token)
	}
	failures := a.gate.keyFailures
	allowance := failures.allowanceOf(a.clientAddr())
	if allowance.Tokens() < 1 && !failures.wasValid(token) {
		return contract.Principal{}, errTooManyInvalidKeys // it may be a valid key, which its client must not discard
	}
	p, err := a.gate.authenticateKey(ctx, token)
	switch {
	case err == nil:
		a.key = token
		failures.markValid(token)
	case isAuthRefusal(err):
		failures.markInvalid(token)
		allowance.Allow()
	}
	return p, err
}

func (a *TenantAccess) clientAddr() netip.Addr {
	if a.gate.clientAddr == nil {
		return netip.Addr{}
	}
	return a.gate.clientAddr(a.request)
}

// authenticateKey protects the gateway from mistakes in the directory's AuthenticateKey.
func (g *TenantGate) authenticateKey(ctx context.Context, token string) (p contract.Principal, err error) {
	err = recoverAsError(func() (err error) {
		p, err = g.directory.AuthenticateKey(ctx, token)
		return err
	})
	switch {
	case isAuthRefusal(err):
		return contract.Principal{}, err
	case status.CodeOf(err) == status.NotFound:
		return contract.Principal{}, errInvalidToken.WithCause(err)
	case err != nil:
		return contract.Principal{}, g.outageError(ctx, err)
	case p.Subject == "" || p.Key == "" || p.Module():
		err = fmt.Errorf("AuthenticateKey returned the Subject %q and the Key %q: set both, and name no module", p.Subject, p.Key)
		return contract.Principal{}, g.outageError(ctx, err)
	}
	return contract.Principal{Subject: p.Subject, Key: p.Key, Scopes: p.Scopes}, nil
}

const (
	// An address may send invalidKeyBurst invalid keys at once, and invalidKeysPerSecond after that.
	invalidKeyBurst      = 100
	invalidKeysPerSecond = 10
	// Addresses share allowanceSlots allowances by their hash, and valid keys validKeySlots places.
	allowanceSlots = 256
	validKeySlots  = 16 << 10
)

// keyFailures limits how many invalid keys the directory must look up, because no cache can help it with invented ones. An address that
// has used up its allowance can still use the keys that were valid before, and all other tokens.
type keyFailures struct {
	seed       maphash.Seed
	allowances [allowanceSlots]*rate.Limiter
	// validKeys has the hashes of keys that the directory has accepted. An entry only permits a lookup.
	validKeys [validKeySlots]atomic.Uint64
}

func newKeyFailures() *keyFailures {
	f := &keyFailures{seed: maphash.MakeSeed()}
	for i := range f.allowances {
		f.allowances[i] = rate.NewLimiter(invalidKeysPerSecond, invalidKeyBurst)
	}
	return f
}

// allowanceOf returns the allowance of an IPv4 address, or of the /64 of an IPv6 address, in which a host can choose any address.
func (f *keyFailures) allowanceOf(addr netip.Addr) *rate.Limiter {
	network := addr.As16()
	if !addr.Unmap().Is4() {
		clear(network[8:])
	}
	return f.allowances[maphash.Bytes(f.seed, network[:])%allowanceSlots]
}

func (f *keyFailures) slotOf(token string) (slot *atomic.Uint64, hash uint64) {
	hash = maphash.String(f.seed, token)
	return &f.validKeys[hash%validKeySlots], hash
}

func (f *keyFailures) wasValid(token string) bool {
	slot, hash := f.slotOf(token)
	return slot.Load() == hash
}

func (f *keyFailures) markValid(token string) {
	slot, hash := f.slotOf(token)
	slot.Store(hash)
}

func (f *keyFailures) markInvalid(token string) {
	slot, hash := f.slotOf(token)
	slot.CompareAndSwap(hash, 0)
}
