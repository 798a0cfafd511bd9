package auth

import (
	"context"
	"crypto"
	"crypto/ed25519"
	"time"
)

// NewUserTokenAuthenticator returns an Authenticator for the user module's tokens only.
func NewUserTokenAuthenticator(keys *Keyring, remembered int, now func() time.Time) *Authenticator {
	return New(Params{Keys: keys, CacheSize: remembered, Now: now})
}

// IsCached reports whether a token is in the cache.
func (a *Authenticator) IsCached(token string) bool {
	c, d := a.cache, tokenDigest(token)
	c.mu.RLock()
	defer c.mu.RUnlock()
	_, young := c.current[d]
	_, old := c.previous[d]
	return young || old
}

// SkipsVerification reports whether a token is cached and its key is unchanged.
func (a *Authenticator) SkipsVerification(token string) bool {
	e, ok := a.cache.get(tokenDigest(token))
	return ok && e.keys.hasKey(e.keyID, e.key, a.now())
}

// CacheLen is how many tokens the cache holds.
func (a *Authenticator) CacheLen() int { return a.cache.len() }

func (c *cache[V]) len() int {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return len(c.current) + len(c.previous)
}

// Sizes returns the numbers of cached valid and rejected keys, and of running checks.
func (a *APIKeys) Sizes() (good, refused, pending int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.validKeys.len(), a.rejectedKeys.len(), len(a.pending)
}

// ParseJWKS calls parseJWKS, and returns the public keys by ID.
func ParseJWKS(raw []byte, algorithms []string) (keys map[string]crypto.PublicKey, skipped int, err error) {
	s, err := parseJWKS(raw, algorithms)
	keys = make(map[string]crypto.PublicKey)
	for id, k := range s.keys {
		keys[id] = k.public
	}
	return keys, s.skipped, err
}

// ClearCache empties the token cache.
func (a *Authenticator) ClearCache() { a.cache = newCache[verifiedToken](a.cache.size) }

// Key returns the public key with this ID, as keyCache.keyByID does.
func (k *Keyring) Key(ctx context.Context, id string) (ed25519.PublicKey, error) {
	found, err := k.keyByID(ctx, id)
	if err != nil {
		return nil, err
	}
	return found.public.(ed25519.PublicKey), nil
}

// HasKey reports whether the keyring has a key. It never fetches.
func (k *Keyring) HasKey(id string) bool {
	_, ok := k.currentKeys()[id]
	return ok
}
